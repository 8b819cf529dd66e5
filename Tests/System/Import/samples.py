"""The data that `record` stores in etcd and Consul, and that the tests expect after an import."""

import pathlib

FIXTURES = pathlib.Path(__file__).resolve().parent / "Fixtures"
VALUES = {
    "app/": b"",
    "app/binary": bytes(range(256)),
    "app/config.json": b'{"hosts": ["a", "b"], "path": "C:\\\\data"}\r\n',
    "app/empty": b"",
    "app/größe 🙂": "日本語".encode(),
    "app/name": b"shop",
    'app/<odd> & "quoted" ]}': b"1",
    "app/session": b"host1",
}
SPECIAL = "app/session"
"""Has a lease in etcd and flags in Consul."""

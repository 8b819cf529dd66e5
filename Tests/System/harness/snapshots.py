"""An independent reader of the snapshot format in docs/reference/snapshots.md. It does not verify checksums."""

import struct

RECORDS, KEYS, CHANGES, DISCARD = 2, 4, 5, 6


def records(payload):
    """Yields (key, value, expiry time) for each record of a frame or backup page. A tombstone's value is None."""
    at = 0
    while at < len(payload):
        header = at + 2 + struct.unpack_from("<H", payload, at)[0]
        expires_at, length = struct.unpack_from("<QI", payload, header + 26)
        value = None if payload[header + 1] & 1 else payload[header + 38 : header + 38 + length]
        yield payload[at + 2 : header].decode(), value, expires_at
        at = header + 38 + length


def read(path):
    """The final values by key. Raises ValueError if a key appears again outside a frame of changes."""
    partitions = {}
    with open(path, "rb") as file:
        file.read(8)
        while start := file.read(5):
            kind, length = struct.unpack("<BI", start)
            payload = file.read(length + 4)[:length]
            partition, payload = (payload[:2], payload[2:]) if kind >= KEYS else (None, payload)
            if kind == DISCARD:
                del partitions[partition]
            for key, value, _ in records(payload) if kind in (RECORDS, KEYS, CHANGES) else ():
                values = partitions.setdefault(partition, {})
                if key in values and kind != CHANGES:
                    raise ValueError(f"{key} appears twice in {path}")
                values[key] = value
    return {key: value for values in partitions.values() for key, value in values.items() if value is not None}

"""What a certificate may do without a token: one row for each route and each peer message."""

import json
import pathlib
import re

from harness.program import ROOT

SOURCES = pathlib.Path(ROOT, "Sources")
ANYONE, HOLDERS, MEMBERS, NOBODY = "anyone", "holders", "members", "nobody"
"""HOLDERS are all certificates of the cluster's CA, except those that the receiver knows to be superseded."""

GET = {"op": "get", "key": "key"}
PUT = {"op": "put", "key": "key", "value": "changed"}

# An operation, who may send it, and its query and body.
ROUTES = [
    *((f"GET {path}", ANYONE) for path in ("/livez", "/readyz", "/readyz/rollout")),
    # Others get only the empty response that `kv node --join` needs, and only from a control port.
    ("GET /health", HOLDERS),
    ("GET /join", HOLDERS, "?name=new&cluster_id=1&invitation=1"),
    ("GET /join", MEMBERS, "?name=new"),
    ("GET /nodes/{own}/dispensable", HOLDERS),
    ("POST /internal/heartbeat", HOLDERS, "", {}),
    *(
        (f"GET {path}", MEMBERS)
        for path in [
            "/",
            "/kv/{key}",
            "/ttl/{key}",
            "/count",
            "/top",
            "/keys",
            "/backup",
            "/backup/page",
            "/backup/scans",
            "/replicas",
            "/watch",
            "/map",
            "/nodes",
            "/nodes/{name}",
            "/nodes/{name}/dispensable",
            "/partitions",
            "/events",
            "/stream",
            "/history",
            "/policy",
            "/policy/plan",
            "/upgrade",
            "/metrics",
            "/version",
            "/whoami",
            "/openapi.json",
        ]
    ),
    ("HEAD /kv/{key}", MEMBERS),
    # The service checks each operation.
    ("POST /batch", MEMBERS, "", {"operations": [GET]}),
    ("POST /batch", NOBODY, "", {"operations": [PUT]}),
    ("POST /txn", MEMBERS, "", {"then": [GET]}),
    ("POST /txn", NOBODY, "", {"then": [PUT]}),
    ("POST /session", NOBODY, "", {"ttl": 60, "operations": [PUT]}),
    ("POST /redis/describe", MEMBERS, "", {}),
    ("POST /backup/cut", MEMBERS, "?id=1"),
    ("DELETE /backup/scans", MEMBERS, "?id=1"),
    ("POST /backup/report", MEMBERS, "?action=save&outcome=ok"),
    ("PUT /kv/{key}", NOBODY, "", {"value": "changed"}),
    ("DELETE /keys", NOBODY, "?all=true"),
    ("POST /tokens", NOBODY, "?name=new&rights=admin"),
    ("DELETE /tokens", NOBODY, "?name=app"),
    ("POST /join", NOBODY, "?name=new"),
    *((f"GET {path}", NOBODY) for path in ("/tokens", "/tokens/backup", "/recover")),
    *((f"PUT {path}", NOBODY) for path in ("/ttl/{key}", "/policy")),
    *((f"DELETE {path}", NOBODY) for path in ("/kv/{key}", "/ttl/{key}", "/nodes/{name}")),
    *(
        (f"POST {path}", NOBODY)
        for path in [
            "/kv/{key}/increment",
            "/restore/floor",
            "/nodes/{name}/drain",
            "/nodes/{name}/undrain",
            "/nodes/{name}/compact",
            "/nodes/{name}/hand-over",
            "/tokens/restore",
            "/upgrade/finish",
            "/bootstrap",
            "/controller/retire",
            "/recover",
            "/alarm/acknowledge",
        ]
    ),
    # It is for the certificate of a retired controller.
    ("POST /internal/tokens", NOBODY, "", {}),
]

# All of these are for members, and only over the link of the node that the certificate names.
PEER_MESSAGES = [
    "preVote",
    "preVoteGranted",
    "prepare",
    "promised",
    "accept",
    "accepted",
    "copy",
    "copied",
    "confirm",
    "confirmed",
    "query",
    "queryResult",
    "digest",
    "digested",
    "walk",
    "walked",
    "tombstone",
    "tombstoneHeld",
    "purge",
    "leadershipRequest",
    "handOver",
    "resigned",
    "install",
    "rejected",
    "recentVersions",
    "recentVersionsFound",
    "copyAll",
    "copiedAll",
    "preVoteWithQuorums",
    "prepareWithQuorums",
    "installWithQuorums",
    "promisedRegister",
    "register",
    "verify",
    "verified",
    "predecessor",
    "apply",
    "applied",
    "requestOperation",
    "requestList",
    "requestTrimmedList",
    "replyTrimmedList",
    "requestHold",
    "replyHeld",
    "requestRelease",
    "replyReleased",
    "requestBackupPass",
    "replyBackupWithCut",
    "requestBackupStatus",
    "replyBackupStatus",
    "requestConfirmScans",
    "requestConfirmedGet",
    "replyScansConfirmed",
    "timeQuery",
    "timeReading",
    "requestReplica",
    "replyOutcome",
    "replyList",
    "replyReplica",
    "requestWatch",
    "replyChanges",
    "requestDetour",
    "replyChangesWithTransactions",
    "requestBackup",
    "replyBackup",
    "requestVersionFloor",
    "requestSaveCursor",
    "requestCursor",
    "replyCursor",
    "requestApplication",
    "replyApplication",
    "journalQuery",
    "journalLastKnownMark",
    "journalReached",
]


def served_routes():
    """Maps each operation to whether client ports serve it too."""
    paths = json.loads((SOURCES / "Network/HTTP/Assets/openapi.json").read_text())["paths"]
    routes = {
        f"{method.upper()} {path}": "controller" not in operation["tags"]
        for path, item in paths.items()
        for method, operation in item.items()
        if method != "parameters"
    }
    for source in ("Controller/HTTP/ControllerRoutes.swift", "Node/HTTP/NodeRoutes.swift"):
        for path in re.findall(r'"(/[\w/]+)"', (SOURCES / source).read_text()):
            if path not in paths:
                routes[f"POST {path}"] = False
    return routes


def peer_tags():
    text = (SOURCES / "Node/Transport/PeerTag.swift").read_text().partition("\n}\n")[0]
    return {name: int(number) for name, number in re.findall(r"case (\w+) = (\d+)", text)}

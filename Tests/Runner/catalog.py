"""Every suite, and the groups that the make targets and the CI steps run.

The order matters: suites start in it, so the longest come first."""

import dataclasses
import os
import shlex
import sys

from suites import ROOT, Options, Program, Python, Suite, Swift

sys.path.append(f"{ROOT}/Tests/System")

from harness.program import RELEASED_KV

GROUPS = {
    "short": "`make test`: the group `unit` and a short run on real processes",
    "unit": "unit tests, and conformance and comparison of the built-in backends",
    "extended": "example backends, deliberately broken backends, and the library against the HTTP client",
    "tools": "tests of the test tools; they need no build",
    "system": "real processes",
    "simulation": "the protocol model, and the simulators' full seed counts",
    "slow": "conformance of the other backends, the examples' packages and deployments, and the largest requests",
    "all": "`make test-all`: the groups unit, extended, tools, system, simulation and slow",
    "sample": "a seventh of the tests of `slow`, which --seed selects",
    "seeds": "both simulators and the nemesis, with the seeds that --seed selects",
    "simulated-seeds": "those of them that need no real process or clock",
    "long": "`make test-long`",
    "faults": "slow Python suites that the long jobs run",
}
PARTS_OF_ALL = {"unit", "extended", "tools", "system", "simulation", "slow"}
SHARES = 7
"""The group `sample` runs one in this many tests. It shares no factor with the step between CI's seeds."""
SIMULATOR = ".build/release/kv-cluster-sim"
NEMESIS = "Tests/System/Nemesis"
BUILD_RELEASED = f"make {os.path.relpath(RELEASED_KV, ROOT)}"
BROKEN = "BrokenBackendTests/"
CONFORMANCE = r"ConformanceTests/conformance\("
DIVIDED = {
    "KVControllerTests": "SimulationTests/|ControllerTests/",
    "KVReplicationTests": "SimulationTests/|MembershipTests/",
    "KVStorageTests": "CrashTests/|HandingOverTests/",
}
"""Suites that take half of their target's time. They get their own process, so that `make unit` uses two cores."""
SERVER_TARGETS = {
    "KVClientTests",
    "KVCommandTests",
    "KVControllerHTTPTests",
    "KVLoadTests",
    "KVNodeHTTPTests",
    "KVNodeTests",
    "KVServerTests",
    "KVStoreTests",
    "KVTransportTests",
}
"""Unit tests that run servers on real sockets and clocks."""


def system(name: str, directory: str, groups: str = "system", **more) -> Python:
    return Python(name=name, groups=groups, directory=f"Tests/System/{directory}", **more)


def seeded(name: str, groups: str, line: str, **more) -> Program:
    """Without --seed, $seed comes from the clock."""
    choice = 'seed=${TEST_SEED:-$(($(date +%s) * 10))}; echo "seed $seed"'
    return Program(name=name, groups=groups, line=f"{choice}; {line}", **more)


def long(name: str, *commands: str) -> Program:
    """The job builds and installs what `make test-long` does not."""
    return seeded(name, "long", "; ".join(commands), runs_alone=True, minutes=150)


def proof(number: int, profile: str, backend: str, links: str) -> Program:
    return long(
        f"proof-{number}",
        "make release-simulator",
        f".build/release/kv-sim run --seeds $seed...$((seed + 19999)) --jobs 2 --profile {profile}",
        ".build/release/kv-sim run --seeds $seed...$((seed + 1999)) --jobs 2 --profile corruption",
        f"{NEMESIS}/run --seed $seed --seconds 120 --backend {backend} --links {links}",
        f"{NEMESIS}/corruption --seed $seed --injections 20 --per-round 4 --patience 180 --backend {backend}",
    )


def client_faults(client: str) -> list[str]:
    return [
        "for next in 0 1 2; do Tests/run connections -k waiting_reads --seed $((seed + next)); done",
        f"{NEMESIS}/run --client {client} --seed $seed --seconds 120 --clients 6",
        f"{NEMESIS}/locks --client {client} --seed $seed --contenders 9",
    ]


def backup_seeds(count: int) -> str:
    command = system("", "Backup", only="test_property.py").command(Options())
    return f"TEST_SEED=$seed TEST_BACKUP_SEEDS={count} {shlex.join(command)}"


def backends(name: str, groups: str, **more) -> Swift:
    return Swift(name=name, groups=groups, target="KVBackendsTests", **more)


def cluster(name: str, groups: str, **more) -> Swift:
    return Swift(name=name, groups=groups, target="KVClusterTests", is_serial=False, **more)


def conformance(name: str, groups: str, types: str) -> Swift:
    return backends(f"conformance-{name}", groups, only=CONFORMANCE, environment={"TEST_CONFORMANCE": types})


def sample(suite: Suite) -> Suite:
    environment = suite.environment | {"TEST_SHARES": str(SHARES)}
    return dataclasses.replace(suite, name=f"{suite.name}-sample", groups="sample", environment=environment)


def unit(target: str) -> list[Swift]:
    whole = Swift(name=target, groups="unit short", target=target)
    if not (part := DIVIDED.get(target)):
        return [whole]
    return [
        dataclasses.replace(whole, name=f"{target}-1", only=part),
        dataclasses.replace(whole, name=f"{target}-2", omit=part),
    ]


SIMULATIONS = [
    Program(name="cluster-simulation", groups="simulation", line=f"{SIMULATOR} check"),
    Program(name="model", groups="simulation", line="Tests/Simulation/Model/run"),
    Swift(name="controller-simulation", groups="simulation", target="KVControllerTests", only="SimulationTests/"),
]
EXTENDED = [
    backends("plugin-backends", "extended", omit=f"{CONFORMANCE}|{BROKEN}"),
    conformance("rocksdb", "slow", "^plugin:rocksdb$"),
    conformance("plugins", "slow", "^plugin:(?!rocksdb$)"),
    conformance("sqlite-formats", "slow", "^sqlite-"),
    conformance("lax", "slow", "^lax$"),
    # Only a debug build checks assertions and exclusive access. Consecutive seeds select each profile in turn.
    Program(name="cluster-simulation-debug", groups="extended", line=".build/debug/kv-cluster-sim run 0...34"),
    backends("broken-backends", "extended", only=BROKEN),
    Swift(name="library-parity", groups="extended", target="KVStoreTests", only="ParityTests/"),
]
PARTLY_SHORT = ["KVBackendsTests", "KVStoreTests"]
SLOW_TARGETS = ["KVNodeTests", "KVNodeHTTPTests", "KVBackendBenchTests", *DIVIDED]
OTHER_TARGETS = {path.name for path in (ROOT / "Tests/Unit").glob("*Tests")} - {*SLOW_TARGETS, *PARTLY_SHORT}
UNIT = [
    conformance("file", "unit short", "^file$"),
    conformance("sqlite", "unit short", "^sqlite$"),
    conformance("lmdb-memory", "unit short", "^(?!file$|sqlite$)"),
    backends("backends", "unit short", omit=f"{CONFORMANCE}|{BROKEN}"),
    Swift(name="KVStoreTests", groups="unit short", target="KVStoreTests", omit="ParityTests/"),
    *(suite for target in SLOW_TARGETS for suite in unit(target)),
]
SYSTEM = [
    cluster("cluster", "system"),
    system("scenarios", "Backends/Scenarios", only="test_usual.py"),
    system("scenarios-slow", "Backends/Scenarios", "slow", only="test_slow.py", minutes=40),
    system("embedded-faults", "EmbeddedController", omit="test_operation.py"),
    system("redis", "Redis", python="redis-clients"),
    system("backup", "Backup"),
    # Chromium aborts even loopback requests when one of its machine's network interfaces changes.
    system("console", "UI", only="test_console.py", has_own_network=True),
    system("security", "Security", omit="test_credentials.py"),
    system("recovery", "Operator", only="test_procedures.py"),
    system("status", "Status"),
    system("membership", "Membership"),
    system("backend-example", "Backends", "slow", only="test_example.py"),
    system("backend-contract", "Backends", omit="test_example.py"),
    system("library-examples", "Library", only="test_examples.py"),
    system("library-deployments", "Library", "slow", only="test_deployments.py"),
    system("library-imports", "Library", only="test_imports.py"),
    system("failover", "Clients", omit="test_connections.py"),
    system("python-client", "PythonClient"),
    system("javascript-client", "JavaScriptClient"),
    Program(
        name="javascript-nemesis",
        groups="system",
        line=f"{NEMESIS}/run --client javascript --seed 13 --seconds 12 --clients 3 --pause-ms 40 --backend lmdb"
        " --links direct --faults kill,pause",
    ),
    system("connections", "Clients", only="test_connections.py"),
    system("proxies", "Proxies"),
    system("generated-client", "API", python="python"),
    system("import", "Import"),
    system("commands", "Commands"),
    system("coordination", "Coordination"),
    Program(name="docs", groups="system", line="Tests/System/Docs/run --self-test; Tests/System/Docs/run"),
    Program(
        name="nemesis-seed-11",
        groups="system",
        line=f"{NEMESIS}/run --seed 11 --seconds 60 --backend lmdb --links proxy",
    ),
    system("embedded", "EmbeddedController", only="test_operation.py"),
    system("scaling", "Kubernetes", only="test_scaling.py"),
    system("chart", "Kubernetes", only="test_chart.py", python="python"),
    system("credentials", "Security", only="test_credentials.py"),
    system("releases", "Releases"),
    system("rollback", "Rollback"),
    Program(name="operator", groups="system", line="Tests/System/Operator/run 1,5,81,86,1008,1012"),
    system("monitoring", "Monitoring"),
    system("packages", "Packages"),
    system("process", "Process"),
    system("limits-completeness", "Limits"),
    Program(name="http-api", groups="system", line="Tests/System/API/run"),
    Program(name="job-queue", groups="system", line="Tests/System/Redis/queues huey --seed 1"),
    Program(name="readme", groups="system short", line="Tests/System/Docs/readme"),
    Program(
        name="killed-nodes",
        groups="system short",
        line=f"{NEMESIS}/run --seed 12 --seconds 20 --backend mixed --links direct --faults kill",
    ),
    Program(name="doc-reference", groups="system short", line="Tests/System/Docs/reference"),
    Program(name="doc-links", groups="tools short", line="Tests/System/Docs/links"),
    system("optimizer", "Compiler"),
    Program(name="limits-short", groups="slow", line="Tests/System/Limits/run --short", runs_alone=True),
    Program(name="cost", groups="system", line="Tests/Bench/Cost/run"),
]
TOOLS = [
    system("nemesis-checkers", "Nemesis", "tools"),
    system("operator-checker", "Operator", "tools", only="test_ledger.py"),
    system("api-comparison", "Compatibility", "tools"),
    Python(name="runner", groups="tools", directory="Tests/Runner"),
    Python(name="benchmark-tools", groups="tools", directory="Tests/Bench"),
    Python(name="mutation-tools", groups="tools", directory="Tests/Simulation/Mutants"),
    Program(name="mutant-list", groups="tools", line="Tests/Simulation/Mutants/run --list"),
    Program(name="settings-tables", groups="tools", line="Tests/System/Docs/settings"),
    Python(name="cost-check", groups="tools", directory="Tests/Bench/Cost"),
]
SEEDS = [
    seeded("new-cluster-seeds", "seeds simulated-seeds", f"{SIMULATOR} run $seed...$((seed + 149))"),
    seeded("new-seeds", "seeds simulated-seeds", ".build/release/kv-sim run --seeds $seed...$((seed + 4999))"),
    seeded("new-nemesis-seed", "seeds", f"{NEMESIS}/run --seed $seed --seconds 90 --backend mixed"),
]
PROOFS = [
    ("swarm", "file", "direct"),
    ("transactions", "sqlite", "proxy"),
    ("network", "lmdb", "direct --encrypted"),
    ("disks", "mixed", "proxy"),
    ("clocks", "file", "proxy --encrypted"),
    ("membership", "sqlite", "direct"),
    ("quorums", "lmdb", "proxy --encrypted"),
    ("controller", "mixed", "direct"),
    ("contention", "mixed", "direct"),
    ("tombstones", "lmdb", "direct --encrypted"),
]
LONG = [
    long("mutants", "Tests/Simulation/Mutants/run --self-test", "Tests/Simulation/Mutants/run"),
    long(
        "upgrade",
        BUILD_RELEASED,
        f"export RELEASED_KV={shlex.quote(RELEASED_KV)}",
        f"{NEMESIS}/upgrade",
        "Tests/System/Compatibility/secured-upgrade",
        "Tests/System/Releases/migrations",
        "Tests/run backup -k ReleaseTests",
    ),
    long("nemesis", f"{NEMESIS}/run --self-test", f"{NEMESIS}/run --seed $seed --seconds 45 --backend all"),
    long("ha-faults", f"{NEMESIS}/run --seed $seed --seconds 90 --embedded"),
    long("app-faults", f"{NEMESIS}/bank-backups --seed $seed", f"{NEMESIS}/locks --seed $seed"),
    long("javascript-faults", *client_faults("javascript")),
    long(
        "go",
        ".ci/install-packages golang-go",
        "Tests/run go-example",
        "Tests/System/Clients/GoDriver/build .build/go",
        "export GO_DRIVER=$PWD/.build/go/driver",
        *client_faults("go"),
    ),
    long(
        "redis-long",
        ".ci/install-redis-clients long",
        "Tests/run redis-clients --seed $seed",
        "Tests/System/Redis/queues --seed $seed",
        "Tests/System/Redis/faults --seed $seed",
    ),
    long("sessions", BUILD_RELEASED, f"{NEMESIS}/sessions --seed $seed"),
    long("postgresql", ".ci/install-dependencies postgresql", "Tests/run postgresql-backend"),
    long("plain-swift", "Tests/System/Library/plain-swift"),
    long("outside-package", "Tests/System/Library/outside"),
    long("api-docs", "make api-docs"),
    long("fuzz", "Tests/Fuzz/run"),
    *(
        long(f"{kind}-sanitizer", ".ci/install-redis-clients", f"TEST_SEED=$seed Tests/System/Sanitizers/run {kind}")
        for kind in ("thread", "address")
    ),
    long("limits", "Tests/System/Limits/run --backend all"),
    long("kubernetes", BUILD_RELEASED, ".ci/install-dependencies helm kubernetes", "Tests/System/Kubernetes/lifecycle"),
    long("operator-seeds", "Tests/System/Operator/run $seed...$((seed + 199)) --jobs 6"),
    long("backup-seeds", backup_seeds(200)),
    long("cluster-seeds-long", "make cluster-simulator", f"{SIMULATOR} run $seed...$((seed + 2999))"),
    *(proof(number, *row) for number, row in enumerate(PROOFS)),
    system("postgresql-backend", "Backends", "faults", only="long_*.py", minutes=30),
    system("go-example", "Clients", "faults", only="long_go.py"),
    system("redis-clients", "Redis", "faults", only="long_*.py", python="redis-clients", minutes=60),
]
QUICK_UNIT = [suite for target in sorted(OTHER_TARGETS) for suite in unit(target)]
UNDIVIDED = {"backend-example", "limits-short"}
"""Slow suites without a cheap part: the first builds a package, and the second needs the machine to itself."""
SAMPLES = [sample(suite) for suite in (*EXTENDED, *SYSTEM) if suite.groups == "slow" and suite.name not in UNDIVIDED]
SUITES: list[Suite] = [*SIMULATIONS, *EXTENDED, *UNIT, *SYSTEM, *TOOLS, *QUICK_UNIT, *SAMPLES, *SEEDS, *LONG]


def runs_kv(suite: Suite) -> bool:
    without_kv = (*SIMULATIONS, *EXTENDED, *map(sample, EXTENDED))
    return suite not in without_kv and not {"unit", "tools"} & set(suite.groups.split())


def runs_servers(suite: Suite) -> bool:
    return runs_kv(suite) or (isinstance(suite, Swift) and suite.target in SERVER_TARGETS)


def select(names: list[str]) -> list[Suite]:
    """The suites with these names or in these groups. A Swift target stands for its part of `make test`, if it has one.

    Raises KeyError for an unknown name."""
    chosen = []
    for name in names:
        groups = PARTS_OF_ALL if name == "all" else {name}
        found = [suite for suite in SUITES if suite.name == name or groups & set(suite.groups.split())]
        of_target = [suite for suite in SUITES if isinstance(suite, Swift) and suite.target == name]
        chosen += found or [suite for suite in of_target if "unit" in suite.groups] or of_target
        if not found + of_target:
            raise KeyError(name)
    return [suite for suite in SUITES if suite in chosen]

"""A baseline is a directory with the facts of one release: INTERFACE.txt for each interface that was recorded."""

from facts import breaking_changes


def record(baseline, extractors):
    for name, extract in extractors.items():
        text = "".join(f"{fact}\n" for fact in sorted(set(extract())))
        baseline.mkdir(parents=True, exist_ok=True)
        (baseline / f"{name}.txt").write_text(text)


def compare(baselines, extractors):
    """Prints the breaking changes since each release, and returns whether there are any.

    `extractors` maps an interface to a function that returns its current facts. Each is called at most once."""
    current, is_broken = {}, False
    for baseline in baselines:
        reviewed = baseline / "accepted.txt"
        accepted = set(reviewed.read_text().splitlines()) if reviewed.exists() else set()
        count = 0
        for name, extract in extractors.items():
            file = baseline / f"{name}.txt"
            if not file.exists():
                print(f"{baseline.name} {name}: not compared, because the baseline lacks this interface")
                continue
            if name not in current:
                current[name] = set(extract())
            released = set(file.read_text().splitlines())
            changes = sorted(set(breaking_changes(released, current[name])) - accepted)
            summary = f"{baseline.name} {name}: {len(released)} facts compared, breaking changes: {len(changes)}"
            print(summary, *changes, sep="\n")
            count += len(changes)
        if count:
            print(f"Restore compatibility. If a change cannot break a user, add its line and the reason to {reviewed}.")
            is_broken = True
    return is_broken

"""A baseline is a directory with the facts of one release, in INTERFACE.txt for each interface.

Only the newest baseline is complete. An older one has the facts that a later release changed, because whatever breaks
one of its other facts also breaks a later baseline."""

from facts import breaking_changes, differences


def read(file):
    return set(file.read_text().splitlines()) if file.exists() else set()


def write(file, facts):
    if facts:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("".join(f"{fact}\n" for fact in sorted(facts)))
    else:
        file.unlink(missing_ok=True)


def record(baseline, older, current):
    """Writes the newest baseline, and removes its facts from the older ones.

    `current` maps each interface to its facts. Returns whether they break an older release, and then writes nothing."""
    if compare(older, current):
        return True
    for name, facts in current.items():
        write(baseline / f"{name}.txt", facts)
        for file in (directory / f"{name}.txt" for directory in older):
            write(file, differences(read(file), facts))
    return False


def compare(baselines, current):
    """Prints the breaking changes since each release, and returns whether there are any."""
    is_broken = False
    for baseline in baselines:
        reviewed, count = baseline / "accepted.txt", 0
        for name, facts in current.items():
            if released := read(baseline / f"{name}.txt"):
                changes = sorted(set(breaking_changes(released, facts)) - read(reviewed))
                summary = f"{baseline.name} {name}: {len(released)} facts compared, breaking changes: {len(changes)}"
                print(summary, *changes, sep="\n")
                count += len(changes)
        if count:
            print(f"Restore compatibility. If a change cannot break a user, add its line and the reason to {reviewed}.")
            is_broken = True
    return is_broken

"""Reads the advice of release 0.4.0, which has only sentences, so that the operator can show that release's faults."""


def step(when: str, nodes: list[str], *commands: str) -> dict:
    return {"when": when, "nodes": nodes, "text": "", "commands": [{"run": command} for command in commands]}


def start(name: str) -> dict:
    return step("can_return", [name]) | {"as_usual": True}


def for_status(health: dict | str, names: list[str]) -> list[dict]:
    text = health if isinstance(health, str) else " ".join(health["reasons"] + health.get("notes", []))
    if isinstance(health, str) or "Start the other nodes" in text:
        return [start(name) for name in names] + [step("always", [], "kv recover")] * ("kv recover" in text)
    down = [name for name in names if name in text]
    steps = [start(name) for name in down]
    for command in ("kv recover", "kv alarm acknowledge"):
        steps += [step("data_is_gone", down, command)] * (command in text)
    return steps + [step("will_not_return", [name], f"kv remove {name}") for name in down]


def for_plan(plan: dict) -> list[dict]:
    if plan["done"]:
        silent = [node["name"] for node in plan["nodes"] if node["state"] == "silent"]
        return [start(name) | {"when": "can_return_as_new"} for name in silent]
    stopped = " --stopped ".join(["", *plan["must_be_off"]])
    command = f"kv recover --yes{' --accept-loss' if plan['incomplete'] else stopped}"
    named = [name for name in plan["must_be_off"] if " " not in name]
    return [step("are_stopped", named, command)] if plan["needed"] or plan["incomplete"] else []

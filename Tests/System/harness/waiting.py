"""Polling. Timeouts only stop a test that hangs; they are not assertions about speed."""

import time


def eventually(condition, what, patience=120):
    """Returns the first true result of `condition`. `what`, a string or a function, describes it in a TimeoutError."""
    deadline = time.monotonic() + patience
    while not (found := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out after {patience} s: {what() if callable(what) else what}")
        time.sleep(0.02)
    return found


def await_none(look, times, patience, watch=lambda problem: None, interval=0.3):
    """Polls until `look` has returned no problem `times` times in a row, passing each result to `watch`.

    Returns the elapsed seconds and the last result, which is the remaining problem after a timeout."""
    began, good = time.monotonic(), 0
    while True:
        problem = look()
        watch(problem)
        good = 0 if problem else good + 1
        if good == times or time.monotonic() - began > patience:
            return time.monotonic() - began, problem
        time.sleep(interval)


def problem_of(look):
    """The result of `look`. A failed request is also a problem."""
    try:
        return look()
    except OSError as error:
        return str(error)


def await_ready(servers, look, patience):
    """Polls until `look` returns no problem. Raises OSError on a timeout, or as soon as a server crashes."""

    def check(_):
        for server in servers:
            server.check()

    _, problem = await_none(lambda: problem_of(look), 1, patience, check, interval=0.05)
    if problem:
        logs = "".join(f"{server.name}:\n{server.log_end(3)}" for server in servers if server.starts)
        raise TimeoutError(f"the cluster is not ready after {patience} s: {problem}\n{logs}")

"""Reads the commands of a Markdown page, runs them in one shell, and compares their output with the page."""

import contextlib
import dataclasses
import json
import os
import pathlib
import re
import shlex
import signal
import subprocess
import textwrap
from collections.abc import Sequence

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent.parent
PAGE_SECONDS = 300
"""Stops a command that hangs. Pages take far less, even next to other suites."""
MARK = "\x1e"
"""Separates commands in what a page's shell prints; no program prints it by itself."""
PLACE = "/srv/kv"
"""What pages call the folder in which their commands are typed."""

BLOCK = re.compile(r"<!--(?P<comment>.*?)-->|^ *```(?P<kind>\w*)\n(?P<text>.*?)^ *```$", re.DOTALL | re.MULTILINE)
WORDS = re.compile(r"(?P<any> ?…)|(?P<hex>\b(?=[0-9a-f]*[0-9])[0-9a-f]{12,}\b)|(?P<number>[0-9]+(?:[.,:][0-9]+)*)")
WAITING = re.compile(r"^waiting for partition \d+, because a restore .*\n", re.MULTILINE)
"""A restore prints this note only if an election is slow, so no page can show it."""


@dataclasses.dataclass
class Command:
    text: str
    expected: str = ""
    is_shown: bool = True


@dataclasses.dataclass
class Page:
    name: str
    text: str = ""
    commands: list[Command] = dataclasses.field(default_factory=list)
    configurations: list[str] = dataclasses.field(default_factory=list)
    left_out: list[str] = dataclasses.field(default_factory=list)
    """Commands that are not typed, each with the reason."""

    @staticmethod
    def read(name: str, markdown: str) -> "Page":
        page = Page(name, markdown)
        reason = reason_of_page = ""
        for match in BLOCK.finditer(markdown):
            if match["comment"] is not None:
                word, _, rest = match["comment"].strip().partition(":")
                if word == "not typed":
                    reason = " ".join(rest.split())
                    if not markdown[: match.start()].strip():
                        reason_of_page = reason
                elif word == "typed before":
                    page.commands.append(Command(rest.strip(), is_shown=False))
                continue
            if match["kind"] == "console":
                commands = parse(textwrap.dedent(match["text"]))
                why = reason or reason_of_page
                if why:
                    page.left_out += [f"{command.text}: {why}" for command in commands]
                else:
                    page.commands += commands
            elif match["kind"] == "json" and is_configuration(match["text"]):
                page.configurations.append(match["text"])
            reason = ""
        return page


def parse(block: str) -> list[Command]:
    """The commands of a block, each with what the page shows below it."""
    commands: list[Command] = []
    is_continued = False
    for line in block.splitlines():
        if line.startswith("$ "):
            commands.append(Command(line[2:]))
        elif is_continued:
            commands[-1].text += "\n" + line
        elif commands:
            commands[-1].expected += line + "\n"
        is_continued = line.endswith("\\") and (is_continued or line.startswith("$ "))
    return commands


def is_configuration(text: str) -> bool:
    """Whether it is a whole one, and not a part that a page explains."""
    try:
        content = json.loads(text)
    except ValueError:
        return False
    return isinstance(content, dict) and {"cluster", "controller", "nodes"} <= content.keys()


def fits(expected: str, printed: str) -> bool:
    """Whether this was printed, however wide the columns are and wherever the page breaks a line."""

    def pattern(match: re.Match[str]) -> str:
        if match["any"]:
            return ".*"
        if match["hex"]:
            return "[0-9a-f]{12,}"
        return "0" if match["number"] == "0" else "[0-9]+(?:[.,:][0-9]+)*"

    text = " ".join(expected.split())
    parts, end = [], 0
    for match in WORDS.finditer(text):
        parts += [re.escape(text[end : match.start()]), pattern(match)]
        end = match.end()
    parts.append(re.escape(text[end:]))
    return re.fullmatch("".join(parts), " ".join(printed.split())) is not None


def difference(command: Command, status: int, printed: str) -> str | None:
    """What a page says falsely of a command."""
    fails = any(line.startswith("kv: ") for line in command.expected.splitlines())
    if fails != (status != 0):
        return f"exit status {status}\n{printed}"
    if command.is_shown and command.expected and not fits(command.expected, printed):
        return f"the page says:\n{command.expected}printed was:\n{printed}"
    return None


def run_commands(
    page: Page, prelude: str, folder: pathlib.Path, environment: dict[str, str], wrapper: Sequence[str] = ()
) -> list[str]:
    """Types all commands of a page, and says what differs."""
    script = prelude
    for command in page.commands:
        typed = f"eval {shlex.quote(command.text)}"
        if command.is_shown:
            typed += "\nstatus=$?"
        else:
            # None of them may fail, not only the last.
            typed = f"status=0; trap 'status=$?' ERR\n{typed}\ntrap - ERR"
        # The next command may ask for the status of this one.
        script += f"{typed}; printf '{MARK}%d{MARK}' $status; (exit $status)\n"
    shell = subprocess.Popen(
        [*wrapper, "bash", "-c", script],
        cwd=folder,
        env=environment,
        stdout=subprocess.PIPE,
        text=True,
        errors="replace",
        start_new_session=True,
    )
    try:
        output, _ = shell.communicate(timeout=PAGE_SECONDS)
    except subprocess.TimeoutExpired as late:
        output = late.stdout.decode(errors="replace") if isinstance(late.stdout, bytes) else late.stdout or ""
    finally:
        # The servers that the page started are in the shell's own session.
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()
    return compare(page, output.replace(str(folder.resolve()), PLACE).split(MARK))


def compare(page: Page, output: list[str]) -> list[str]:
    found = []
    for number, command in enumerate(page.commands):
        if 2 * number + 1 >= len(output):
            found.append(f"{page.name}: $ {command.text}\nhas not ended after {PAGE_SECONDS} s\n{output[-1]}")
            break
        printed = WAITING.sub("", output[2 * number])
        wrong = difference(command, int(output[2 * number + 1]), printed)
        if wrong:
            found.append(f"{page.name}: $ {command.text}\n{wrong}")
    return found


def clean_environment() -> dict[str, str]:
    """The caller's KV_ variables would override the configuration, or be rejected."""
    return {name: value for name, value in os.environ.items() if not name.startswith("KV_")} | {"LC_ALL": "C.UTF-8"}

"""Runs the examples of the client's README."""

import pathlib
import re
import subprocess

from harness.case import Case

CLIENT = pathlib.Path(__file__).resolve().parents[3] / "Sources/Clients/JavaScript"


class ReadmeTests(Case):
    def test_examples_run_and_exit(self):
        cluster = self.start()
        cluster.await_settled()
        text = (CLIENT / "README.md").read_text()
        text = re.sub(r"127\.0\.0\.1:800(\d)", lambda match: self.url(cluster.http[f"worker{match[1]}"]), text)
        examples = re.findall(r"```js\n(.*?)```", text, re.DOTALL)
        self.assertEqual(len(examples), 4)
        for example in examples:
            # In the repository's root, the package's name resolves to the package itself.
            command = ["node", "--input-type=module", "--eval", example]
            subprocess.run(command, cwd=CLIENT.parents[2], check=True, timeout=120)

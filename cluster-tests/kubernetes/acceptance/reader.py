"""A reader of the documents: a shell that runs their commands in a folder with `deploy/`."""

import os
import subprocess
from pathlib import Path

from checks.requests import Failed

CHECKOUT = Path(__file__).resolve().parents[3]


class Reader:
    def __init__(self, folder, programs):
        self.folder = folder / "reader"
        self.folder.mkdir()
        self._programs = programs
        # A copy, since some pages have the reader edit it.
        subprocess.run(["cp", "-r", CHECKOUT / "deploy", self.folder], check=True)

    def follow(self, page, heading, number, before=""):
        """Runs a block of commands of a page; `before` defines what the reader knows."""
        return self.run(f'source {CHECKOUT}/.ci/documented; {before}\ndocumented "$@"', page, heading, str(number))

    def run(self, script, *arguments):
        """Questions are answered with yes."""
        command = ["bash", "-euo", "pipefail", "-c", script, "bash", *arguments]
        environment = os.environ | {"PATH": f"{self._programs}:{os.environ['PATH']}", "TMPDIR": str(self.folder)}
        done = subprocess.run(
            command,
            cwd=self.folder,
            env=environment,
            input="yes\n",
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        if done.returncode != 0:
            raise Failed(done.stdout)
        return done.stdout

"""The process that keeps the continuous backup."""

import shutil
import time
from contextlib import suppress
from datetime import datetime

from launcher import attempts

DIRECTORY = "backup"


class Follower:
    def __init__(self, site):
        self.site, self.cluster, self.process = site, site.node, None
        # With a few seconds, it takes new full backups and prunes within one history.
        self.keep_for = site.pick(["7d", "7d", "3s"])

    def start(self):
        if not self.process:
            self.site.record.note(f"{time.time():.3f}: the follower starts, with --keep-for {self.keep_for}")
            command = ["ipamctl", "cluster", "backup", "--follow", DIRECTORY, "--keep-for", self.keep_for]
            self.process = self.cluster.spawn("follower.log", *command)

    def kill(self):
        if self.process:
            self.check_running()
            self.process.kill()
            self.process = None
            self.site.record.note(f"{time.time():.3f}: the follower is killed")

    def check_running(self):
        self.process.check_running()

    def catch_up(self):
        """Runs the follower until the cluster reports a mark that is later than this call, and returns the mark's time."""
        called = time.time()
        self.start()
        for _ in attempts("the follower has caught up"):
            self.check_running()
            reported = self.cluster.request("GET", "cluster")[1]["backup"].get("completeUntil")
            if reported and (mark := datetime.fromisoformat(reported).timestamp()) > called:
                return mark

    def copy_to(self, name):
        """Copies one file after the other, as rsync does. Like its user, it starts again if a file has vanished."""
        target = self.cluster.directory / name
        for _ in attempts("no file vanishes during the copy"):
            with suppress(shutil.Error):
                shutil.copytree(self.cluster.directory / DIRECTORY, target, copy_function=copy_slowly)
                return
            shutil.rmtree(target)


def copy_slowly(source, target):
    """Lets the follower write between two files."""
    shutil.copy(source, target)
    time.sleep(0.06)

"""Containers by Docker: three nodes of deploy/compose.yaml, on the ports of this machine that it states."""

import os
import random
import subprocess
from pathlib import Path

from checks.cases import BEFORE, TESTED
from checks.requests import Endpoint, released

DEPLOY = Path(__file__).resolve().parents[3] / "deploy"
PORTS = (7400, 7410, 7420)


class Compose:
    """Runs while its `with` block does: images, containers and volumes are removed at its end."""

    replicas = len(PORTS)

    def __init__(self, work, programs, before):
        self._project = work.name.replace(".", "-")
        self._programs = {TESTED: programs, BEFORE: before}
        self._images = {}

    def __enter__(self):
        self.use_release(TESTED)
        return self

    def __exit__(self, *_):
        self._compose("down", "--volumes")
        _run("docker", "image", "rm", *self._images.values())

    def __str__(self):
        return "docker " + _run("docker", "version", "--format", "{{.Server.Version}}").strip()

    def use_release(self, release):
        """Which image containers have that are created from now on."""
        if release not in self._images:
            programs = self._programs[release]
            if release == BEFORE:
                released(programs)
            switches = ["--name", self._project, "--tag", release, "--programs", programs]
            _run(DEPLOY / "build-image", *switches)
            self._images[release] = f"{self._project}:{release}"
        self._image = self._images[release]

    def start(self):
        self._compose("up", "-d")

    def stop(self, grace_seconds=None):
        self._compose("down", *([] if grace_seconds is None else ["--timeout", str(grace_seconds)]))

    def roll(self, wait_until_ready, away_seconds=0):
        """As an operator does it: one service after the other, the next one when the last is ready."""
        for ordinal in range(self.replicas):
            self._compose("up", "-d", "--no-deps", "--force-recreate", self._service(ordinal))
            wait_until_ready(ordinal)

    def lose_volume(self, ordinal):
        """Removes what a node stored that does not run."""
        volume = f"{self._project}_data-{ordinal + 1}"
        if volume in _run("docker", "volume", "ls", "--quiet").split():
            _run("docker", "volume", "rm", volume)

    def is_ready(self, ordinal):
        return self.endpoint(ordinal).ask("GET", "/readyz")[0] == 200

    def log(self, ordinal):
        return self._compose("logs", "--no-color", self._service(ordinal))

    def ipamctl(self, ordinal, *arguments):
        """Runs ipamctl in a container. Answers its exit code and what it wrote."""
        command = self._command("exec", "-T", self._service(ordinal), "ipamctl", *arguments)
        done = subprocess.run(
            command, env=self._environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        return done.returncode, done.stdout

    def endpoint(self, ordinal):
        return Endpoint(f"http://127.0.0.1:{PORTS[ordinal]}")

    def service(self, avoided=None):
        """Any node: whether it is ready shows when it is asked."""
        return self.endpoint(random.choice([ordinal for ordinal in range(self.replicas) if ordinal != avoided]))

    def _service(self, ordinal):
        return f"ipamd-{ordinal + 1}"

    def _compose(self, *arguments):
        return _run(*self._command(*arguments), env=self._environment())

    def _command(self, *arguments):
        return ["docker-compose", "-p", self._project, "-f", DEPLOY / "compose.yaml", *arguments]

    def _environment(self):
        return os.environ | {"IPAMD_IMAGE": self._image}


def _run(*command, env=None):
    done = subprocess.run(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(map(str, command))}: {done.stdout}")
    return done.stdout

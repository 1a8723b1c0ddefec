"""`.ci/long` runs the steps that it is asked for, and resumes at the one that failed."""

import os
import shutil
from pathlib import Path
from subprocess import PIPE, STDOUT, run

import pytest

CI = Path(__file__).resolve().parents[1]
STAND_IN = '#!/bin/sh\necho "ran ${0##*/}"\n[ "${0##*/}" != "$BROKEN" ]\n'


@pytest.fixture
def shell(tmp_path):
    """Runs a command in a checkout whose checks only print their names."""
    checks = [f".ci/{name}" for name in ("console", "integrations", "deploy-long", "check-filters")]
    for name in [*checks, "bin/ipamd", "bin/ipam-chaos", "cluster-tests/kubernetes/acceptance/run"]:
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(STAND_IN)
        path.chmod(0o755)
    for name in "long", "steps":
        shutil.copy(CI / name, tmp_path / ".ci")
    (tmp_path / ".ci/released").symlink_to(shutil.which("true"))
    (tmp_path / ".ci/tools.sh").write_text("install_from_debian() { :; }\n")

    def shell(command, broken=""):
        env = os.environ | {"BROKEN": broken}
        done = run(["bash", "-c", command], cwd=tmp_path, env=env, stdout=PIPE, stderr=STDOUT, text=True, timeout=120)
        ran = [line.removeprefix("ran ") for line in done.stdout.splitlines() if line.startswith("ran ")]
        return done.returncode, ran, done.stdout

    return shell


@pytest.mark.parametrize(
    ("arguments", "first", "second"),
    [
        ("--from export-histories", ["check-filters", "ipam-chaos"], ["ipam-chaos", "deploy-long"]),
        ("simulation console integrations", ["integrations", "console"], ["console", "ipam-chaos"]),
        ("pod-network console shipped", ["run", "console"], ["console", "deploy-long"]),
        ("pod-network console shipped", ["run", "console", "deploy-long"], ["deploy-long"]),
    ],
)
def test_a_failed_run_prints_the_command_that_resumes_it(shell, arguments, first, second):
    status, ran, output = shell(f".ci/long --seed 7 --programs bin {arguments}", broken=first[-1])
    assert (status, ran) == (1, first), output
    status, ran, output = shell(output.split("resume with: ")[1])
    assert (status, ran) == (0, second), output
    assert "seed 7\n" in output


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ("console consol", "there is no step consol"),
        ("--from consol", "there is no step consol"),
        ("--from", "--from needs a value"),
        ("--from console simulation", "either --from or a list"),
        ("--seed x", "the seed must be a positive number"),
        ("--programs missing", "has no ipamd"),
        ("--form console", "there is no flag --form"),
    ],
)
def test_bad_arguments_run_nothing(shell, arguments, error):
    status, ran, output = shell(f".ci/long {arguments}")
    assert (status, ran) == (2, [])
    assert error in output

"""A filter that selects no test is an error, in each runner."""

import os
import re
import sys
from pathlib import Path
from subprocess import PIPE, STDOUT, run

import pytest

ROOT = Path(__file__).resolve().parents[2]
CARGO = """#!/bin/sh
case $* in
    *--test=broken*) echo 'could not compile' >&2; exit 101 ;;
    *--test=empty*) ;;
    *'--list --ignored') echo 'pools::slow: test' ;;
    *--list) printf '%s: test\n' pools::slow pools::quick claims::quick ;;
    *--no-fail-fast*) echo 'a test failed'; exit 101 ;;
    *) echo "ran $*" ;;
esac
"""
TESTS = """
import os, pytest

@pytest.mark.smoke
def test_pools(): pass

@pytest.mark.parametrize("seed", range(int(os.environ.get("SEED_COUNT", 1))))
def test_claims(seed): pass
"""


def check(script: str, error: str | None) -> str:
    done = run(["bash", "-ec", script], cwd=ROOT, stdout=PIPE, stderr=STDOUT, text=True, timeout=120)
    assert (done.returncode == 0) == (error is None), done.stdout
    assert error is None or error in done.stdout
    return done.stdout


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ("--locked --workspace --", None),
        ("--test suite slow -- --ignored --test-threads 1", None),
        ("pools -- claims --include-ignored --skip slow", None),
        ("typo", "typo selects no test"),
        ("pools -- typo", "typo selects no test"),
        ("slow", "slow selects no test"),
        ("quick -- --ignored", "quick selects no test"),
        ("pools -- claims --skip claims", "claims selects no test"),
        ("-- --skip claims --skip typo", "typo skips no test"),
        ("-- --skip slow", "slow skips no test"),
        ("-- --skip quick", "runs no test"),
        ("--test suite --test empty pools", "empty runs no test"),
        ("--test broken", "could not compile"),
        ("--no-fail-fast", "a test failed"),
        ("pools -- --exact", "unrecognized arguments"),
    ],
)
def test_cargo(arguments: str, error: str | None, tmp_path: Path) -> None:
    (tmp_path / "cargo").write_text(CARGO)
    (tmp_path / "cargo").chmod(0o755)
    output = check(f"PATH={tmp_path}:$PATH .ci/check-filters cargo test {arguments}", error)
    assert error or output == f"ran test {arguments}\n"


@pytest.mark.parametrize(
    ("command", "error"),
    [
        ("pytest -k '(pools or claims)' -m 'not smoke'", None),
        ("pytest -k 'pools or typo'", "-k typo matches no test"),
        ("pytest -m 'smoke and not typo'", "-m typo matches no test"),
        ("pytest -m 'not typo' --numprocesses 1", "-m typo matches no test"),
        ("pytest -k claims -m smoke", "2 deselected"),
        ("SEED_COUNT=0 pytest", "Empty parameter set"),
    ],
)
def test_pytest(command: str, error: str | None, tmp_path: Path) -> None:
    (tmp_path / "test_example.py").write_text(TESTS)
    check(f"source .ci/tools.sh; check_pytest_filters; cd {tmp_path}; PATH={Path(sys.executable).parent}:$PATH; {command}", error)


def test_every_script_checks_its_filters() -> None:
    for script in filter(Path.is_file, (ROOT / ".ci").iterdir()):
        text = script.read_text()
        if "python" not in text.partition("\n")[0] and script.suffix != ".py":
            code = re.sub(r"(?m)^ *#.*", "", text)
            assert not re.findall(r'(?<!check-filters )(?<!")cargo test (?!.*--no-run).*', code), script
            assert not re.search(r'\bpytest"? -', code) or "check_pytest_filters" in code, script


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ("kubectl typo", "there is no typo"),
        ("kubectl/typo", "there is no kubectl/typo"),
        ("--quick chart", "exclude each other"),
        ("--compose chart", "exclude each other"),
    ],
)
def test_kubernetes_suites(arguments: str, error: str) -> None:
    # Only the parser, so that a fault in it starts no cluster.
    modules = "PYTHONPATH=cluster-tests/kubernetes/acceptance:cluster-tests/python"
    check(f"{modules} {sys.executable} -B -c 'import main; main.parse()' {arguments}", error)


def test_pages_takes_only_one_page(tmp_path: Path) -> None:
    check(f".ci/pages {tmp_path} README.md typo.md", "usage:")


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.parametrize("page", ["typo.md", "docs/guides/install.md"])
def test_pages_refuses_a_page_that_it_does_not_run(page: str, tmp_path: Path) -> None:
    check(f".ci/pages {tmp_path} {page}", f"runs no commands of {page}")

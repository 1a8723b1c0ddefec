"""A documented command must have the exit code that its page states, however the page is run."""

import subprocess
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

CI = Path(__file__).resolve().parents[1]
# Each gets this directory as $0, and the page as $1.
RUNNERS = {
    "recipe": '"$0/commands" --recipe "$1"',
    "block": 'set -euo pipefail; source "$0/documented"; documented "$1" Title 1',
    "block without set -e": 'source "$0/documented"; documented "$1" Title 1; true',
    "block in another shell": 'set -e; source "$0/documented"; documented_in "$1" Title 1 "" env',
}
ACCEPTED = [
    "true",
    "false  # exit code 1",
    "echo a | sh -c 'cat; exit 5' \\\n    name  # exit code 5",
    "grep b <<'END'  # exit code 1\na && c; d\nEND",
    "true && echo 'a && b; c'",
    "if false && true; then false; fi",
    "until test -e file; do touch file; done",
    "status=kept; f() { test $status = kept; }\n$ f",
    "sleep 0 &\n$ wait $!",
    "curl -s URL/200",
    "curl -fsS URL/200",
    "curl -s --fail-with-body URL/404  # exit code 22",
]
REFUSED = {
    "false": "exit code 1, expected 0",
    "no-such-program": "exit code 127,",
    "false | cat": "exit code 1,",
    "false && true": "exit code 1,",
    "false; true": "exit code 1,",
    "(false; true)": "exit code 1,",
    "f() { false; true; }; f": "exit code 1,",
    "for n in 1 2; do test $n = 2; done": "exit code 1,",
    "for n in $(false); do true; done": "exit code 1,",
    "export X=$(false)": "exit code 1,",
    'echo "$(false | cat)"': "exit code 1,",
    "false && true; true": "hides a failure",
    'echo "$(false && true)"': "hides a failure",
    "for n in 1 2; do test $n = 2 && true; done": "hides a failure",
    "true  # exit code 1": "exit code 0, expected 1",
    "false  # exit code 5": "exit code 1, expected 5",
    "false; true  # exit code 1": "exit code 0, expected 1",
    "false | (exit 5)  # exit code 5": "exit code 1, expected 5",
    "curl -s URL/404": "exit code 22,",
    "curl -s URL/404  # exit code 22": "exit code 0, expected 22",
}


class StatusFromPath(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(int(self.path[1:]))
        self.end_headers()


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    with HTTPServer(("127.0.0.1", 0), StatusFromPath) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def run(script: str, block: str, directory: Path) -> subprocess.CompletedProcess[str]:
    page = directory / "page.md"
    page.write_text(f"# Title\n\n```console\n{block}```\n")
    return subprocess.run(["bash", "-c", script, CI, page], cwd=directory, capture_output=True, text=True, timeout=60)


def assert_fails(done: subprocess.CompletedProcess[str], reason: str) -> None:
    assert done.returncode != 0
    assert reason in done.stderr


@pytest.mark.parametrize("runner", RUNNERS)
def test_the_stated_exit_codes_pass(runner: str, url: str, tmp_path: Path) -> None:
    block = "".join(f"$ {command}\n…\n" for command in [*ACCEPTED, "touch end"])
    done = run(RUNNERS[runner], block.replace("URL", url), tmp_path)
    assert done.returncode == 0, done.stderr
    assert (tmp_path / "end").exists()


@pytest.mark.parametrize("runner", RUNNERS)
@pytest.mark.parametrize("command", REFUSED)
def test_another_exit_code_fails(runner: str, command: str, url: str, tmp_path: Path) -> None:
    assert_fails(run(RUNNERS[runner], f"$ {command.replace('URL', url)}\n…\n$ true\n", tmp_path), REFUSED[command])


@pytest.mark.parametrize("runner", RUNNERS)
def test_a_page_without_commands_fails(runner: str, tmp_path: Path) -> None:
    assert_fails(run(RUNNERS[runner], "", tmp_path), "no commands")


@pytest.mark.parametrize(
    ("block", "reason"),
    [
        ("$ false\n…\n", "exit code 1,"),
        ("$ echo a\nb\n", "printed:"),
        ("$ exit 0\n$ true\n", "after 1 of 2 commands"),
        ("$ sleep 100 &\n$ false\n", "exit code 1,"),
    ],
)
def test_a_recipe_is_checked_to_its_end(block: str, reason: str, tmp_path: Path) -> None:
    assert_fails(run(RUNNERS["recipe"], block, tmp_path), reason)


@pytest.mark.parametrize("option", ["-e", "+e"])
@pytest.mark.parametrize("call", ['if documented "$1" Title 1; then true; fi', 'documented "$1" Title 1 || true'])
def test_a_block_fails_where_bash_ignores_failures(option: str, call: str, tmp_path: Path) -> None:
    assert_fails(run(f'set {option}; source "$0/documented"; {call}', "$ false; true\n", tmp_path), "error: ")


@pytest.mark.parametrize(
    "body",
    [
        "for _ in 1 2; do command ls file && return; touch file; done; false",
        "until command ls file; do touch file; done",
        "command ls file || touch file",
    ],
)
def test_a_wrapper_may_retry(body: str, tmp_path: Path) -> None:
    done = run(f"wrapper() {{ {body}; }}; {RUNNERS['block']}", "$ wrapper\n", tmp_path)
    assert done.returncode == 0, done.stderr


def test_the_caller_keeps_its_shell_options(tmp_path: Path) -> None:
    assert run(RUNNERS["block"] + "; (exit 7); true", "$ true\n", tmp_path).returncode == 7

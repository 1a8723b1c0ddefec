"""`restore-backup` while something reapplies the StatefulSet, as Argo CD or Flux does."""

import contextlib
import re
import threading
from collections.abc import Iterator

from kube import NAMESPACE, attempt, get, kubectl
from reader import Reader

from .installation import PATIENCE, expect, ipamctl

RESTORE = f"timeout {3 * PATIENCE} deploy/kubernetes/restore-backup --from"


def restore_while_reapplied(reader: Reader) -> None:
    """Needs the overlay `try`, and leaves it with the data that it had."""
    ipamctl("tenant", "create", "backed-up")
    reader.run(f"kubectl -n {NAMESPACE} exec service/ipamd -- ipamctl cluster backup - >stale.backup")
    ipamctl("tenant", "create", "only-on-the-volumes")
    claims = _claims()

    with _reapplying(reader):
        for _ in range(2):
            output = reader.run(f"! {RESTORE} stale.backup")
            expect("Argo CD or Flux has reapplied it" in output, True, output)
            expect(_claims(), claims, "the volume claims")
    kubectl("rollout", "status", "statefulset/ipamd", f"--timeout={PATIENCE}s")

    output = reader.run(f"{RESTORE} stale.backup")
    expect("only-on-the-volumes" in ipamctl("tenant", "list"), False, "the stale backup has the later tenant")
    saved = re.findall(r"^  (\S+/data-ipamd-\d\.backup)$", output, re.MULTILINE)
    expect(len(saved), 3, f"saved volumes in {output}")
    reader.run(f"{RESTORE} {saved[0]}")
    expect("only-on-the-volumes" in ipamctl("tenant", "list"), True, "the saved volume has the later tenant")


def _claims() -> dict[str, tuple[str, str | None]]:
    found = [claim["metadata"] for claim in get("persistentvolumeclaims")["items"]]
    return {claim["name"]: (claim["uid"], claim.get("deletionTimestamp")) for claim in found}


@contextlib.contextmanager
def _reapplying(reader: Reader) -> Iterator[None]:
    is_suspended = threading.Event()

    def reapply() -> None:
        while not is_suspended.wait(4):
            attempt("kubectl", "apply", "--kustomize", reader.folder / "deploy/kubernetes/try")

    thread = threading.Thread(target=reapply)
    thread.start()
    try:
        yield
    finally:
        is_suspended.set()
        thread.join()

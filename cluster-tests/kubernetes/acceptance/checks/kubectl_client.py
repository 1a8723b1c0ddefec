"""kubectl as a user types it, and the objects that the cases of the suite `kubectl` send."""

import json
from dataclasses import dataclass
from pathlib import Path

from kube import Object, Word, refused, run

API_VERSION = "ipam.miloapis.com/v1alpha1"


@dataclass(frozen=True)
class Kubectl:
    """One way to ipamd: directly, or through the API server."""

    kubeconfig: Path
    tenant: str
    flags: tuple[str, ...] = ()

    def __call__(self, line: str, *objects: Object) -> str:
        """Runs a command whose words contain no spaces. Objects are its standard input, for `-f -`."""
        return run(*self.command(line), stdin=_documents(objects)).strip()

    def refused(self, reason: str, line: str, *objects: Object) -> None:
        refused(reason, *self.command(line), stdin=_documents(objects))

    def get(self, line: str) -> Object:
        found: Object = json.loads(self(f"get {line} -o json"))
        return found

    def blocks(self, *objects: Object) -> list[str]:
        """Creates objects, and returns the blocks in the responses."""
        return self('create -f - -o jsonpath={.status.allocatedCIDR}{"\\n"}', *objects).split()

    def command(self, line: str) -> list[Word]:
        return ["kubectl", f"--kubeconfig={self.kubeconfig}", *self.flags, *line.split()]

    def with_flags(self, *flags: str) -> "Kubectl":
        return Kubectl(self.kubeconfig, self.tenant, (*self.flags, *flags))


def pool(name: str, cidr: str | None = None, metadata: Object | None = None, **spec: object) -> Object:
    if cidr:
        spec = {"cidr": cidr, "ipFamily": "IPv6" if ":" in cidr else "IPv4", **spec}
    return {"apiVersion": API_VERSION, "kind": "IPPool", "metadata": {"name": name, **(metadata or {})}, "spec": spec}


def claim(name: str, source: str | None, length: int, metadata: Object | None = None, **spec: object) -> Object:
    spec = {"ipFamily": "IPv4", "prefixLength": length, **({"poolRef": {"name": source}} if source else {}), **spec}
    return {"apiVersion": API_VERSION, "kind": "IPClaim", "metadata": {"name": name, **(metadata or {})}, "spec": spec}


def compact(value: object) -> str:
    """JSON as one word."""
    return json.dumps(value, separators=(",", ":"))


def _documents(objects: tuple[Object, ...]) -> str:
    return "\n".join(map(json.dumps, objects))

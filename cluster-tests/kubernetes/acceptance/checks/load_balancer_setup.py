"""The Services of an API server, for the cases of the load balancer controller."""

import json
import threading
import time
import urllib.request

from kube import Object, apply, attempt, kubectl, run

from .cases import wait
from .control_plane import custom_resource_definition
from .controller_setup import ControlledCluster, Ipamd
from .installation import PATIENCE, expect

SERVICES = "/api/v1/services"
DUAL = {"ipFamilyPolicy": "RequireDualStack"}
PREFER = {"ipFamilyPolicy": "PreferDualStack"}
SINGLE = {"ipFamilyPolicy": "SingleStack"}
ADDRESS, POOL, KEY = "ipamd/addresses", "ipamd/pool", "ipamd/sharing-key"


def addresses(service: Object) -> list[str]:
    return [it["ip"] for it in service["status"].get("loadBalancer", {}).get("ingress", []) if "ip" in it]


def allocated(service: Object) -> Object:
    """Its condition of that name; empty if it has none."""
    return next((it for it in service["status"].get("conditions", []) if it["type"] == "ipamd/Allocated"), {})


def create_address_pools(specs: dict[str, Object]) -> None:
    """Creates MetalLB's kind, and an object of it for each name. MetalLB's programs do not run."""
    apply(custom_resource_definition("metallb.io", "IPAddressPool", "v1beta1"))
    kubectl("wait", "crd", "--all", "--for=condition=Established")
    attempt("kubectl", "create", "namespace", "metallb-system")
    for name, spec in specs.items():
        pool = {"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool", "metadata": {"name": name}, "spec": spec}
        run("kubectl", "apply", "--namespace=metallb-system", "--filename=-", stdin=json.dumps(pool))


def _path(name: str) -> str:
    """Of `NAME` in the namespace `default`, or of `NAMESPACE/NAME`."""
    namespace, _, name = name.rpartition("/")
    return f"/api/v1/namespaces/{namespace or 'default'}/services/{name}"


class Services(ControlledCluster):
    subcommand, metric_prefix = "load-balancers", "ipam_load_balancer"
    values = "loadBalancers.cluster=any,loadBalancers.pools={any}"

    def create(self, name: str, annotations: Object | None = None, port: int = 80, **spec: object) -> None:
        collection, _, name = _path(name).rpartition("/")
        kind = {} if "type" in spec else {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": False}
        spec = {"ports": [{"port": port, "targetPort": 8080}], **kind, **spec}
        self.ask("POST", collection, {"metadata": {"name": name, "annotations": annotations}, "spec": spec})

    def edit(self, name: str, annotations: Object | None = None, **spec: object) -> None:
        self._patch(_path(name), {"metadata": {"annotations": annotations or {}}, "spec": spec})

    def overwrite(self, name: str, *ips: str) -> None:
        """As another allocator does."""
        self._patch(f"{_path(name)}/status", {"status": {"loadBalancer": {"ingress": [{"ip": it} for it in ips]}}})

    def set_finalizers(self, name: str, finalizers: list[str]) -> None:
        self._patch(_path(name), {"metadata": {"finalizers": finalizers}})

    def _patch(self, path: str, change: Object) -> None:
        headers = {"Content-Type": "application/merge-patch+json"}
        request = urllib.request.Request(self.api.url + path, json.dumps(change).encode(), headers, method="PATCH")
        urllib.request.urlopen(request, context=self.api.authority, timeout=60).close()

    def delete(self, *names: str) -> None:
        for name in names:
            self.ask("DELETE", _path(name))

    def get(self, name: str) -> Object:
        return self.ask("GET", _path(name))

    def all(self) -> dict[str, Object]:
        listed = self.ask("GET", f"{SERVICES}?fieldSelector=metadata.name!=kubernetes")["items"]
        return {"{namespace}/{name}".format(**it["metadata"]): it for it in listed}

    def addresses(self) -> dict[str, list[str]]:
        return {name: addresses(service) for name, service in self.all().items()}

    def wait_for(self, name: str, *expected: str) -> None:
        def has_them() -> bool:
            service = self.get(name)
            return addresses(service) == list(expected) and allocated(service).get("status") == "True"

        wait(f"{name} has {expected}", has_them, 60)

    def wait_for_refusal(self, name: str, reason: str, text: str, *kept: str) -> None:
        """As a condition, an event and a metric."""
        wait(f"{name} is refused with {text!r}", lambda: text in allocated(self.get(name)).get("message", ""), 60)
        service = self.get(name)
        expect((allocated(service)["status"], allocated(service)["reason"]), ("False", reason), f"the condition of {name}")
        expect(addresses(service), list(kept), f"the addresses of {name}")
        self.wait_for_event(service["metadata"]["name"], reason, text)
        wait(f"the metric has {reason}", lambda: any(f'"{reason}"' in it and not it.endswith(" 0") for it in self.metrics()))

    def claims(self, ipamd: Ipamd) -> dict[str, Object]:
        """By address."""
        own = [it for it in ipamd.items("claims") if it.get("owner", "").startswith(f"{self.name}/")]
        return {it["status"]["allocatedCIDR"].split("/")[0]: it for it in own}

    def wait_until_recorded(self, ipamd: Ipamd) -> None:
        """ipamd holds exactly the addresses in use for this cluster, each labeled with its Services."""

        def agree() -> bool:
            held = {
                (address, name if "/" in name else f"{claim['labels']['namespace']}/{name}")
                for address, claim in self.claims(ipamd).items()
                for name in claim["labels"]["service"].split(",")
            }
            services = self.all().items()
            return held == {(ip, name) for name, it in services for ip in addresses(it) + it["spec"].get("externalIPs", [])}

        wait(f"ipamd holds the addresses of the Services of {self.name}, and no others", agree, 90, 0.2)


class ServiceHistory(threading.Thread):
    """Every version of a cluster's Services from now on, from a watch: a record that ipamd has no part in."""

    def __init__(self, cluster: Services) -> None:
        super().__init__(daemon=True)
        self._cluster, self._revision = cluster, int(cluster.ask("GET", f"{SERVICES}?limit=1")["metadata"]["resourceVersion"])
        # The revision of etcd, the cluster, and the event.
        self.versions: list[tuple[int, str, Object]] = []
        # When each Service was first seen with an address.
        self.assigned_at: dict[str, float] = {}
        self._is_complete = False
        self.start()

    def run(self) -> None:
        while not self._is_complete:
            url = f"{self._cluster.api.url}{SERVICES}?watch=1&timeoutSeconds=2&resourceVersion={self._revision}"
            with urllib.request.urlopen(url, context=self._cluster.api.authority, timeout=PATIENCE) as events:
                for event in map(json.loads, events):
                    metadata = event["object"]["metadata"]
                    self._revision = int(metadata["resourceVersion"])
                    self.versions.append((self._revision, self._cluster.name, event))
                    self._is_complete |= metadata["name"] == "end-of-history"
                    if addresses(event["object"]):
                        self.assigned_at.setdefault(metadata["name"], time.monotonic())

    def end(self) -> None:
        self._cluster.create("end-of-history", type="ClusterIP")
        self._cluster.delete("end-of-history")
        self.join(PATIENCE)
        expect(self._is_complete, True, "that the watch has seen everything")

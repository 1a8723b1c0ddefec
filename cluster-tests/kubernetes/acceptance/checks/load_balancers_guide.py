"""The guide to load balancers on real kubelets. A docstring's first line is its case's title."""

import os

import images
from kube import on, run

from .cases import wait
from .controller_setup import Ipamd
from .installation import PATIENCE, REPOSITORY, VERSION, Context, expect, logs, start_pods
from .load_balancer_setup import Services, create_address_pools
from .node_cidrs_guide import ENDPOINTS

# The reader has one cluster.
WITHOUT_WEST = "for pool in services services-6; do ipamctl pool edit $pool --remove-controller west-lb; done"


class RunningCluster:
    def __init__(self, context: Context) -> None:
        self._context, self._east, self._follow = context, Services(context, "east-lb"), context.reader.follow
        images.load_ipamd(context.programs, f"{REPOSITORY}:{VERSION}")

    def _record_first_service(self) -> None:
        start_pods({"web": "node-1"})
        self._east.create("ipam/old", selector={"app": "web"})
        self._east.overwrite("ipam/old", "192.0.2.128")
        wait("it is recorded", lambda: "recorded: 1, conflicts: 0" in logs("ipamd-load-balancers"), PATIENCE, 1)

    def _switch_over(self, ipamctl: str = "") -> None:
        self._follow("docs/guides/load-balancers-switch.md", "Switch over", 1, f"{ipamctl}\n{WITHOUT_WEST}")
        self._east.create("ipam/new", selector={"app": "web"})
        for name, address in {"ipam/old": "192.0.2.128", "ipam/new": "192.0.2.129"}.items():
            self._east.wait_for(name, address)
            fetch = f"timeout 3 busybox wget -qO- http://{address}/cgi-bin/peer || true"
            wait(f"kube-proxy serves {address}", lambda it=fetch: on("node-2", it), PATIENCE, 1)
        shown = self._follow("docs/guides/load-balancers.md", "Ask for an address", 1, ipamctl)
        expect("service=shop" in shown, True, shown)


class LoadBalancersOutside(RunningCluster):
    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._ipamd = Ipamd(context)
        # The cluster restores the environment when it ends.
        os.environ.update(self._ipamd.settings)
        (context.reader.folder / "ca.crt").write_text(self._ipamd.ca.read_text())

    def switching(self) -> None:
        """A running cluster switches over by the guide, and an old and a new address serve a page"""
        self._follow("docs/guides/load-balancers.md", "Create the pools", 1)
        self._follow("docs/guides/load-balancers.md", "Install the controller", 1, ENDPOINTS)
        self._record_first_service()
        shown = self._follow("docs/guides/load-balancers.md", "Install the controller", 2)
        expect("cluster west-lb: has not reported" in shown, True, shown)
        self._switch_over()
        self._follow("docs/guides/load-balancers-maintenance.md", "Add or remove a cluster", 1)
        self._follow("docs/guides/load-balancers-maintenance.md", "Add or remove a cluster", 2)
        self._follow("docs/guides/load-balancers-maintenance.md", "Change the plan", 1)

    def restoring(self) -> None:
        """The guide recovers a Service that the backup lacks"""
        backup, _ = self._ipamd.back_up()
        self._east.create("late")
        self._east.wait_for("late", "192.0.2.64")
        self._ipamd.replace(backup)
        self._follow("docs/guides/load-balancers-maintenance.md", "After a restore", 1)

        def status() -> str:
            return self._follow("docs/guides/load-balancers-maintenance.md", "After a restore", 2)

        wait("the cluster reports", lambda: "4 recovered, 0 conflicts" in status(), PATIENCE, 2)
        self._follow("docs/guides/load-balancers-maintenance.md", "After a restore", 3)
        self._east.create("later")
        self._east.wait_for("later", "192.0.2.65")
        self._ipamd.wait_for_status("Recovery:  active")
        self._ipamd.ctl("cluster recover --end --kept-serving=recorded")

    def missing_a_cluster(self) -> None:
        """While a silent cluster keeps the pool closed, the guide gives new Services another"""
        self._ipamd.ctl("pool edit services --add-controller=west-lb")
        self._ipamd.replace(*self._ipamd.back_up())
        before = self._east.addresses()
        self._east.create("urgent")
        self._follow("docs/guides/load-balancers-maintenance.md", "If a cluster does not report", 1)
        self._ipamd.wait_for_status("cluster east-lb: reported", "cluster west-lb: has not reported")
        self._ipamd.ctl("pool drain spare --end")
        self._east.wait_for("urgent", "192.0.2.32")
        expect(self._east.addresses(), before | {"default/urgent": ["192.0.2.32"]}, "the addresses")

    def limiting(self) -> None:
        """The guide limits a pool to one namespace"""
        self._follow("docs/guides/load-balancers.md", "Limit a pool to namespaces", 1)
        self._ipamd.wait_for_status("cluster east-lb: reported")
        self._ipamd.ctl("pool drain public --end")
        run("kubectl", "create", "namespace", "ingress")
        self._east.create("ingress/gateway")
        self._east.wait_for("ingress/gateway", "198.51.100.16")
        self._east.create("stranger", {"ipamd/pool": "public"})
        self._east.wait_for_event("stranger", "InvalidRequest", "does not serve the namespace default")
        self._east.delete("stranger")

    def switching_back(self) -> None:
        """The guide reduces MetalLB's pool to the cluster's addresses and a free range"""
        create_address_pools({"services": {"addresses": ["192.0.2.128/25"]}})
        self._follow("docs/guides/load-balancers-switch.md", "Switch back", 1)
        self._follow("docs/guides/load-balancers-switch.md", "Switch back", 2)
        listed = run("kubectl", "get", "ipaddresspools", "--all-namespaces", "--output=jsonpath={.items[0].spec.addresses[*]}")
        expected = ["192.0.2.128/32", "192.0.2.129/32", "192.0.2.200/32", "192.0.2.224/28", "2001:db8::1:e000/116"]
        expect(sorted(listed.split()), expected, "the addresses of the IPAddressPool")


class LoadBalancersInside(RunningCluster):
    def switching(self) -> None:
        """A cluster that runs ipamd itself switches over without a token"""
        self._follow("docs/guides/kubernetes.md", "Install", 1)
        inside = 'ipamctl() { kubectl -n ipam exec service/ipamd -- ipamctl --tenant=default "$@"; }'
        self._follow("docs/guides/load-balancers.md", "Create the pools", 1, inside)
        self._follow("docs/guides/load-balancers.md", "ipamd in the same cluster", 1)
        self._record_first_service()
        self._switch_over(inside)

"""A continuous backup that outlives ipamd's namespace. The first line of each case's docstring is its title."""

import json
import time
from datetime import datetime

from kube import NAMESPACE, NODES, Object, get, kubectl, on, refused, run

from .cases import wait
from .installation import PATIENCE, REPOSITORY, endpoint, expect, ipamctl, items, pod_addresses
from .pod_network_years import TIMEOUT, Reinstallation
from .pod_record import check_record
from .requests import Endpoint


class ContinuousBackup(Reinstallation):
    def installing(self) -> None:
        """The first `helm install --wait` of a pod network starts a continuous backup on a file share"""
        # All machines have the same /mnt.
        on("node-1", "install -d -o 65532 -g 65532 /mnt/share")
        values = {
            "image": {"repository": REPOSITORY},
            "podNetwork": {"enabled": True, "hosts": self.hosts, "cidr": "10.244.0.0/16", "blockLength": 30},
            "backup": {"continuous": True, "continuousVolume": {"hostPath": {"path": "/mnt/share", "type": "Directory"}}},
        }
        (self._context.reader.folder / "values.yaml").write_text(json.dumps(values))
        self._install_as_documented()

    def restoring(self) -> str:
        """After the namespace and all data are deleted, a restore has every claim, and no address is given twice"""
        full_backup = await_continuous_backup(self._ipamd)["backup"]["lastFullAt"]
        self._start({f"old-{number}": f"node-{number % 3 + 1}" for number in range(6)})
        # No agent reports this claim, so only the log can bring it back.
        ipamctl("tenant", "create", "acme")
        ipamctl("--tenant=acme", "pool", "create", "hosts", "--cidr=10.0.0.0/24")
        ipamctl("--tenant=acme", "claim", "create", "db", "--pool=hosts")
        old = await_continuous_backup(self._ipamd)
        expect(old["backup"]["lastFullAt"], full_backup, "the last full backup")
        claims = self._claims()

        self._lose_everything()
        self._install_as_documented()
        # The empty cluster serves this pod, which the backup cannot know.
        self._start({"between": "node-2"})
        before = pod_addresses()

        script = self._context.reader.folder / "deploy/kubernetes/restore-backup"
        refused("ipamd backup --from", script, "--yes", "--from", self._context.work / "cluster/state/share")
        refused(f"cluster-{old['clusterId']}", script, "--yes")
        chosen = f'deploy/kubernetes/restore-backup() {{ {script} "$@" --cluster /data/cluster-{old["clusterId"]}; }}'
        self._follow("docs/guides/backup-kubernetes.md", "Restore", 2, chosen)
        expect(claims - self._claims(), set(), "claims that are not restored")
        expect(ipamctl("--tenant=acme", "claim", "list", "--output=name").split(), ["db"], "the claims without an agent")

        new = {f"new-{number}": f"node-{number % 3 + 1}" for number in range(9)}
        self._start(new, is_awaited=False)
        await_continuous_backup(self._ipamd)
        expect(self._backup_pod()["status"]["containerStatuses"][0]["restartCount"], 0, "restarts of the backup")
        kubectl("delete", "pod", self._backup_pod()["metadata"]["name"])
        await_continuous_backup(self._ipamd)
        wait("all hosts have reported", lambda: ipamctl("cluster", "recover", "--status").count(" 0 conflicts") == 3, PATIENCE, 2)
        expect([name for name, address in pod_addresses().items() if address and name in new], [], "pods of a closed pool")

        answer = 'kubectl() { [[ $* != *--end ]] || set -- "$@" --kept-serving recorded; command kubectl "$@"; }'
        self._follow("docs/guides/backup-kubernetes.md", "Restore", 3, answer)
        run("kubectl", "wait", "pod", *new, "--for=condition=Ready", TIMEOUT)
        expect(before.items() - pod_addresses().items(), set(), "pods that lost their address")
        expect(len(on("node-1", "ls -d /mnt/share/cluster-*").split()), 3, "clusters with a backup")
        return f"{check_record(self._ipamd)} addresses"

    def _install_as_documented(self) -> None:
        self._follow("docs/guides/backup-kubernetes.md", "Restore", 1)
        self._ipamd = endpoint(self.hosts[0])
        await_continuous_backup(self._ipamd)

    def _lose_everything(self) -> None:
        run("kubectl", "delete", "namespace", NAMESPACE, "--wait=false")
        # Only to save the minute that the last nodes wait for their turn to stop.
        kubectl("delete", "pod", "--all", "--grace-period=1")
        run("kubectl", "wait", "namespace", NAMESPACE, "--for=delete", TIMEOUT)
        for node in NODES:
            on(node, "rm -r /var/lib/ipamd/*")

    def _claims(self) -> set[tuple[str, str]]:
        """With the time of allocation, which differs if an agent has claimed the address again."""
        return {(one["status"]["address"], one["status"]["allocatedAt"]) for one in items(self._ipamd, "claims")}

    def _backup_pod(self) -> Object:
        return get("pods", "--selector=app.kubernetes.io/name=ipamd-continuous-backup")["items"][0]


def await_continuous_backup(ipamd: Endpoint) -> Object:
    """Waits until the backup has every write so far. Returns the cluster's status."""
    now = time.time()

    def status_if_complete() -> Object | None:
        status = ipamd.ask("GET", "/v1/cluster")[1]
        until = status.get("backup", {}).get("completeUntil")
        return status if until and datetime.fromisoformat(until).timestamp() > now else None

    return wait("the continuous backup is complete", status_if_complete, PATIENCE, pause=0.5)

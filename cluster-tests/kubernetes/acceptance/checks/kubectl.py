"""ipamd's Kubernetes API with a real kubectl, directly and behind a real API server. There are no kubelets: three processes
stand for the chart's pods. The first line of each case's docstring is its title."""

import http.client
import json
import os
import re
import ssl
import sys
import time
from pathlib import Path

from launcher import Process, serve

from kube import CHECKOUT, NAMESPACE, Object, Word, apply, attempt, get, kubectl, run

from . import kubectl_classes, kubectl_identity, kubectl_milo, kubectl_slices, kubectl_verbs
from .cases import wait
from .control_plane import ipam_kube, render
from .installation import PATIENCE, Context, endpoint, expect, secret
from .kubectl_client import API_VERSION, Kubectl, claim, pool

VALUES = "aggregatedApi.enabled=true,aggregatedApi.projects=true"
HOSTS = ["10.99.0.21", "10.99.0.22", "10.99.0.23"]
CLAIMS = f"/apis/{API_VERSION}/namespaces/team/ipclaims"


def install_python_client(work: Path) -> None:
    """To be called while there is a route to the package index."""
    run(sys.executable, "-m", "venv", work / "python-client")
    run(work / "python-client/bin/pip", "install", "--quiet", "--no-compile", "kubernetes==34.1.0")


class KubernetesApi:
    def __init__(self, context: Context) -> None:
        self._context, self._work = context, context.work
        self._keys, self._tls = context.work / "cluster/state/keys", context.work / "tls"
        self._admin = Kubectl(self._keys / "admin.conf", "kubernetes")
        self._aggregated = self._admin.with_flags("--namespace=team")

    def installing(self) -> None:
        """The chart's objects and hooks make ipamd an aggregated API"""
        for namespace in (NAMESPACE, "team"):
            run("kubectl", "create", "namespace", namespace)
        names = ",".join([f"ipamd.{NAMESPACE}.svc", *HOSTS])
        run(*self._hook("secrets"), f"--certificate-names={names}")
        self._tls.mkdir()
        for name in ("ca.crt", "tls.crt", "tls.key"):
            (self._tls / name).write_text(secret("ipamd-tls", name))
        (self._tls / "token").write_text(secret("ipamd-first-token", "token"))
        proxy = get("configmap", "ipamd-front-proxy")["data"]
        (self._tls / "front-proxy.crt").write_text(proxy["ca.crt"])

        kubectl("apply", "--filename=-", stdin=render(VALUES, "--show-only=templates/ipamd.yaml"))
        self._nodes = [self._start(number, proxy["names"]) for number in (1, 2, 3)]
        apply(_endpoints(get("service", "ipamd")))
        kubectl("apply", "--filename=-", stdin=render(VALUES, "--show-only=templates/aggregated-api.yaml"))
        access = [f"--endpoints=https://{HOSTS[0]}:7400", f"--token={self._tls}/token", f"--ca={self._tls}/ca.crt"]
        run("timeout", "120", *self._hook("setup"), *access)
        wait("kubectl finds the kinds", lambda: attempt(*self._admin.command("get ippools")).returncode == 0, pause=0.5)
        self._direct = self._tenant("direct")

    def using_verbs(self) -> None:
        """kubectl's verbs work, directly and through the API server"""
        for way in (self._direct, self._aggregated):
            for verbs in kubectl_verbs.ALL:
                verbs(way)

    def replacing_milo(self) -> None:
        """The situations of Milo's end-to-end tests, with projects in the path and in the front proxy's headers"""
        for situation in kubectl_milo.ALL:
            situation(self._aggregated)
        alpha, _ = self._tenant("alpha"), self._tenant("beta")
        path = "apis/resourcemanager.miloapis.com/v1alpha1/projects/alpha/control-plane"
        alpha = alpha.with_flags(f"--server=https://{HOSTS[1]}:7400/{path}")
        config = json.loads(self._admin("config view --raw -o json"))
        extras = {"iam.miloapis.com/parent-type": ["Project"], "iam.miloapis.com/parent-name": ["beta"]}
        config["users"][0]["user"] |= {"as": "bea", "as-groups": ["system:masters"], "as-user-extra": extras}
        (self._work / "project.conf").write_text(json.dumps(config))
        beta = Kubectl(self._work / "project.conf", "beta", ("--namespace=team",))
        kubectl_milo.projects_are_isolated(alpha, beta, self._aggregated)

    def following_the_documents(self) -> None:
        """The commands of docs/guides/kubectl.md work, and a move from Milo keeps every block"""
        reader = self._context.reader
        self._ipamctl("tenant", "create", "datum")
        known = "".join(f"export {name}={value}\n" for name, value in self._environment().items())
        (reader.folder / "web.yaml").write_text(run(CHECKOUT / ".ci/commands", "docs/guides/kubectl.md", "Claim a block", "yaml"))
        reader.follow("docs/guides/kubectl.md", "Connect directly", 1, known)
        output = reader.follow("docs/guides/kubectl.md", "Claim a block", 1, "export KUBECONFIG=platform.kubeconfig")
        expect("10.32.0.0/24" in output, True, "the block in the output")

        # The aggregated tenant stands for Milo. The blocks of these pools are not in the order of their names.
        self._aggregated("create -f -", pool("moved", "10.200.0.0/16"))
        self._aggregated("create -f -", *(pool(name, parentPoolRef={"name": "moved"}, prefixLength=24) for name in "zy"))
        reader.follow("docs/guides/milo.md", "Replace Milo's server", 1, known)
        moved = self._kubeconfig("datum", HOSTS[0])
        columns = "get ippools,ipclaims -A -o custom-columns=:.metadata.namespace,:.metadata.name,:.status.allocatedCIDR"
        expect(moved(columns), self._admin(columns), "the objects after the move")
        moved("label ipclaim leaf moved=yes")

        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": "1"}
        owned = claim("owned", "moved", 24, {"ownerReferences": [owner], "namespace": "team"})
        moved("apply -f -", owned)
        (reader.folder / "owned.json").write_text(json.dumps(owned))
        before = moved.get("ipclaim owned")
        self._ipamctl("apply", "--tenant=datum", f"--filename={reader.folder}/owned.json")
        expect(moved.get("ipclaim owned"), before, "a claim of kubectl after ipamctl has applied the same manifest")

    def claiming_by_class(self) -> None:
        """The situations of Milo's end-to-end tests for classes, directly and through the API server"""
        for way in (self._tenant("classes"), self._aggregated):
            for situation in kubectl_classes.ALL:
                situation(way)
        reader, known = self._context.reader, f"export KUBECONFIG={self._tenant('reader').kubeconfig}"
        manifests = run(CHECKOUT / ".ci/commands", "docs/guides/kubectl-classes.md", "Claim from a class", "yaml")
        (reader.folder / "classes.yaml").write_text(manifests)
        output = reader.follow("docs/guides/kubectl-classes.md", "Claim from a class", 1, known)
        expect("fd42:aa::/64" in output, True, "the block in the output")
        self._ipamctl("tenant", "create", "datum-classes")
        into = "".join(f"export {name}={value}\n" for name, value in self._environment().items())
        into += 'ipamctl() { command ipamctl "${@/#datum/datum-classes}"; }\n'
        reader.follow("docs/guides/milo.md", "Replace Milo's server", 2, into + known)
        columns = "get ipclaims -A -o custom-columns=:.metadata.name,:.spec.className,:.status.allocatedCIDR"
        moved, source = (self._kubeconfig(tenant, HOSTS[0])(columns) for tenant in ("datum-classes", "reader"))
        expect(moved, source, "the claims after the move")
        reader.follow("docs/guides/kubectl-classes.md", "Claim from a class", 2, known)

    def refusing_strangers(self) -> None:
        """A user without RBAC rights gets 403, and forged proxy headers get 401"""
        carol = self._aggregated.with_flags("--as=carol")
        carol.refused("(Forbidden)", "get ipclaims")
        self._aggregated("create rolebinding carol --clusterrole=edit --user=carol")
        wait("carol may claim", lambda: attempt(*carol.command("auth can-i create ipclaims")).returncode == 0, pause=0.3)
        carol("create -f -", claim("carol", "read", 24))
        carol.refused("(Forbidden)", "get ipclaims -n default")
        carol.refused("(Forbidden)", "delete ippool read")
        self._aggregated("create rolebinding carol-all --clusterrole=ipamd-manage --user=carol")
        carol.refused("(NotFound)", f"get --raw /apis/{API_VERSION}/namespaces/team/ippools")

        # The right CA with another name, and the right name from another CA.
        for name, authority in (("stranger", "front-proxy-ca"), ("front-proxy", "ca")):
            signed = ["-CA", self._keys / f"{authority}.crt", "-CAkey", self._keys / f"{authority}.key"]
            files = ["-keyout", self._tls / f"{name}.key", "-out", self._tls / f"{name}.pem"]
            key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
            subject = ["-subj", f"/CN={name}", "-addext", "basicConstraints=CA:FALSE"]
            run("openssl", "req", "-x509", *key, *subject, *signed, *files)
        real = (self._keys / "front-proxy.crt", self._keys / "front-proxy.key")
        expect(self._as_proxy(7402, CLAIMS, real), 200, "the front proxy")
        expect(self._as_proxy(7402, "/v1/tenants", real), 404, "another API on its port")
        expect(self._as_proxy(7402, CLAIMS, None), 401, "no certificate")
        expect(self._as_proxy(7402, CLAIMS, (self._tls / "stranger.pem", self._tls / "stranger.key")), 401, "another name")
        expect(self._as_proxy(7402, CLAIMS, (self._tls / "front-proxy.pem", self._tls / "front-proxy.key")), None, "another CA")
        expect(self._as_proxy(7400, f"/kube/kubernetes{CLAIMS}", real), 401, "the headers on the HTTP port")

        self._direct.with_flags("--token=wrong").refused("You must be logged in", "get ipclaims")
        for role in ("viewer", "node"):
            limited = self._direct.with_flags(f"--token={self._token('direct', role)}")
            limited.refused("(Forbidden)", "label ipclaim web x=y")
        self._direct.with_flags(f"--server=https://{HOSTS[0]}:7400/kube/alpha").refused("no tenant alpha", "get ippools")

    def collecting_garbage(self) -> None:
        """Claims go with their namespace or their owner, and no others do, even if the namespace is called cni"""
        admin, ipamd = self._admin, endpoint(HOSTS[0])

        def allocated() -> list[str]:
            path = "/v1/tenants/kubernetes/allocations?pool=garbage&consistency=linearizable"
            return [one["claim"] for one in ipamd.ask("GET", path)[1]["items"]]

        admin("create namespace cni")
        admin("create -f -", pool("garbage", "10.90.0.0/16"))
        of_plugin = {"name": "cni.pod", "pool": "garbage", "owner": "node-1/pod"}
        expect(ipamd.ask("POST", "/v1/tenants/kubernetes/claims", of_plugin)[0], 201, "a claim of the CNI plugin")
        admin.refused("read-only", "delete ipclaim cni.pod")
        admin.refused("taken by a claim outside this namespace", "create -n cni -f -", claim("pod", "garbage", 24))
        admin("create -n cni -f -", claim("a", "garbage", 24), claim("z", "garbage", 24, reclaimPolicy="Retain"))
        admin("create -f -", claim("cni.dotted", "garbage", 24))
        for name in ("owned", "orphan"):
            uid = self._aggregated(f"create configmap {name} -o jsonpath={{.metadata.uid}}")
            owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": uid}
            self._aggregated("create -f -", claim(name, "garbage", 24, {"ownerReferences": [owner]}))
        self._aggregated("delete configmap owned")
        admin(f"delete namespace cni --timeout={PATIENCE}s")
        # Only then is the garbage collector known to watch claims.
        self._aggregated(f"wait ipclaim/owned --for delete --timeout={PATIENCE}s")
        self._aggregated(f"delete configmap orphan --cascade=orphan --timeout={PATIENCE}s")
        expect(self._aggregated.get("ipclaim orphan")["metadata"].get("ownerReferences"), None, "an orphan's owners")
        expect(allocated(), ["cni.pod", "cni.dotted", "team.orphan"], "the claims that hold blocks")

    def creating_saved_objects(self) -> None:
        """A saved object that is created again gets its block and a new UID"""
        kubectl_identity.saved_objects_get_their_blocks(self._aggregated)

    def using_other_tools(self) -> None:
        """Helm and kustomize deploy a pool with its claim, and generic commands work as for built-in kinds"""
        kubectl_identity.a_pool_is_deployed_with_its_claim(self._aggregated, self._operate, self._work)
        kubectl_identity.a_pool_stops_being_a_hook(self._aggregated, self._operate, self._context.reader)
        kubectl_identity.generic_tools_work(self._aggregated)

    def deleting_a_namespace(self) -> None:
        """A namespace is deleted although blocks stay for their grace period, or in another tenant's pool"""
        kubectl_identity.a_namespace_ends_and_leaves_what_it_must(self._aggregated, self._operate)

    def changing_the_plan(self) -> None:
        """No change of the plan, handover or growth makes a running or a new garbage collector delete a claim"""

        def start_collector() -> None:
            log = self._work / "collector.log"
            flags = [f"--kubeconfig={self._admin.kubeconfig}", "--leader-elect=false", "--secure-port=0", "--v=5"]
            command: list[Word] = ["kube-controller-manager", "--controllers=garbage-collector-controller", *flags]
            self._context.cleanup.enter_context(Process(log, *command))
            wait("the new garbage collector has synced", lambda: "Proceeding to collect garbage" in log.read_text(), pause=0.5)
            # It reports no end of its first pass.
            time.sleep(3)

        kubectl_identity.dependents_outlast_changes_of_the_plan(self._aggregated, self._operate, start_collector)

    def restoring(self) -> None:
        """After a restore, the recipe recovers a newer IPClaim and removes those of a deleted namespace"""
        admin, reader = self._admin, self._context.reader
        known = "".join(f"export {name}={value}\n" for name, value in self._environment().items())
        admin("create namespace doomed")
        admin("create -f -", pool("restored", "10.96.1.0/24"), claim("old", "restored", 28, {"namespace": "doomed"}))
        self._ipamctl("cluster", "backup", f"{self._work}/ipamd.backup")
        blocks = self._aggregated.blocks(claim("newer", "restored", 28))
        admin(f"delete namespace doomed --timeout={PATIENCE}s")
        reader.follow("docs/guides/backup-kubernetes.md", "IPClaims", 1)
        unsaved = claim("unsaved", "restored", 28, {"namespace": "team"}, address="10.96.1.32")
        blocks += self._aggregated.blocks(unsaved)

        for number, node in enumerate(self._nodes, 1):
            node.kill()
            run("rm", "-r", self._work / f"data-{number}")
        run(
            self._context.programs / "ipamd",
            "restore",
            f"--from={self._work}/ipamd.backup",
            f"--data-dir={self._work}/data-1",
            "--keep-tokens",
        )
        self._nodes = [self._start(number, "front-proxy") for number in (1, 2, 3)]
        wait(
            "the claim of the deleted namespace is back",
            lambda: attempt(*admin.command("get ipclaim old -n doomed")).returncode == 0,
        )
        (reader.folder / "unsaved.csv").write_text(f"name,cidr\nteam.unsaved,{blocks[1]}\n")
        (reader.folder / "unsaved.yaml").write_text(json.dumps(unsaved))
        reader.follow("docs/guides/backup-kubernetes.md", "IPClaims", 2, known)
        self._ipamctl("cluster", "recover", "--end", "--yes")
        reader.follow("docs/guides/backup-kubernetes.md", "IPClaims", 3, known)
        for name, block in zip(("newer", "unsaved"), blocks, strict=True):
            self._aggregated(f"label ipclaim {name} writable=yes")
            expect(self._aggregated.get(f"ipclaim {name}")["status"]["allocatedCIDR"], block, f"the block of {name}")
        expect(admin("get ipclaims -n doomed -o name"), "", "the claims of the deleted namespace")

    def listing(self) -> str:
        """A list of 100,000 claims is paged, and takes no memory to speak of even without a limit"""
        ipamd, many = endpoint(HOSTS[0]), self._tenant("many").with_flags("--namespace=default")
        many("create -f -", pool("p", "10.0.0.0/8"))
        for batch in range(100):
            claims = [{"name": f"c-{batch}-{number}", "pool": "p", "prefixLength": 32} for number in range(1000)]
            operations = {"atomic": True, "operations": [{"createClaim": one} for one in claims]}
            status, answer = ipamd.ask("POST", "/v1/tenants/many/batch", operations, seconds=PATIENCE)
            expect(status, 200, f"a batch with the answer {str(answer)[:500]}")
        process = Path(f"/proc/{self._nodes[0].pid}")

        def mebibytes(field: str) -> int:
            return int(re.findall(rf"{field}:\s*(\d+)", (process / "status").read_text())[0]) >> 10

        (process / "clear_refs").write_text("5")
        before = mebibytes("VmRSS")
        expect(len(set(many("get ipclaims -o name").split())), 100_000, "claims in pages")
        whole = many(f"get --raw /apis/{API_VERSION}/ipclaims")
        expect(len(json.loads(whole)["items"]), 100_000, "claims in one response")
        growth = mebibytes("VmHWM") - before
        expect(growth < len(whole) >> 21, True, f"the node grew by {growth} MiB, less than half of the response")
        return f"{len(whole) >> 20} MiB of JSON, for which the node grew by {growth} MiB"

    def informing(self) -> str:
        """An informer sees every change exactly once while the leader is killed, directly and through the API server"""
        leader = endpoint(HOSTS[0]).ask("GET", "/v1/cluster")[1]["leader"] - 1
        hosts = HOSTS[leader:] + HOSTS[:leader]
        ways = {
            "direct": [self._kubeconfig("kubernetes", host).kubeconfig for host in hosts],
            "aggregated": [self._admin.kubeconfig],
        }
        writer = self._kubeconfig("kubernetes", hosts[1]).with_flags("--namespace=informed")
        writer("create -f -", pool("informed", "10.91.0.0/16"))
        informer = [self._work / "python-client/bin/python", Path(__file__).parent.parent / "informer.py", "informed"]
        logs = [self._work / f"informer-{way}.log" for way in ways]
        for log, configs in zip(logs, ways.values(), strict=True):
            self._context.cleanup.enter_context(Process(log, *informer, *configs))
        wait("the informers have listed", lambda: all("LISTED" in log.read_text() for log in logs))

        expected = []
        for turn in range(3):
            names = [f"c{turn}-{number}" for number in range(10)]
            writer("create -f -", *(claim(name, "informed", 28) for name in names))
            if turn == 1:
                self._nodes[leader].kill()
                survivor = endpoint(hosts[1])
                wait(
                    "a new leader", lambda ask=survivor.ask: ask("GET", "/v1/cluster")[1].get("leader") not in (None, leader + 1)
                )
            writer(f"label ipclaims {' '.join(names)} turn={turn}")
            # One revision with ten events.
            releases = [{"releaseClaim": {"name": f"informed.{name}"}} for name in names]
            batch = {"atomic": True, "operations": releases}
            expect(endpoint(hosts[1]).ask("POST", "/v1/tenants/kubernetes/batch", batch, seconds=30)[0], 200, "a batch")
            expected += [f"{kind} {name}" for kind in ("ADDED", "MODIFIED", "DELETED") for name in names]
        for log in logs:
            wait(f"the last event in {log}", lambda log=log: expected[-1] in log.read_text())
            expect(log.read_text().splitlines()[1:], expected, log.name)
        self._restart(leader)
        return f"{len(expected)} events"

    def managing_slices(self) -> str:
        """kubectl's verbs work on a SliceConfig, and sixteen clients patch it through the leader's death"""
        tenant = "kubeslice-avesha"
        direct = self._tenant(tenant).with_flags(f"--namespace={tenant}")
        kubectl_slices.every_verb_works(direct)
        kubectl_slices.a_chart_is_rendered_and_applied(direct, self._aggregated, self._work / "slices")
        leader = endpoint(HOSTS[0]).ask("GET", "/v1/cluster")[1]["leader"] - 1
        nodes = [self._kubeconfig(tenant, host).with_flags(f"--namespace={tenant}") for host in HOSTS[leader:] + HOSTS[:leader]]
        result = kubectl_slices.concurrent_patches_lose_no_cluster(nodes, self._nodes[leader].kill)
        self._restart(leader)
        return result

    def _restart(self, index: int) -> None:
        self._nodes[index] = self._start(index + 1, "front-proxy")
        wait("the node is back", lambda: endpoint(HOSTS[index]).ask("GET", "/readyz")[0] == 200)

    def _hook(self, command: str) -> list[Word]:
        """The command of a hook, with the chart's permissions and its flags for the aggregated API."""
        template = f"hook-{command}.yaml"
        flags = re.findall(r"- (--(?:front-proxy|aggregated)\S*)", render(VALUES, f"--show-only=templates/{template}"))
        return [*ipam_kube(self._context, VALUES, f"ipamd-{command}", template, command), *flags]

    def _start(self, number: int, proxy_names: str) -> Process:
        host, settings = HOSTS[number - 1], get("configmap", "ipamd")["data"]
        run("ip", "address", "replace", f"{host}/24", "dev", "lan")
        peers = {member: f"{address}:7401" for member, address in enumerate(HOSTS, 1)}
        flags = [f"--tls-cert={self._tls}", f"--peer-cert={self._tls}", f"--bootstrap-token-file={self._tls}/token"]
        flags += [f"--aggregated-listen={settings['IPAMD_AGGREGATED_LISTEN'].replace('0.0.0.0', host)}"]
        flags += [f"--aggregated-tenant={settings['IPAMD_AGGREGATED_TENANT']}", f"--aggregated-names={proxy_names}"]
        # On a busy machine, only the test is to cause elections.
        flags += [f"--aggregated-ca={self._tls}/front-proxy.crt", "--profile=slow-disk", "--request-timeout-ms=30000"]
        log, data = self._work / f"ipamd-{number}.log", self._work / f"data-{number}"
        node = serve(log, number, data, f"{host}:7400", peers, *flags, program=self._context.programs / "ipamd")
        return self._context.cleanup.enter_context(node)

    def _environment(self, host: str = HOSTS[0]) -> dict[str, str]:
        files = {"IPAMCTL_CA_FILE": f"{self._tls}/ca.crt", "IPAMCTL_TOKEN_FILE": f"{self._tls}/token"}
        return {"IPAMCTL_ENDPOINTS": f"https://{host}:7400", "XDG_CONFIG_HOME": os.fspath(self._work), **files}

    def _ipamctl(self, *arguments: str, host: str = HOSTS[0]) -> str:
        variables = [f"{name}={value}" for name, value in self._environment(host).items()]
        return run("env", *variables, self._context.programs / "ipamctl", *arguments)

    def _operate(self, line: str) -> str:
        """A command of ipamctl in the cluster's tenant, unless it names another."""
        return self._ipamctl(*line.split(), *([] if line.startswith("-t ") else ["--tenant=kubernetes"]))

    def _token(self, tenant: str, role: str) -> str:
        grant = {"role": role, "tenant": tenant} | ({"node": "node-1"} if role == "node" else {})
        token = {"name": f"{tenant}-{role}", "roles": [grant]}
        return str(endpoint(HOSTS[0]).ask("POST", "/v1/tokens", token, seconds=30)[1]["token"])

    def _kubeconfig(self, tenant: str, host: str) -> Kubectl:
        file = self._work / f"{tenant}-{host}.conf"
        file.write_text(self._ipamctl("kubeconfig", f"--tenant={tenant}", host=host))
        return Kubectl(file, tenant, ("--namespace=team",))

    def _tenant(self, name: str) -> Kubectl:
        """A new tenant, as its operator."""
        self._ipamctl("tenant", "create", name)
        return self._kubeconfig(name, HOSTS[0]).with_flags(f"--token={self._token(name, 'operator')}")

    def _as_proxy(self, port: int, path: str, certificate: tuple[Path, Path] | None) -> int | None:
        """The status of a request with the headers of a front proxy; None if the connection is refused."""
        tls = ssl.create_default_context(cafile=self._tls / "ca.crt")
        if certificate:
            tls.load_cert_chain(*certificate)
        connection = http.client.HTTPSConnection(HOSTS[0], port, timeout=30, context=tls)
        try:
            connection.request("GET", path, headers={"X-Remote-User": "admin", "X-Remote-Group": "system:authenticated"})
            return connection.getresponse().status
        except (ssl.SSLError, ConnectionError):
            return None
        finally:
            connection.close()


def _endpoints(service: Object) -> Object:
    """What Kubernetes would make of the chart's pods."""
    metadata = {"name": "ipamd-processes", "labels": {"kubernetes.io/service-name": service["metadata"]["name"]}}
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": metadata,
        "addressType": "IPv4",
        "ports": [{"name": port["name"], "port": port["port"]} for port in service["spec"]["ports"]],
        "endpoints": [{"addresses": [host], "conditions": {"ready": True}} for host in HOSTS],
    }

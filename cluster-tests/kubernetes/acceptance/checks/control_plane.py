"""What needs an API server but no kubelet. The first line of each case's docstring is its title."""

import json
import re
import time
from pathlib import Path

from launcher import Process, serve

from kube import CHART, CHECKOUT, CONTROL_PLANE, NAMESPACE, Object, Word, apply, attempt, get, kubectl, refused, run

from .cases import wait
from .installation import Context, endpoint, expect, items, secret

HOSTS = "podNetwork.hosts={10.99.0.11,10.99.0.12,10.99.0.13}"
POD_NETWORK = f"podNetwork.enabled=true,podNetwork.cidr=10.244.0.0/16,{HOSTS}"
BAD_VALUES = {
    "replicas=2": "replicas is 2: an even number",
    "replica=3": "replica",
    "image.tag=0.6.0": "needs the image of 0.7.0",
    "backup.continuousVolume.hostPath.path=/share": "backup.continuous is false",
    "backup.schedule=nightly": "schedule",
    "podNetwork.enabled=true,podNetwork.cidr=10.244.0.0/16": "podNetwork.hosts is empty",
    "sso.clientSecretName=ipamd-sso": "needs both sso.issuer and sso.clientId",
    "secondaryNetworks.sticky=true": "needs secondaryNetworks.enabled",
    "aggregatedApi.projects=true": "aggregatedApi.enabled is false",
    "podNetwork.cidr=10.244.0.0/16": "podNetwork.enabled is false",
    f"podNetwork.enabled=true,{HOSTS}": "must be an IPv4 CIDR",
    f"{POD_NETWORK},podNetwork.cidr=10.244.0.1/16": "has host bits set; the network is 10.244.0.0/16",
    f"{POD_NETWORK},podNetwork.cidr=10.244.0.0/25": "has no room",
    f"{POD_NETWORK},podNetwork.cidr=10.99.0.0/16": "contains the host",
    f"{POD_NETWORK},podNetwork.cidr=10.96.0.0/16": "overlaps the addresses of Services",
    f"{POD_NETWORK},podNetwork.hosts={{10.99.0.11,10.99.0.12}}": "has 2 addresses",
    f"{POD_NETWORK},podNetwork.hosts={{node-1}}": "not an IPv4 address",
    f"{POD_NETWORK},podNetwork.cidr6=10.0.0.0/8": "must be an IPv6 CIDR",
    f"{POD_NETWORK},podNetwork.cidr6=fd00:244::/56,podNetwork.mtu=1000": "IPv6 needs at least 1280",
    f"{POD_NETWORK},tls.certManager.enabled=true": "cannot be used with podNetwork",
    f"{POD_NETWORK},nodeCidrs.cluster=east": "nodeCidrs cannot be used with podNetwork",
    "nodeCidrs.recordOnly=true": "nodeCidrs.cluster is empty",
    "nodeCidrs.cluster=east,nodeCidrs.apiServerPort=443": "needs nodeCidrs.apiServerHost",
    "nodeCidrs.cluster=a/b": "cluster",
    "nodeCidrs.cluster=east,nodeCidrs.pools={a,b,c}": "unless nodeCidrs.nodeLabels chooses",
    "nodeCidrs.nodeLabels={rack}": "nodeCidrs.cluster is empty",
    "nodeCidrs.cluster=east,nodeCidrs.nodeLabels={rack:a}": "nodeLabels",
    "secondaryNetworks.nodeLabels=true": "needs secondaryNetworks.enabled",
    "nodeCidrs.cluster=east,external.secretName=s": "external.endpoints is empty",
    "nodeCidrs.cluster=east,external.endpoints={https://ipamd}": "https needs external.secretName",
    "nodeCidrs.cluster=east,external.endpoints={http://ipamd},backup.enabled=true": "backup does not apply",
    "loadBalancers.pools={a}": "loadBalancers.cluster is empty",
    "loadBalancers.cluster=east": "loadBalancers.pools is empty",
    "loadBalancers.cluster=east,loadBalancers.pools={a},nodeCidrs.cluster=east": "use east-lb",
    "loadBalancers.cluster=east,loadBalancers.pools={a},loadBalancers.namespaces.b={x}": "namespaces has the pool b",
    "loadBalancers.cluster=east,loadBalancers.pools={a},loadBalancers.namespaces.a={x,*}": "remove one or the other",
    "loadBalancers.cluster=east,loadBalancers.pools={a},loadBalancers.autoAssign={b}": "autoAssign has the pool b",
}
KEPT = {"argocd.argoproj.io/sync-options": "Prune=false,Delete=false", "kustomize.toolkit.fluxcd.io/prune": "disabled"}
ISSUER = "https://kubernetes.default.svc.cluster.local"
GRACE_SECONDS = 2


class ControlPlane:
    def __init__(self, context: Context) -> None:
        self._context, self._work, self._programs = context, context.work, context.programs
        run("kubectl", "create", "namespace", NAMESPACE)

    def refusing_values(self) -> None:
        """Values that cannot work fail at `helm install`, with the reason"""
        for values, reason in BAD_VALUES.items():
            refused(reason, "helm", "install", "ipamd", CHART, "--namespace", NAMESPACE, f"--set={values}")
        expect(get("secrets,jobs")["items"], [], "objects after refusals")

    def matching_kustomize(self) -> None:
        """The chart and the kustomize manifests describe the same objects"""
        manifests = CHECKOUT / "deploy/kubernetes"
        define_foreign_kinds()
        texts = [run("kubectl", "kustomize", manifests / overlay) for overlay in ("secured", "backup-secured")]
        texts += [(manifests / "monitored/secured.yaml").read_text(), run(manifests / "monitored/rules")]
        expected = _objects("\n---\n".join(texts))
        chart = _objects(render("tls.certManager.enabled=true,tls.days=90,backup.enabled=true,monitoring.enabled=true"))
        for name, content in expected.items():
            expect(chart.get(name), content, f"{name} of the chart")

        network = _objects(render(POD_NETWORK))["ConfigMap/ipamd-network"]["10-podnet.conflist"]
        expect(json.loads(network), json.loads((manifests / "cni/10-podnet.conflist").read_text()), "the conflist")

    def keeping_backups(self) -> None:
        """Neither Argo CD nor Flux deletes a volume claim with backups or archived events"""
        chart = render("backup.enabled=true,backup.continuous=true")
        _expect_kept_claims(chart, ["ipamd-backup", "ipamd-continuous-backup"])
        for overlay in ("backup", "backup-secured", "archive", "archive-secured"):
            manifests = run("kubectl", "kustomize", CHECKOUT / "deploy/kubernetes" / overlay)
            _expect_kept_claims(manifests, [f"ipamd-{overlay.removesuffix('-secured')}"])

    def configuring_single_sign_on(self) -> None:
        """The values of `sso` add an issuer to the others, and mount its secret"""
        values = "sso.issuer=https://login.example,sso.clientId=c,sso.clientSecretName=s,sso.scopes={groups}"
        values += ",sso.authMethod=client_secret_post,sso.proxy=http://proxy.example:3128"
        chart = _objects(render(f"{values},secondaryNetworks.enabled=true,env.IPAMD_JWT_ISSUER=other"))
        pod = chart["StatefulSet/ipamd"]["template"]["spec"]
        issuers = next(it["value"] for it in pod["containers"][0]["env"] if it["name"] == "IPAMD_JWT_ISSUER")
        parts = "secret=/sso-secret/client-secret,auth=client_secret_post,proxy=http://proxy.example:3128,scope=groups"
        expected = [f"https://login.example,client=c,{parts}", "other"]
        expect(issuers.split(";")[1:], expected, "the issuers after the cluster's own")
        volume = next(it["name"] for it in pod["containers"][0]["volumeMounts"] if it["mountPath"] == "/sso-secret")
        expect([it["secret"]["secretName"] for it in pod["volumes"] if it["name"] == volume], ["s"], "the Secret")

    def creating_secrets(self) -> None:
        """The hook creates its Secrets once, with the chart's permissions, and refuses what cannot work"""
        hook = self._ipam_kube("ipamd-secrets", "hook-secrets.yaml", "secrets")
        refused(f"set serviceAccountIssuer={ISSUER}", *hook, "--issuer=https://other.example")
        refused("the address of no Node", *hook, "--hosts=10.99.0.11")
        expect(get("secrets")["items"], [], "Secrets after refusals")
        keys = [("ipamd-ca", "ca.key"), ("ipamd-first-token", "token"), ("ipamd-tls", "tls.crt")]
        run(*hook, "--certificate-names=localhost")
        first = [secret(*key) for key in keys]
        run(*hook, "--certificate-names=localhost")
        expect([secret(*key) for key in keys], first, "the Secrets after a second run")
        run(*hook, "--certificate-names=localhost,ipam.example")
        unchanged = [secret(*key) == old for key, old in zip(keys, first, strict=True)]
        expect(unchanged, [True, True, False], "unchanged after a name was added")

    def releasing_nodes(self) -> None:
        """The controller releases a deleted Node's addresses and blocks, and nothing else"""
        run(*self._ipam_kube("ipamd-secrets", "hook-secrets.yaml", "secrets"), "--certificate-names=localhost")
        tls = self._work / "tls"
        tls.mkdir()
        for name in ("ca.crt", "tls.crt", "tls.key"):
            (tls / name).write_text(secret("ipamd-tls", name))
        (tls / "token").write_text(secret("ipamd-first-token", "token"))
        secured = [f"--tls-cert={tls}", f"--bootstrap-token-file={tls}/token"]
        access = ["--endpoints=https://localhost:7400", f"--token={tls}/token", f"--ca={tls}/ca.crt"]
        setup = self._ipam_kube("ipamd-setup", "hook-setup.yaml", "setup")
        controller = self._ipam_kube("ipamd-controller", "controller.yaml", "controller")
        controller += [*access, f"--grace-seconds={GRACE_SECONDS}"]
        self._ipamd, log = endpoint("127.0.0.1"), self._work / "controller.log"

        place = self._work / "ipamd.log", 1, self._work / "data", "127.0.0.1:7400", {1: "127.0.0.1:7401"}
        with serve(*place, *secured, program=self._programs / "ipamd"):
            run("timeout", "120", *setup, *access, "--cni", "--pool=pods", "--cidr=10.244.0.0/16")
            nodes = ["gone", "gone-2", "not-ready", "busy"]
            apply(*({"apiVersion": "v1", "kind": "Node", "metadata": {"name": node}} for node in nodes))
            for node in [*nodes, "of-another-cluster"]:
                self._claim(node, node)
            by_hand = {"name": "by-hand", "pool": "pods", "owner": "gone/by-hand"}
            expect(self._ipamd.ask("POST", "/v1/tenants/default/claims", by_hand)[0], 201, "a claim")
            everything = self._held()
            with Process(log, *controller):
                wait("the Nodes are recorded", lambda: "busy" in kubectl("get", "cm", "-o", "json"), pause=0.3)

            # Deleted while no controller runs, and then the list of Nodes cannot be read.
            run("kubectl", "delete", "node", "gone", "busy")
            run("kubectl", "delete", "clusterrolebinding", f"ipamd-controller:{NAMESPACE}")
            log.unlink()
            with Process(log, *controller):
                wait("the controller reports it", lambda: "403" in log.read_text())
                time.sleep(2 * GRACE_SECONDS)
                expect(self._held(), everything, "held while the API refuses")
                self._ipam_kube("ipamd-controller", "controller.yaml", "controller")

                def busy_is_spared() -> bool:
                    self._claim("busy", f"busy.{time.monotonic_ns()}")
                    return "busy has claimed" in log.read_text()

                wait("a host that still claims is spared", busy_is_spared, pause=0.2)
                wait("the other one is released", lambda: "Node gone: released" in log.read_text())
                expect(everything - self._held(), {"claim gone", "block of gone"}, "released")

    def electing(self) -> None:
        """One replica of the controller works, and the other takes over when it is killed"""
        command = self._ipam_kube("ipamd-controller", "controller.yaml", "controller")
        command += ["--endpoints=http://127.0.0.1:7400", "--leader-elect"]
        first, second = self._work / "first.log", self._work / "second.log"
        with Process(first, *command) as leader:
            wait("the first one leads", lambda: "this replica is the leader" in first.read_text())
            with Process(second, *command):
                wait("the second one stands by", lambda: "is the leader" in second.read_text())
                expect("this replica" in second.read_text(), False, "two leaders")
                leader.kill()
                wait("the second one leads", lambda: "this replica is the leader" in second.read_text())

    def refusing_another_cni(self) -> None:
        """The hook refuses a range with the routes of another CNI, but not with those of the pod network"""
        hook = self._ipam_kube("ipamd-secrets", "hook-secrets.yaml", "secrets")
        hook += ["--pod-cidr=10.244.0.0/16", "--refuse-other-cni"]
        run("ip", "route", "add", "10.244.0.64/26", "via", "10.99.0.12", "proto", "173")
        run("ip", "route", "add", "10.244.0.130", "dev", "lan")
        run("ip", "route", "add", "10.244.1.0/24", "via", "10.99.0.12")
        refused("a host has a route to 10.244.1.0/24", *hook)
        run("ip", "route", "delete", "10.244.1.0/24")
        run(*hook)

    def copying_labels(self) -> None:
        """Without a pool, the agent keeps its Node's labels in a file, with the chart's permissions"""
        values, file = "secondaryNetworks.enabled=true,secondaryNetworks.nodeLabels=true", self._work / "node.json"
        agent, log = ipam_kube(self._context, values, "ipamd-agent", "agent.yaml", "agent"), self._work / "agent.log"
        boot_id = Path("/proc/sys/kernel/random/boot_id").read_text().strip()

        def label(node: str, rack: str) -> None:
            apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": node, "labels": {"rack": rack}}})

        def has_rack(rack: str) -> bool:
            return json.loads(file.read_text()) == {"bootId": boot_id, "labels": {"rack": rack}}

        label("neighbor", "z")
        file.write_text(json.dumps({"bootId": boot_id, "labels": {"rack": "of a former Node"}}))
        with Process(log, *agent, "--node=own", f"--labels-file={file}"):
            wait("the file is removed", lambda: "Node own does not exist" in log.read_text() and not file.exists())
            for rack in "ab":
                label("own", rack)
                wait(f"the file has rack {rack}", lambda it=rack: has_rack(it))
            file.unlink()
            wait("the file is written again", lambda: has_rack("b"))
        expect(has_rack("b"), True, "that the file outlives the agent")
        kubectl("delete", "--filename=-", stdin=render(values, "--show-only=templates/agent.yaml"))
        kubectl("delete", "node", "own", "neighbor")

    def approving_values(self) -> None:
        """The API server refuses changed values until the hook has approved them"""
        command = ["kubectl", "--namespace", NAMESPACE, "apply", "--filename=-"]
        hook = self._ipam_kube("ipamd-secrets", "hook-secrets.yaml", "secrets")
        run(*command, stdin=render(POD_NETWORK))

        def probe() -> str:
            value = f"ipamd/values={time.monotonic_ns()}"
            return attempt(*command[:3], "annotate", "--overwrite", "configmap/ipamd-agent", value).stderr

        wait("the policy is active", lambda: "has not approved" in probe(), pause=0.3)
        replaced = "podNetwork.hosts={10.99.0.11,10.99.0.12,10.99.0.14}"
        for value, reason in {"podNetwork.dataDir=/other": "cannot be changed", replaced: None}.items():
            text = render(f"{POD_NETWORK},{value}")
            kubectl("delete", "jobs", "--all")
            refused(f"has not approved {value.split('=')[0]}", *command, stdin=text)
            flags = get("job", "ipamd-secrets")["spec"]["template"]["spec"]["containers"][0]["args"][1:]
            if reason:
                # After the first run, the hosts need not be Nodes.
                run(*hook)
                refused(reason, *hook, *flags)
                refused("has not approved", *command, stdin=text)
            else:
                run(*hook, *flags)
                run(*command, stdin=text)

    def _claim(self, node: str, name: str) -> None:
        """As the CNI plugin does."""
        claim = {
            "name": name,
            "owner": f"{node}/podnet/{name}/eth0",
            "labels": {"node": node, "container": name, "interface": "eth0"},
            "nodeBlock": {"parent": "pods", "prefixLength": 26, "owner": node, "keepEmptySeconds": 300},
        }
        expect(self._ipamd.ask("POST", "/v1/tenants/default/claims", claim)[0], 201, "a claim")

    def _held(self) -> set[str]:
        blocks = {f"block of {pool['owner']}" for pool in items(self._ipamd, "pools") if "owner" in pool}
        return blocks | {f"claim {claim['name']}" for claim in items(self._ipamd, "claims")}

    def _ipam_kube(self, account: str, template: str, command: str) -> list[Word]:
        return ipam_kube(self._context, POD_NETWORK, account, template, command)


def ipam_kube(context: Context, values: str, account: str, template: str, command: str) -> list[Word]:
    """Applies a template of the chart, and returns the command line that runs as its service account."""
    kubectl("apply", "--filename=-", stdin=render(values, f"--show-only=templates/{template}"))
    folder = context.work / account
    if not folder.exists():
        folder.mkdir()
        (folder / "token").write_text(kubectl("create", "token", account))
        (folder / "ca.crt").write_text((context.work / "cluster/state/keys/ca.crt").read_text())
        (folder / "namespace").write_text(NAMESPACE)
    api = [f"--api-host={CONTROL_PLANE}", "--api-port=6443", f"--service-account={folder}"]
    return [context.programs / "ipam-kube", command, *api]


def define_foreign_kinds() -> None:
    """Lets the API server accept the objects of cert-manager and the Prometheus operator, which do not run here."""
    apply(*(custom_resource_definition("cert-manager.io", kind) for kind in ("Issuer", "Certificate")))
    apply(*(custom_resource_definition("monitoring.coreos.com", kind) for kind in ("PodMonitor", "PrometheusRule")))
    kubectl("wait", "crd", "--all", "--for=condition=Established")


def render(values: str, *flags: str) -> str:
    return run("helm", "template", "ipamd", CHART, "--namespace", NAMESPACE, f"--set=image.tag=latest,{values}", *flags)


def _objects(text: str) -> dict[str, Object]:
    """The content of each object as the API server would store it, without what the two tools do differently."""
    output = kubectl("create", "--dry-run=server", "--output=json", "--filename=-", stdin=_without_namespace(text))
    objects, decoder = {}, json.JSONDecoder()
    while output := output.lstrip():
        one, end = decoder.raw_decode(output)
        output = output[end:]
        name, content = one["metadata"]["name"], one.get("spec") or one.get("data") or {}
        if "IPAMD_LISTEN" in content:
            name = "ipamd"
        for key in ("clusterIP", "clusterIPs"):
            if "None" not in content.get(key, ""):
                content.pop(key, None)
        if one["kind"] == "StatefulSet":
            # Each has its own way to restart pods when settings change.
            content["template"]["metadata"].pop("annotations", None)
            content["template"]["spec"]["containers"][0]["envFrom"][0]["configMapRef"]["name"] = "ipamd"
        for rule in (rule for group in content.get("groups", []) for rule in group["rules"]):
            # The chart limits each rule to its release.
            rule["expr"] = re.sub(r"(?s)^\((.*)\) and on \(namespace\) \(label_replace.*", r"\1", rule["expr"]).strip()
        objects[f"{one['kind']}/{name}"] = content
    return objects


def _expect_kept_claims(text: str, names: list[str]) -> None:
    parts = [part for part in text.split("\n---\n") if "\nkind: PersistentVolumeClaim\n" in part]
    # `--local` only converts the YAML.
    convert = ("label", "--local", "--filename=-", "--output=jsonpath={.metadata}", "checked=yes")
    claims = [json.loads(kubectl(*convert, stdin=part)) for part in parts]
    expect(sorted(claim["name"] for claim in claims), names, "the volume claims")
    for claim in claims:
        for key, value in KEPT.items():
            expect(claim.get("annotations", {}).get(key), value, f"{key} of {claim['name']}")


def _without_namespace(text: str) -> str:
    return "\n---\n".join(part for part in text.split("\n---\n") if "\nkind: Namespace\n" not in part)


def custom_resource_definition(group: str, kind: str, version: str = "v1") -> Object:
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": version, "served": True, "storage": True, "schema": schema}],
        },
    }

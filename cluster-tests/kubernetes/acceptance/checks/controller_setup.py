"""What the cases of the controllers run on: three ipamd processes, and API servers that each have a controller."""

import re
import secrets
import ssl
import time
import urllib.request
from collections.abc import Iterable
from pathlib import Path

from launcher import Process, serve

from kube import CONTROL_PLANE, NAMESPACE, Object, Word, attempt, run

from .cases import wait
from .control_plane import render
from .installation import Context, expect, items
from .requests import Endpoint

IDS = (1, 2, 3)
URLS = [f"https://{CONTROL_PLANE}:74{number}0" for number in IDS]


def start_process(context: Context, log: str, *command: Word) -> Process:
    """It appends to its log, and ends with the suite at the latest."""
    process = Process(context.work / f"{log}.log", *command)
    context.cleanup.callback(process.kill)
    return process


class Ipamd:
    """A secured cluster outside Kubernetes."""

    def __init__(self, context: Context) -> None:
        self._context, self._folder = context, context.work / "ipamd"
        self._folder.mkdir()
        self._program, self._processes = context.programs / "ipamd", {}
        run(self._program, "cert", "ca", self._folder)
        run(self._program, "cert", "node", self._folder, "node", f"--host={CONTROL_PLANE}")
        self.ca, self._token = self._folder / "ca.crt", self._folder / "first-token"
        self._token.write_text(secrets.token_hex(32))
        tls = ssl.create_default_context(cafile=self.ca)
        self._endpoints = [Endpoint(url, self._token.read_text(), tls) for url in URLS]
        self.settings = {
            "IPAMCTL_ENDPOINTS": ",".join(URLS),
            "IPAMCTL_CA_FILE": str(self.ca),
            "IPAMCTL_TOKEN_FILE": str(self._token),
            "IPAMCTL_TENANT": "default",
        }
        self.replace()

    def start(self, ids: Iterable[int] = IDS) -> None:
        peers = {number: f"127.0.0.1:74{number}1" for number in IDS}
        flags = [f"--tls-cert={self._folder}/node", f"--bootstrap-token-file={self._token}"]
        for number in ids:
            log, data = self._context.work / f"ipamd-{number}.log", self._data / str(number)
            node = serve(log, number, data, f"{CONTROL_PLANE}:74{number}0", peers, *flags, program=self._program)
            self._context.cleanup.callback(node.kill)
            self._processes[number] = node
        for endpoint in self._endpoints:
            wait("ipamd serves", lambda it=endpoint: it.ask("GET", "/v1/tenants?consistency=linearizable")[0] == 200)

    def stop(self) -> None:
        for process in self._processes.values():
            process.kill()

    def replace(self, *restore: Word) -> None:
        """Starts a new cluster at the same endpoints: an empty one, or one from `ipamd restore` with these flags."""
        self.stop()
        self._data = self._folder / f"data-{time.monotonic_ns()}"
        if restore:
            run(self._program, "restore", f"--data-dir={self._data}/1", *restore)
        self.start()

    def kill_leader(self) -> None:
        """It starts again after the election."""
        leader = wait("there is a leader", lambda: self._endpoints[0].ask("GET", "/v1/cluster")[1].get("leader"))
        self._processes[leader].kill()
        time.sleep(1)
        self.start([leader])

    def ctl(self, command: str) -> str:
        return run(*self.command(command))

    def command(self, arguments: str) -> list[Word]:
        settings = [f"{name}={value}" for name, value in self.settings.items()]
        return ["env", *settings, self._context.programs / "ipamctl", *arguments.split()]

    def back_up(self) -> list[str]:
        """Returns the flags that restore the backup."""
        file = self._context.work / f"backup-{time.monotonic_ns()}"
        self.ctl(f"cluster backup {file}")
        return [f"--from={file}", "--keep-tokens"]

    def status(self) -> str:
        return self.ctl("cluster recover --status")

    def wait_for_status(self, *texts: str) -> None:
        wait(f"the status of the recovery has {texts}", lambda: all(text in self.status() for text in texts), 60, 0.2)

    def create_pool(self, name: str, cluster: str, cidr: str, flags: str = "--default-length=24 --grace=1h") -> None:
        parent = "pods-6" if ":" in cidr else "pods"
        self.ctl(f"pool create {name} --parent={parent} --cidr={cidr} --owner={cluster} --manager=NodeCIDRs {flags}")

    def items(self, resource: str) -> list[Object]:
        (found,) = wait(f"ipamd lists the {resource}", lambda: [items(self._endpoints[0], resource)])
        return found

    def held(self, cluster: str) -> dict[str, list[str]]:
        """The sorted blocks of each Node of a cluster."""
        found: dict[str, list[str]] = {}
        for claim in sorted(self.items("claims"), key=lambda it: it["status"]["allocatedCIDR"]):
            owner = claim.get("owner", "").split("/")
            if owner[0] == cluster and len(owner) == 3:
                found.setdefault(owner[1], []).append(claim["status"]["allocatedCIDR"])
        return found


class ControlledCluster:
    """The local cluster's API server at port 6443, or a further one with its own objects in the same etcd."""

    subcommand: str
    # They make the chart create the controller's service account.
    values: str
    metric_prefix: str

    def __init__(self, context: Context, name: str, port: int = 6443) -> None:
        self._context, self.name, self.port = context, name, port
        self.folder, keys = context.work / f"kubernetes-{port}", context.work / "cluster/state/keys"
        self._tls = ssl.create_default_context(cafile=keys / "ca.crt")
        self._tls.load_cert_chain(keys / "admin.crt", keys / "admin.key")
        self.api = Endpoint(f"https://{CONTROL_PLANE}:{port}", None, self._tls)
        self._controllers: list[Process] = []
        if port != 6443:
            self._start_api_server(keys)
        self.folder.mkdir()
        (self.folder / "ca.crt").write_text((keys / "ca.crt").read_text())
        (self.folder / "namespace").write_text(NAMESPACE)

    def _start_api_server(self, keys: Path) -> None:
        flags = ["--etcd-servers=http://127.0.0.1:2379", f"--etcd-prefix=/{self.name}", "--authorization-mode=RBAC"]
        flags += [f"--advertise-address={CONTROL_PLANE}", f"--bind-address={CONTROL_PLANE}", f"--secure-port={self.port}"]
        flags += [f"--tls-cert-file={keys}/apiserver.crt", f"--tls-private-key-file={keys}/apiserver.key"]
        flags += [f"--service-account-{kind}-file={keys}/accounts.key" for kind in ("key", "signing-key")]
        flags += [f"--service-account-issuer=https://{self.name}", f"--client-ca-file={keys}/ca.crt"]
        flags += ["--service-cluster-ip-range=10.97.0.0/16,fd00:97::/112"]
        start_process(self._context, f"api-{self.name}", "kube-apiserver", *flags)
        wait("the API server is ready", lambda: attempt(*self._kubectl("get", "--raw=/readyz")).returncode == 0, pause=1)

    def _kubectl(self, *arguments: str) -> list[str]:
        return ["kubectl", f"--server={self.api.url}", f"--namespace={NAMESPACE}", *arguments]

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        return run(*self._kubectl(*arguments), stdin=stdin)

    def install(self, ipamd: Ipamd) -> None:
        """Creates the chart's service account, and the token of the guide."""
        self.kubectl("create", "namespace", NAMESPACE)
        values = f"{self.values},external.endpoints={{http://ipamd}}"
        self.kubectl("apply", "--filename=-", stdin=render(values))
        (self.folder / "token").write_text(self.kubectl("create", "token", f"ipamd-{self.subcommand}", "--duration=2h"))
        self.issue_token(ipamd, self.name)

    def issue_token(self, ipamd: Ipamd, cluster: str) -> None:
        self._ca, roles = ipamd.ca, f"--role node@default --node {cluster} --role viewer@default"
        (self.folder / "ipamd-token").write_text(ipamd.ctl(f"token create {cluster}-{time.monotonic_ns()} {roles}"))

    def flags(self) -> list[str]:
        """Those with which `ipam-kube` reaches this API server and ipamd."""
        flags = [f"--api-host={CONTROL_PLANE}", f"--api-port={self.port}", f"--service-account={self.folder}"]
        return [*flags, f"--endpoints={','.join(URLS)}", f"--token={self.folder}/ipamd-token", f"--ca={self._ca}"]

    def start_controller(self, *flags: str, cluster: str = "") -> Process:
        """The first one serves metrics."""
        command = [self._context.programs / "ipam-kube", self.subcommand, f"--cluster={cluster or self.name}", *self.flags()]
        if not self._controllers:
            command += ["--metrics-address=127.0.0.1", f"--metrics-port={self.port + 1000}"]
        self._controllers.append(start_process(self._context, self.name, *command, *flags))
        return self._controllers[-1]

    def kill_controllers(self) -> None:
        while self._controllers:
            self._controllers.pop().kill()

    def restart_controller(self, *flags: str, cluster: str = "") -> None:
        self.kill_controllers()
        self.start_controller(*flags, cluster=cluster)

    def log(self) -> str:
        file = self._context.work / f"{self.name}.log"
        return file.read_text() if file.exists() else ""

    def metrics(self) -> set[str]:
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port + 1000}/metrics", timeout=5) as answer:
            return set(answer.read().decode().splitlines())

    def wait_for_metrics(self, **expected: int) -> None:
        wanted = {f'{self.metric_prefix}_{name}{{cluster="{self.name}"}} {value}' for name, value in expected.items()}
        wait(f"the metrics {wanted}", lambda: wanted <= self.metrics(), 60, 0.2)

    def wait_for_event(self, name: str, reason: str, text: str) -> None:
        def found() -> bool:
            events = self.ask("GET", f"/api/v1/events?fieldSelector=involvedObject.name={name},reason={reason}")["items"]
            return any(text in event["message"] for event in events)

        wait(f"the event {reason} on {name} with {text!r}", found, 60, 0.2)

    def ask(self, method: str, path: str, body: Object | None = None) -> Object:
        status, answer = self.api.ask(method, path, body, seconds=60)
        expect(status < 300, True, f"the success of {method} {path} with {answer}")
        return answer

    def request_count(self, resources: str, verbs: str) -> int:
        """By the API server's own count."""
        pattern = rf'^apiserver_request_total{{.*,resource="(?:{resources})".*verb="(?:{verbs})".*}} (\d+)$'
        return sum(map(int, re.findall(pattern, self.kubectl("get", "--raw=/metrics"), re.MULTILINE)))


def peak_memory(pid: int) -> str:
    (kibibytes,) = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    return f"at most {int(kibibytes) // 1024} MiB resident"

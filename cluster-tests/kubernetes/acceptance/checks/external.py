"""The kustomize manifests of the CNI plugin, with ipamd outside the cluster."""

import os
import secrets

from launcher import serve

import images
from kube import CONTROL_PLANE, NAMESPACE, apply, kubectl, on, run

from .cases import wait
from .installation import PATIENCE, Context, expect, pod, seen_from, start_pods
from .pod_record import addresses_in_use, check_ring


class External:
    def __init__(self, context: Context) -> None:
        self._context = context

    def installing(self) -> None:
        """The shipped CNI manifests connect pods across Kubernetes nodes"""
        reader = self._context.reader
        images.load_ipamd(self._context.programs, "ipamd:latest")
        run("kubectl", "create", "namespace", NAMESPACE)
        reader.run(f"ipamd cert ca authority; ipamd cert node authority node --host {CONTROL_PLANE}")
        (reader.folder / "first-token").write_text(secrets.token_hex(32))
        (reader.folder / "account").write_text(run("kubectl", "create", "token", "default"))
        issuer = "https://kubernetes.default.svc.cluster.local,audience=ipamd,token=account"
        issuer += f",keys=https://{CONTROL_PLANE}:6443/openid/v1/jwks,ca={self._context.work}/cluster/state/keys/ca.crt"
        flags = ["--tls-cert=authority/node", "--bootstrap-token-file=first-token", f"--jwt-issuer={issuer}"]
        url = f"https://{CONTROL_PLANE}:7400"
        # The cluster restores the environment when it ends.
        os.environ.update(IPAMCTL_ENDPOINTS=url, IPAMCTL_CA_FILE="authority/ca.crt", IPAMCTL_TOKEN_FILE="first-token")
        self._flags, self._url = flags, url
        self._install()
        addresses = start_pods({"web-1": "node-1", "web-2": "node-2"})
        expect(seen_from("web-1", addresses["web-2"]), addresses["web-1"], "the source address")
        record = ["kubectl", "--namespace=kube-system", "get", "configmaps", "--output=json"]
        wait("the controller knows the Nodes", lambda: "node-3" in run(*record), pause=1)

    def reinstalling(self) -> None:
        """With an empty ipamd and the same commands, a new pod waits for a silent host, and gets a free address"""
        reader = self._context.reader
        self._ipamd.kill()
        reader.run("rm -r data")
        on("node-1", "kill -STOP $(busybox pidof ipam-cni)")
        apply(pod("web-3", "node-3"))
        self._install()
        status = "ipamctl cluster recover --status"
        wait("two hosts report", lambda: reader.run(status).count(" 0 conflicts") == 2, PATIENCE, 1)
        wait("the third is named", lambda: "host node-1: has not reported" in reader.run(status), PATIENCE, 1)
        wait("the pod waits", lambda: "is closed" in kubectl("describe", "pod", "web-3"), PATIENCE, 1)
        on("node-1", "kill -CONT $(busybox pidof ipam-cni)")
        start_pods({"web-3": "node-3"})
        expect(len(set(addresses_in_use())), 3, "distinct addresses")
        check_ring("web-1", "web-2", "web-3")

    def _install(self) -> None:
        context, reader = self._context, self._context.reader
        place = context.work / "ipamd.log", 1, "data", f"{CONTROL_PLANE}:7400", {1: "127.0.0.1:7401"}
        self._ipamd = serve(*place, *self._flags, program=context.programs / "ipamd", cwd=reader.folder)
        context.cleanup.callback(self._ipamd.kill)
        wait("ipamd serves", lambda: "ready" in reader.run("ipamctl tenant list && echo ready; true"), pause=1)
        editor = f'edit() {{ sed -i "s#ENDPOINTS=.*#ENDPOINTS={self._url}#" "$@"; }}; EDITOR=edit'
        reader.follow("docs/guides/cni.md", "Kubernetes", 1, editor)

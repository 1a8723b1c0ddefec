"""The cluster that KUBECONFIG names: the overlay `try` in a namespace of its own, by kubectl."""

import itertools
import json
import os
import secrets
import subprocess

from checks.cases import BEFORE, TESTED
from checks.requests import Endpoint, NotPossible

HTTP_PORT = 7400


class Elsewhere:
    """Runs while its `with` block does; the namespace is removed at its end."""

    def __init__(self, work, overlay, image, before, is_local):
        self._work, self._overlay = work, overlay
        self._images = {TESTED: image, BEFORE: before}
        self._image = image
        self._is_local = is_local
        self._set, self._service, self._claims, self.replicas = "ipamd", "ipamd", ["data"], 3
        self._namespace = f"ipamd-acceptance-{secrets.token_hex(4)}"
        self._proxy = None
        self._turns = itertools.count()

    def __enter__(self):
        command = ["kubectl", "proxy", "--port=0"]
        self._proxy = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self._url = "http://" + self._proxy.stdout.readline().split()[-1]  # Starting to serve on ADDRESS
        self._url += f"/api/v1/namespaces/{self._namespace}"
        return self

    def __exit__(self, *_):
        self._kubectl("delete", "namespace", self._namespace, "--ignore-not-found", f"--wait={not self._is_local}")
        self._proxy.terminate()
        self._proxy.wait()

    def __str__(self):
        return f"namespace {self._namespace} by kubectl"

    def use_release(self, release):
        """Which image pods have that are created from now on."""
        self._image = self._images[release]
        if not self._image:
            raise NotPossible("--image and --before have to name the images of both releases")

    def start(self):
        kustomization = {
            "namespace": self._namespace,
            "resources": [os.path.relpath(self._overlay.resolve(), self._work.resolve())],
        }
        if self._image:
            name, _, tag = self._image.rpartition(":")
            kustomization["images"] = [{"name": "ipamd", "newName": name, "newTag": tag}]
        (self._work / "kustomization.yaml").write_text(json.dumps(kustomization))
        self._kubectl("apply", "-k", str(self._work))

    def stop(self, grace_seconds=None):
        if self._kubectl("get", "statefulset", "--output=name"):
            self._kubectl("scale", "statefulset", self._set, "--replicas=0")
            if grace_seconds == 0:
                self._kubectl("delete", "pod", "--all", "--grace-period=1")
            self._kubectl("wait", "pod", "--all", "--for=delete", "--timeout=180s")

    def replace(self, ordinals):
        self._kubectl("delete", "pod", *map(self._pod, ordinals))

    def roll(self, wait_until_ready, away_seconds=0):
        """Pods that have another image than they should get it; else they only restart."""
        path = "--output=jsonpath={.spec.template.spec.containers[0].image}"
        if self._image and self._kubectl("get", "statefulset", self._set, path) != self._image:
            self._kubectl("set", "image", f"statefulset/{self._set}", f"*={self._image}")
        else:
            self._kubectl("rollout", "restart", f"statefulset/{self._set}")
        self._kubectl("rollout", "status", f"statefulset/{self._set}", "--timeout=600s")

    def lose_volume(self, ordinal):
        claims = [f"{claim}-{self._pod(ordinal)}" for claim in self._claims]
        self._kubectl("delete", "pvc", "--wait=false", "--ignore-not-found", *claims)
        self._kubectl("delete", "pod", "--ignore-not-found", self._pod(ordinal))

    def is_ready(self, ordinal):
        conditions = self._status(ordinal).get("conditions", [])
        return any(one["type"] == "Ready" and one["status"] == "True" for one in conditions)

    def life(self, ordinal):
        return [one.get("containerID") for one in self._status(ordinal).get("containerStatuses", [])]

    def kill(self, ordinal):
        """The closest to a killed process that needs no access to the machine."""
        self._kubectl("delete", "pod", self._pod(ordinal), "--force", "--grace-period=0")

    def freeze(self, ordinal, signal="STOP"):
        if not self._is_local:
            raise NotPossible("a process is stopped by a signal on its machine, which kubectl does not reach")
        node = self._kubectl("get", "pod", self._pod(ordinal), "--output=jsonpath={.spec.nodeName}")
        container = self.life(ordinal)[0].removeprefix("containerd://")
        subprocess.run(["cluster", "on", node, "ctr", "-n", "k8s.io", "task", "kill", "-s", signal, container], check=True)

    def log(self, ordinal):
        command = ["kubectl", "--namespace", self._namespace, "logs", self._pod(ordinal)]
        return subprocess.run(command, capture_output=True, text=True).stdout  # none while it starts

    def ipamctl(self, ordinal, *arguments):
        command = ["kubectl", "--namespace", self._namespace, "exec", self._pod(ordinal), "--", "ipamctl", *arguments]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        return done.returncode, done.stdout

    def endpoint(self, ordinal):
        return Endpoint(f"{self._url}/pods/{self._pod(ordinal)}:{HTTP_PORT}/proxy")

    def service(self, avoided=None):
        if avoided is not None:
            # In turn: a restarted pod answers only once DNS has its address, and a random choice could hit it many times.
            others = [ordinal for ordinal in range(self.replicas) if ordinal != avoided]
            return self.endpoint(others[next(self._turns) % len(others)])
        return Endpoint(f"{self._url}/services/{self._service}:{HTTP_PORT}/proxy")

    def _pod(self, ordinal):
        return f"{self._set}-{ordinal}"

    def _status(self, ordinal):
        found = self._kubectl("get", "pod", self._pod(ordinal), "--ignore-not-found", "--output=json")
        return json.loads(found)["status"] if found else {}

    def _kubectl(self, *arguments):
        command = ["kubectl", "--namespace", self._namespace, *arguments]
        done = subprocess.run(command, capture_output=True, text=True)
        if done.returncode != 0:
            raise RuntimeError(f"{' '.join(command)}: {done.stderr}")
        return done.stdout

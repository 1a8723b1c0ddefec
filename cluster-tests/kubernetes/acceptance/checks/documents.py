"""The commands of the documents for the kustomize manifests, in the order in which an operator needs them.

Each function's first line of documentation is its title. .ci/commands finds here which blocks are run.
"""

import images

from .control_plane import define_foreign_kinds
from .installation import nightly_backup
from .reapplying import restore_while_reapplied
from .requests import Failed

SETTINGS = "resources: [deploy/kubernetes/try]\n"
# The local volumes cannot grow.
NO_EXPANSION = 'kubectl() { [[ $* == *"patch pvc"* ]] || command kubectl "$@"; }'


class Documents:
    def __init__(self, context):
        self._reader, self._programs = context.reader, context.programs
        self._follow = context.reader.follow

    def _ipamctl(self, words):
        return self._reader.run(f"kubectl -n ipam exec ipamd-0 -- ipamctl {words}")

    def _expect_claims(self, expected):
        claims = self._ipamctl("claim list --tenant acme -o name").split()
        if claims != expected:
            raise Failed(f"the claims are {claims}")

    def open(self):
        """A cluster for a look"""
        images.load_ipamd(self._programs, "ipamd:latest")
        self._follow("docs/guides/kustomize.md", "Kubernetes", 1)
        self._ipamctl("tenant create acme")
        self._ipamctl("pool create hosts --tenant acme --cidr 10.1.0.0/16")
        self._ipamctl("claim create early --tenant acme --pool hosts")

    def restoring(self):
        """A nightly backup, and what it knows in new volumes"""
        self._follow("docs/guides/backup-kubernetes.md", "Nightly backups", 2)
        nightly_backup("open")
        self._ipamctl("claim create late --tenant acme --pool hosts")
        self._follow("docs/guides/backup-kubernetes.md", "Restore", 2)
        self._expect_claims(["early"])

    def reapplying(self):
        """A restore deletes no volume while the set is reapplied, and afterwards saves what only the volumes have"""
        restore_while_reapplied(self._reader)
        self._expect_claims(["early"])

    def machines(self):
        """A new set around running pods, and a machine that is gone"""
        (self._reader.folder / "kustomization.yaml").write_text(SETTINGS)
        self._follow("docs/guides/kustomize.md", "Larger volumes", 1, NO_EXPANSION)
        self._follow("docs/guides/kustomize.md", "A failed host", 1, 'kubectl() { command kubectl "${@/NODE/node-3}"; }')
        self._reader.run("kubectl taint nodes node-3 node.kubernetes.io/out-of-service-")
        self._reader.run("sleep 5; kubectl -n ipam rollout status statefulset/ipamd --timeout 5m")
        self._expect_claims(["early"])

    def securing(self):
        """The open cluster gets certificates and access control, metrics, and a nightly backup with a token"""
        define_foreign_kinds()
        # No cert-manager runs here, and an open cluster takes these manifests only by way of `securing`.
        dry = 'kubectl() { case $* in *"apply -k"*) command kubectl "$@" --dry-run=server ;; *exec*) ;; *) command kubectl "$@" ;; esac; }'
        self._follow("docs/guides/kustomize.md", "Kubernetes", 2, dry)
        self._follow("docs/guides/kustomize.md", "Kubernetes", 3, dry)
        self._follow("docs/guides/kustomize.md", "Securing an open cluster", 1)
        self._expect_claims(["early"])
        self._follow("docs/guides/kustomize.md", "Kubernetes", 4)
        self._follow("docs/guides/backup-kubernetes.md", "Nightly backups", 3)
        nightly_backup("secured")

"""Container images for the local cluster, made without Docker or a registry."""

import hashlib
import json
import re
import shutil
import tarfile
import tempfile
from pathlib import Path

from kube import CHECKOUT, attempt, run

BINARIES = ("ipamd", "ipamctl", "ipam-cni", "ipam-kube")


def load_ipamd(programs: Path, *names: str) -> None:
    """Loads an image with the user and the environment of deploy/Dockerfile."""
    last_stage = (CHECKOUT / "deploy/Dockerfile").read_text().split("FROM scratch")[1]
    config = {
        "Entrypoint": ["/usr/bin/ipamd"],
        "User": re.findall(r"^USER (.*)", last_stage, re.MULTILINE)[0],
        "Env": re.findall(r"IPAMD_\w+=\S+", last_stage),
    }
    # Older releases lack some.
    load([programs / name for name in BINARIES if (programs / name).exists()], config, *names)


def load(binaries: list[Path], config: dict[str, object], *names: str) -> None:
    """Loads an image with these binaries in /usr/bin, and their libraries, on every machine."""
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        libraries = set(re.findall(r"(/\S+) \(0x", attempt("ldd", *binaries).stdout))
        with tarfile.open(folder / "layer.tar", "w", dereference=True) as layer:
            for binary in binaries:
                copy = shutil.copy(binary, folder)
                # Only to save time.
                attempt("strip", copy)
                layer.add(copy, f"usr/bin/{binary.name}")
            for library in sorted(libraries):
                layer.add(library)
        digest = hashlib.sha256((folder / "layer.tar").read_bytes()).hexdigest()
        documents = {
            "config.json": {
                "architecture": run("dpkg", "--print-architecture").strip(),
                "os": "linux",
                "config": config,
                "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
            },
            "manifest.json": [{"Config": "config.json", "RepoTags": names, "Layers": ["layer.tar"]}],
        }
        for name, document in documents.items():
            (folder / name).write_text(json.dumps(document))
        run("tar", "-C", folder, "-cf", folder / "image.tar", "layer.tar", *documents)
        run("cluster", "load", folder / "image.tar")

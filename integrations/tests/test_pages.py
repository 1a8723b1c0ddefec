"""Runs the commands of the two manuals, from the installation on."""

import os
import re
import shutil
import subprocess

import pytest
from conftest import ROOT


@pytest.mark.parametrize("page", ["docs/guides/terraform.md", "docs/guides/ansible.md"])
@pytest.mark.smoke
def test_the_commands_of_a_page_print_what_it_shows(page, tenant, release, tmp_path):
    (tmp_path / "release").symlink_to(release)
    (tmp_path / "integrations").symlink_to(ROOT / "integrations")
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/tofu").symlink_to(shutil.which(os.environ.get("TERRAFORM", "tofu")))
    # The page's tenant has pools already.
    (example,) = re.findall(r"IPAMCTL_TENANT=(\S+)", (ROOT / page).read_text())
    (tmp_path / "token").write_text(tenant.cluster.token(f"{tenant.name}-reader", "operator", example))
    environment = tenant.environment | {"PATH": f"{tmp_path}/bin:{os.environ['PATH']}", "IPAMCTL_TENANT": example}
    subprocess.run([ROOT / ".ci/commands", "--recipe", page], cwd=tmp_path, env=environment, check=True)


@pytest.mark.smoke
def test_ansible_galaxy_installs_the_archive_of_a_release(tenant, release, tmp_path):
    (archive,) = release.glob("ipamd-ipam-*.tar.gz")
    command = ["ansible-galaxy", "collection", "install", archive, "--collections-path", tmp_path]
    done = subprocess.run(command, env=tenant.environment, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert (tmp_path / "ansible_collections/ipamd/ipam/plugins/modules/claim.py").is_file()

"""Runs the commands of the two manuals, from the installation of the archives on."""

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
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/tofu").symlink_to(shutil.which(os.environ.get("TERRAFORM", "tofu")))
    # The README's tenant has pools already.
    (example,) = re.findall(r"IPAMCTL_TENANT=(\S+)", (ROOT / "README.md").read_text())
    (tmp_path / "token").write_text(tenant.cluster.token(f"{tenant.name}-reader", "operator", example))
    environment = tenant.environment | {"PATH": f"{tmp_path}/bin:{os.environ['PATH']}", "IPAMCTL_TENANT": example}
    subprocess.run([ROOT / ".ci/commands", "--recipe", page], cwd=tmp_path, env=environment, check=True)

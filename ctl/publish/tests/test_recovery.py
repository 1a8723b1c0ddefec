"""Published files as the evidence of a recovery."""

import json
import subprocess
from pathlib import Path

import pytest
from harness import EXAMPLES, Cluster, Tenant

CONFIGURATION = f"""
[[dns]]
tenant = "acme"
check = []
zones = [{{ name = "example.org", static_file = "{EXAMPLES}/example.org.static", file = "zone" }}]
[[kea]]
tenant = "acme"
check = []
file = "kea"
[[dnsmasq]]
tenant = "acme"
check = []
file = "dnsmasq"
options_file = "options"
"""


@pytest.mark.parametrize("server", ["kea", "dnsmasq options"])
def test_a_recovery_from_the_published_files_publishes_the_same_files(tmp_path: Path, server: str) -> None:
    cluster = Cluster(tmp_path, size=1, port=7600)
    cluster.start()
    tenant = Tenant(cluster, "acme", tmp_path)
    try:
        tenant.config.write_text(CONFIGURATION)
        tenant.ctl("pool", "edit", "lan", "--dhcp-range=10.20.0.100-10.20.0.109")
        tenant.claim("web", "10.20.0.10", "web.example.org", "02:00:00:00:00:10", owner="shop")
        tenant.claim("db", "10.20.0.12", labels={"env": "prod", "dns-name": "old.example.org"})
        tenant.ctl("cluster", "backup", tmp_path / "backup")
        widen = ("pool", "edit", "lan", "--dhcp-range=10.20.0.100-10.20.0.199")
        tenant.ctl(*widen)
        tenant.ctl("claim", "edit", "db", "--dns-name=db.example.org")
        tenant.claim("late", "10.20.0.11", "late.example.org", "02:00:00:00:00:11")
        tenant.claim("no-mac", "10.20.0.100", "camera.example.org", inDhcpRange=True)
        tenant.claim("no-name", "10.20.0.110", mac="02:00:00:00:00:12", inDhcpRange=True)
        tenant.claim("neither", "10.20.0.199", inDhcpRange=True)
        tenant.publish()
        cluster.restore(tmp_path / "backup")
        (tmp_path / "hosts.csv").write_text("name,cidr,dns name\ndb,10.20.0.12,db.example.org\n")
        recover = [*tenant.command, "cluster", "recover", *server.split(), "zone", "hosts.csv"]
        stopped = subprocess.run(recover, cwd=tmp_path, capture_output=True, text=True)
        assert (stopped.returncode, "lacks the DHCP ranges 10.20.0.100-10.20.0.199 of" in stopped.stderr) == (1, True)
        tenant.ctl(*widen)
        printed = subprocess.run(recover, cwd=tmp_path, capture_output=True, text=True, check=True).stderr
        assert printed.count("warning") == printed.count("claim edit db --dns-name db.example.org") == 1
        assert "wrote" not in tenant.publish()
        claims = {it["name"]: it for it in json.loads(tenant.ctl("claim", "list", "-o", "json"))["items"]}
        assert (len(claims), claims["web"]["owner"], claims["db"]["labels"]["env"]) == (6, "shop", "prod")
    finally:
        cluster.kill()

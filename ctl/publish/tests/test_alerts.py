"""The shipped rules fire in a real Prometheus, which reads a follower's metrics through the node exporter."""

import json
import re
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from urllib.error import URLError

import pytest
from harness import EXAMPLES, Tenant, until
from lab import APEX
from launcher import Process

EXPORTER, PROMETHEUS = "127.0.0.1:7900", "127.0.0.1:7901"


@pytest.fixture
def firing(tmp_path: Path) -> Iterator[Callable[[], list[str] | None]]:
    """Returns a function that lists the alerts. The rules have only their waits shortened."""
    rules = (EXAMPLES.parent / "prometheus/alerts.yaml").read_text()
    rules = re.sub(r"for: \w+", "for: 1s", rules).replace("timestamp_seconds > 300", "timestamp_seconds > 9")
    (tmp_path / "alerts.yaml").write_text(rules)
    settings = {"global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": ["alerts.yaml"]}
    settings["scrape_configs"] = [{"job_name": "node", "static_configs": [{"targets": [EXPORTER]}]}]
    (tmp_path / "prometheus.yaml").write_text(json.dumps(settings))
    collectors = ("--collector.disable-defaults", "--collector.textfile", f"--collector.textfile.directory={tmp_path}")
    files = (f"--config.file={tmp_path}/prometheus.yaml", f"--storage.tsdb.path={tmp_path}/data")
    processes = [
        Process(tmp_path / "exporter.log", "prometheus-node-exporter", *collectors, f"--web.listen-address={EXPORTER}"),
        Process(tmp_path / "prometheus.log", "prometheus", *files, f"--web.listen-address={PROMETHEUS}"),
    ]

    def alerts() -> list[str] | None:
        try:
            with urllib.request.urlopen(f"http://{PROMETHEUS}/api/v1/alerts", timeout=10) as answer:
                names = [it["labels"]["alertname"] for it in json.load(answer)["data"]["alerts"] if it["state"] == "firing"]
                # Until the follower has written its metrics, Prometheus has no series of ipamd at all.
                return sorted(name for name in names if name != "IPAMTargetsMissing")
        except URLError:
            return None

    yield alerts
    for process in processes:
        process.kill()
        print(process.printed()[-2000:])


def configure(tenant: Tenant, metrics_file: str) -> None:
    (tenant.home / "static").write_text(f"{APEX}@ MX 10 post\n")
    zones = 'zones = [{ name = "example.org", static_file = "static", file = "zone" }]'
    output = f'[[dns]]\ntenant = "{tenant.name}"\npools = "site=fra"\ncheck = []\n{zones}\n'
    tenant.config.write_text(f'metrics_file = "{metrics_file}"\n{output}')


def test_a_released_mx_target_a_held_subnet_and_a_stopped_follower_fire_alerts(tenant: Tenant, firing: Callable) -> None:
    tenant.pool("annex", "10.21.0.0/24")
    tenant.claim("post", "10.20.0.25", "post.example.org")
    tenant.claim("far", "10.21.0.9", "far.example.org", pool="annex")
    configure(tenant, "ipamd-publish.prom")
    follower = tenant.follow()
    follower.wait_for("wrote")
    tenant.ctl("claim", "release", "post", "--yes")
    tenant.ctl("pool", "edit", "annex", "--label=site=ams")
    until(firing, ["IPAMPublishSubnetHeld", "IPAMPublishWarnings"])

    tenant.ctl("pool", "edit", "annex", "--label=site=fra")
    until(firing, ["IPAMPublishWarnings"])
    tenant.publish("--accept=MX")
    until(firing, [])

    follower.kill()
    until(firing, ["IPAMPublishStale"])


def test_a_follower_that_cannot_write_its_metrics_does_not_start(tenant: Tenant) -> None:
    configure(tenant, "missing/ipamd-publish.prom")
    assert "metrics_file: cannot write" in tenant.publish("--follow", code=1)
    assert not (tenant.home / "zone").exists()

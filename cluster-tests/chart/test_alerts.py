"""Evaluates the rules of rendered releases with promtool, on the series that the Prometheus operator would scrape."""

import copy
import json
import re
import subprocess
from pathlib import Path

import pytest
from chart import CONTROLLERS, DEPLOY, POD_NETWORK, Object, name_of, parse, render

MONITORED = "monitoring.enabled=true"
EXTERNAL = f"{MONITORED},{CONTROLLERS},external.endpoints={{http://ipamd.example}}"
# With one sample a minute.
ALWAYS, UNTIL_MINUTE_5 = "1x60", "1x4 stale"


def series(name: str, values: str, **labels: str) -> Object:
    return {"series": name + "{" + ",".join(f'{key}="{value}"' for key, value in labels.items() if value) + "}", "values": values}


def pods(namespace: str, job: str, *up: str) -> list[Object]:
    return [series("up", values, namespace=namespace, job=job, instance=f"{job}-{at}") for at, values in enumerate(up)]


def leader(namespace: str, values: str = ALWAYS) -> list[Object]:
    names = ("ipam_raft_is_leader", "ipam_raft_clock_apart_seconds")
    return [series(name, values, namespace=namespace, job="ipamd", instance="ipamd-0") for name in names]


def healthy(namespace: str) -> list[Object]:
    return pods(namespace, "ipamd", ALWAYS, ALWAYS, ALWAYS) + leader(namespace)


def rules_of(objects: list[Object]) -> list[Object]:
    return [one["spec"] for one in objects if one["kind"] == "PrometheusRule"]


def plain_rules() -> list[Object]:
    return [parse((DEPLOY / f"prometheus/{name}.yaml").read_text())[0] for name in ("alerts", "recording", "kubeslice")]


def run_promtool(folder: Path, rules: list[Object], tests: Object) -> None:
    files = [f"rules-{at}.yaml" for at in range(len(rules))]
    for file, content in zip(files, rules, strict=True):
        (folder / file).write_text(json.dumps(content))
    # promtool evaluates all groups at the same instant, and in a random order unless one is given.
    groups = {group["name"] for content in rules for group in content["groups"]}
    order = sorted(groups, key=lambda name: (name != "ipamd-expected", name))
    (folder / "tests.yaml").write_text(json.dumps(tests | {"rule_files": files, "group_eval_order": order}))
    subprocess.run(["promtool", "test", "rules", folder / "tests.yaml"], check=True)


@pytest.fixture
def check(tmp_path):
    """Returns a function that requires exactly these alerts, as `NAME NAMESPACE JOB`, to fire after twenty minutes."""

    def check_alerts(rules: list[Object], inputs: list[Object], *expected: str) -> None:
        labels = [dict(zip(("alertname", "namespace", "job"), alert.split(" "), strict=False)) for alert in expected]
        query = {
            "expr": 'group by (alertname, namespace, job) (ALERTS{alertstate="firing"})',
            "eval_time": "20m",
            "exp_samples": [{"labels": series("", "", **one)["series"], "value": 1} for one in labels],
        }
        test = {"interval": "1m", "input_series": inputs, "promql_expr_test": [query]}
        run_promtool(tmp_path, rules, {"evaluation_interval": "1m", "tests": [test]})

    return check_alerts


def two_releases(values: str = MONITORED) -> list[Object]:
    return rules_of(render(values, "a") + render(MONITORED, "b"))


@pytest.mark.parametrize("values", [MONITORED, f"{MONITORED},{POD_NETWORK}"])
def test_healthy_releases_fire_nothing(check, values):
    check(two_releases(values), healthy("a") + healthy("b"))


def test_a_healthy_release_does_not_hide_that_another_has_no_leader(check):
    for rules in (two_releases(), plain_rules()):
        check(rules, pods("a", "ipamd", ALWAYS, ALWAYS, ALWAYS) + leader("a", "0x60") + healthy("b"), "IPAMNoLeader a ipamd")


def test_a_release_leaves_another_release_to_its_own_rules(check):
    check(rules_of(render(MONITORED, "a")), healthy("a") + pods("b", "ipamd", "0x60"))


@pytest.mark.parametrize(("namespace", "job"), [("", "ipamd"), ("b", "ipamd-test")])
def test_a_release_also_watches_clusters_that_are_no_release(check, namespace, job):
    labels = f"{namespace} {job}"
    inputs = healthy("a") + pods(namespace, job, "0x60")
    check(rules_of(render(MONITORED, "a")), inputs, f"IPAMNoLeader {labels}", f"IPAMNodeDown {labels}")


def test_the_leader_reports_a_pending_pod(check):
    gauge = series("ipam_raft_peer_unreachable", "0x4 1x55", namespace="a", job="ipamd", instance="ipamd-0", peer="3")
    inputs = [*pods("a", "ipamd", ALWAYS, ALWAYS, UNTIL_MINUTE_5), *leader("a"), gauge, *healthy("b")]
    for rules in (two_releases(), plain_rules()):
        check(rules, inputs, "IPAMMemberUnreachable a ipamd")


def test_a_pod_that_never_became_a_member_is_missed(check):
    check(two_releases(f"{MONITORED},replicas=5"), healthy("a") + healthy("b"), "IPAMReplicaMissing a ipamd")


def test_an_alert_fires_when_all_pods_become_pending(check):
    inputs = pods("a", "ipamd", *[UNTIL_MINUTE_5] * 3) + leader("a", UNTIL_MINUTE_5) + healthy("b")
    for rules in (two_releases(), plain_rules()):
        check(rules, inputs, "IPAMTargetsMissing a ipamd")


def test_an_alert_fires_if_no_pod_has_ever_run(check):
    check(two_releases(), healthy("b"), "IPAMTargetsMissing a ipamd")
    check(plain_rules(), [], "IPAMTargetsMissing")
    for overlay in ("try", "secured"):
        expected = rules_of(parse((DEPLOY / f"kubernetes/monitored/{overlay}.yaml").read_text()))
        check(plain_rules() + expected, healthy("b"), "IPAMTargetsMissing ipam ipamd")


def test_an_uninstalled_release_fires_nothing(check):
    record = series("ipam_expected_replicas", UNTIL_MINUTE_5, namespace="a", job="ipamd")
    check(rules_of(render(MONITORED, "b")), [*pods("a", "ipamd", UNTIL_MINUTE_5), record, *healthy("b")])


@pytest.mark.parametrize(
    ("job", "other"), [("ipam-node-cidrs", "ipam-load-balancers"), ("ipam-load-balancers", "ipam-node-cidrs")]
)
def test_pending_pods_of_a_controller_fire_an_alert(check, job, other):
    rules = rules_of(render(f"{MONITORED},{CONTROLLERS}", "a") + render(EXTERNAL, "b"))
    rest = healthy("a") + pods("a", other, ALWAYS, ALWAYS) + pods("b", job, ALWAYS, ALWAYS) + pods("b", other, ALWAYS, ALWAYS)
    check(rules, rest + pods("a", job, ALWAYS, ALWAYS))
    check(rules, rest + pods("a", job, ALWAYS), f"IPAMReplicaMissing a {job}")
    check(rules, rest, f"IPAMTargetsMissing a {job}")


def test_controllers_without_metrics_fire_nothing(check):
    check(rules_of(render(f"{EXTERNAL},nodeCidrs.metricsPort=0,loadBalancers.metricsPort=0")), [])


def test_a_pending_pod_of_any_deployment_is_missed(check):
    objects = render(f"{MONITORED},{CONTROLLERS},secondaryNetworks.enabled=true,backup.continuous=true", "a")
    scraped = {one["metadata"]["name"] for one in objects if one["kind"] == "PodMonitor"}
    others = {one["metadata"]["name"] for one in objects if one["kind"] == "Deployment"} - scraped
    assert "ipamd-controller" in others
    for name in others:
        gauge = series("kube_deployment_status_replicas_unavailable", ALWAYS, namespace="a", deployment=name)
        check(rules_of(render(MONITORED, "a")), [*healthy("a"), gauge], "IPAMDeploymentUnavailable a")


def test_a_backup_follower_that_never_started_fires_an_alert(check):
    never = [series("ipam_backup_complete_timestamp_seconds", "0x60", namespace=name, job="ipamd") for name in "ab"]
    check(two_releases(f"{MONITORED},backup.continuous=true"), healthy("a") + healthy("b") + never, "IPAMBackupLagHigh a ipamd")


def test_a_release_of_controllers_can_share_the_namespace_of_the_nodes(check):
    nodes, controllers = render(MONITORED, "a"), render(EXTERNAL, "a", "east")
    assert set(map(name_of, nodes)).isdisjoint(map(name_of, controllers))
    inputs = healthy("a") + pods("a", "ipam-node-cidrs", ALWAYS, ALWAYS)
    check(rules_of(nodes + controllers), inputs, "IPAMTargetsMissing a ipam-load-balancers")


def test_two_jobs_in_one_namespace_alert_on_their_own(check):
    check(plain_rules(), healthy("a") + pods("a", "ipamd-test", "0x60"), "IPAMNoLeader a ipamd-test", "IPAMNodeDown a ipamd-test")


@pytest.mark.parametrize(
    "file", sorted((DEPLOY.parent / "cluster-tests/prometheus").glob("tests*.yaml")), ids=lambda file: file.name
)
def test_each_alert_fires_once_for_each_namespace(tmp_path, file):
    """Repeats the rules' own tests with two releases, each of which has a copy of every series."""

    def in_namespaces(text: str) -> list[str]:
        return [text.replace("{", f'{{namespace="{namespace}",', 1) for namespace in "ab"]

    def as_query(case: Object) -> Object:
        alerts = [series("", "", **alert["exp_labels"])["series"] for alert in case.get("exp_alerts", [])]
        return {
            "expr": f'group without (alertname, alertstate) (ALERTS{{alertname="{case["alertname"]}",alertstate="firing"}})',
            "eval_time": case["eval_time"],
            "exp_samples": [{"labels": labels, "value": 1} for alert in alerts for labels in in_namespaces(alert)],
        }

    [tests] = parse(file.read_text())
    alerts_by_test = [(test, {case["alertname"] for case in test.get("alert_rule_test", [])}) for test in tests["tests"]]
    for test in tests["tests"]:
        test["input_series"] = [one | {"series": text} for one in test["input_series"] for text in in_namespaces(one["series"])]
        test["promql_expr_test"] = [as_query(case) for case in test.pop("alert_rule_test", [])]
    chart = [one for namespace in "ab" for one in render(f"{MONITORED},monitoring.kubeslice=true", namespace)]
    names = [f"PrometheusRule/ipamd-{Path(name).stem}" for name in tests["rule_files"]]
    # Only the rules under test, because all rules of two releases take minutes.
    for test, wanted in alerts_by_test:
        rules = copy.deepcopy(rules_of([one for one in chart if name_of(one) in names]))
        for group in (group for content in rules for group in content["groups"]):
            group["rules"] = [rule for rule in group["rules"] if "record" in rule or rule["alert"] in wanted]
        run_promtool(tmp_path, rules, tests | {"tests": [test]})


def test_every_aggregation_and_match_of_the_rules_keeps_the_namespace():
    for rule in (rule for file in plain_rules() for group in file["groups"] for rule in group["rules"]):
        assert not re.search(r"\b(sum|min|max|avg|count|group|quantile|topk) ?\(", rule["expr"]), rule
        for labels in re.findall(r"\b(?:by|on) \(([^)]*)\)", rule["expr"]):
            assert "namespace" in labels, rule


def test_every_selector_of_the_dashboard_names_the_namespace():
    dashboard = json.loads((DEPLOY / "grafana/ipamd.json").read_text())
    queries = [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", [])]
    queries += [one["query"] for one in dashboard["templating"]["list"] if one["name"] not in ("job", "namespace")]
    for query in queries:
        for selector in re.findall(r"\b(?:up|ipam_[\w:]+)\b(\{[^}]*\})?", query):
            assert 'job="$job",namespace="$namespace"' in selector, query

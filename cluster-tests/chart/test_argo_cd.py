"""Syncs the rendered chart with a model of Argo CD, after `Sync` in its gitops-engine/pkg/sync/sync_context.go."""

from collections.abc import Callable
from itertools import groupby

import pytest
from chart import CONTROLLERS, POD_NETWORK, Object, name_of, render

SETUP, API_SERVICE, BACKUP = "Job/ipamd-setup", "APIService/v1alpha1.ipam.miloapis.com", "CronJob/ipamd-backup"
PHASES = ["PreSync", "Sync", "PostSync"]
HELM_PHASES = {"pre-install": "PreSync", "pre-upgrade": "PreSync", "post-install": "PostSync", "post-upgrade": "PostSync"}
FEATURES = "aggregatedApi.enabled=true,backup.enabled=true,backup.continuous=true,monitoring.enabled=true"
VALUES = [
    FEATURES,
    f"{FEATURES},admissionPolicy=false,tls.certManager.enabled=true",
    f"{FEATURES},{POD_NETWORK}",
    f"{FEATURES},{CONTROLLERS},secondaryNetworks.enabled=true",
]


def annotations(one: Object) -> dict[str, str]:
    return one["metadata"].get("annotations") or {}


def hook_phase(one: Object) -> str | None:
    """An object's own annotation for Argo CD overrides the one for Helm."""
    helm = annotations(one).get("helm.sh/hook", "").split(",")[0]
    return annotations(one).get("argocd.argoproj.io/hook", HELM_PHASES.get(helm))


def step_of(one: Object) -> tuple[int, int]:
    wave = annotations(one).get("argocd.argoproj.io/sync-wave", annotations(one).get("helm.sh/hook-weight", "0"))
    return PHASES.index(hook_phase(one) or "Sync"), int(wave)


def sync(objects: list[Object], is_healthy: Callable[[str, set[str]], bool]) -> set[str]:
    """Returns the applied objects. `is_healthy` says whether an object becomes healthy, given those applied so far."""
    steps = [list(step) for _, step in groupby(sorted(objects, key=step_of), step_of)]
    applied: set[str] = set()
    for step in steps:
        applied |= {name_of(one) for one in step}
        # Argo CD does not wait for the health of a last step that has no hook.
        if step is not steps[-1] or any(map(hook_phase, step)):
            assert [name for name in map(name_of, step) if not is_healthy(name, applied)] == []
    return applied


@pytest.mark.parametrize("values", ["aggregatedApi.enabled=true", *VALUES])
def test_the_first_sync_ends_although_the_api_service_is_unavailable_without_its_ca(values):
    objects = render(values)
    of_setup = {name_of(one) for one in objects if one["metadata"]["name"].startswith("ipamd-setup")}
    needs = {API_SERVICE: {SETUP}, SETUP: {API_SERVICE, "Service/ipamd", *of_setup}, "Service/ipamd": {"Job/ipamd-secrets"}}
    assert API_SERVICE in sync(objects, lambda name, applied: needs.get(name, set()) <= applied)


@pytest.mark.parametrize("values", ["backup.enabled=true", *VALUES])
def test_a_sync_replaces_the_token_and_succeeds_after_a_failed_nightly_backup(values):
    assert {SETUP, BACKUP} <= sync(render(values), lambda name, _: name != BACKUP)


@pytest.mark.parametrize("values", VALUES)
def test_the_values_are_checked_before_the_rollout_and_the_setup_follows_it(values):
    steps = {name_of(one): step_of(one) for one in render(values)}
    workloads = [step for name, step in steps.items() if name.startswith(("StatefulSet/", "DaemonSet/", "Deployment/"))]
    assert steps["Job/ipamd-secrets"] < min(workloads) and max(workloads) < steps[SETUP]


@pytest.mark.parametrize("values", VALUES)
def test_each_hook_is_one_for_both_helm_and_argo_cd(values):
    # Argo CD's manual says that it ignores all Helm hooks as soon as a chart has one of its own.
    for one in render(values):
        assert ("helm.sh/hook" in annotations(one)) == ("argocd.argoproj.io/hook" in annotations(one)), name_of(one)

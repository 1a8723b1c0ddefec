"""Renders the Helm chart."""

import functools
import subprocess
from pathlib import Path
from typing import Any

import yaml

DEPLOY = Path(__file__).parents[2] / "deploy"
POD_NETWORK = "podNetwork.enabled=true,podNetwork.cidr=10.244.0.0/16,podNetwork.hosts={10.99.0.11,10.99.0.12,10.99.0.13}"
CONTROLLERS = "nodeCidrs.cluster=east,loadBalancers.cluster=east-lb,loadBalancers.pools={services}"

Object = dict[str, Any]


@functools.cache
def render(values: str, namespace: str = "ipam", release: str = "ipamd") -> list[Object]:
    command = ["helm", "template", release, str(DEPLOY / "helm/ipamd"), f"--namespace={namespace}", f"--set={values}"]
    return parse(subprocess.check_output(command, text=True))


def parse(text: str) -> list[Object]:
    return [one for one in yaml.load_all(text, yaml.CSafeLoader) if one]


def name_of(one: Object) -> str:
    return f"{one['kind']}/{one['metadata']['name']}"

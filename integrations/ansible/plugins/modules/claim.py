#!/usr/bin/python
"""The module ipamd.ipam.claim."""

from __future__ import annotations

DOCUMENTATION = r"""
module: claim
short_description: Claim or release an address or subnet in ipamd
description:
  - Claims a block. The name is the idempotency key, so every run returns the same block.
  - The module never renumbers. It fails if the claim's block does not satisfy the options.
  - An option that is not set leaves its field unchanged.
author: The ipamd maintainers
extends_documentation_fragment: ipamd.ipam.connection
attributes:
  check_mode: {support: full, description: Sends each write as a dry run.}
  diff_mode: {support: full, description: Shows the claim before and after.}
options:
  name: {type: str, required: true, description: "The claim's name, unique in its tenant."}
  state: {type: str, choices: [present, absent], default: present, description: Whether the claim should exist.}
  pool:
    description:
      - The pool, as C(NAME), C(TENANT/NAME) or its CIDR. Set this, O(pool_selector) or O(class).
      - With only O(cidr), the claim uses the tenant's innermost pool that contains the block.
    type: str
  pool_selector:
    description: Selects the pool by its labels.
    type: dict
    suboptions:
      match_labels: {type: dict, aliases: [matchLabels], description: Labels that the pool must have.}
      match_expressions:
        description: Further requirements, all of which must hold.
        type: list
        elements: dict
        aliases: [matchExpressions]
        suboptions:
          key: {type: str, required: true, description: The label.}
          operator: {type: str, required: true, description: "V(In), V(NotIn), V(Exists) or V(DoesNotExist)."}
          values: {type: list, elements: str, description: The values for V(In) and V(NotIn).}
      family: {type: str, description: The pool's address family.}
      tenant: {type: str, description: Another tenant that shares its pools.}
  node_block:
    description: Allocates from a host's own child pools.
    type: dict
    suboptions:
      parent: {type: raw, required: true, description: "The pool from which the blocks are carved, like O(pool)."}
      owner: {type: str, required: true, description: The host.}
      prefix_length: {type: int, required: true, aliases: [prefixLength], description: The prefix length of each block.}
      blocks_max: {type: int, aliases: [blocksMax], description: The largest number of blocks that the host may have.}
      keep_empty_seconds: {type: int, aliases: [keepEmptySeconds], description: How long the host keeps an empty block.}
  class: {type: str, description: The class that chooses the pool.}
  scope: {type: dict, description: "For a class, a value for each role, such as C(location)."}
  target: {type: str, description: "For a class, V(Block) or V(ScopeRange)."}
  prefix_length: {type: int, description: The prefix length of the block. Defaults to the pool's.}
  cidr: {type: str, description: "The exact block or address. An address may have its subnet's mask, as in V(10.0.0.5/24)."}
  within: {type: list, elements: str, description: Restricts the block to these CIDRs or ranges.}
  preferred: {type: str, description: "The address or block to take if it is free, and otherwise the next free one."}
  family: {type: str, description: "The expected address family, V(IPv4) or V(IPv6)."}
  purpose: {type: str, description: "V(Claim), or V(Reservation) to take the block out of use."}
  owner: {type: str, description: "The owner. It must match that of an existing claim, also for a release."}
  ttl_seconds: {type: int, description: The duration of a lease. Running the task again does not renew it.}
  grace_seconds: {type: int, description: How long the block is kept for its holder after a release.}
  reclaim_policy: {type: str, description: "What happens after the grace period, V(Delete) or V(Retain)."}
  router: {type: bool, description: "The holder is the router at O(cidr), which is a gateway or next hop."}
  in_dhcp_range: {type: bool, description: "The holder is a fixed host at O(cidr) in a DHCP range. No other client leases it."}
  dns_name: {type: str, description: "The host's fully qualified name, stored as the label C(dns-name). Empty to remove it."}
  mac: {type: str, description: "The host's MAC address in any usual notation, stored as the label C(mac). Empty to remove it."}
  labels: {type: dict, description: "Labels to set. Other labels stay, and a null value removes one."}
  annotations: {type: dict, description: "Annotations to set, like O(labels)."}
  description: {type: str, description: A description.}
"""

EXAMPLES = r"""
- name: Claim an address for each host
  ipamd.ipam.claim:
    name: "{{ inventory_hostname }}"
    pool: servers
  delegate_to: localhost
  register: claimed
"""

RETURN = r"""
cidr: {type: str, returned: success, description: The block., sample: 10.0.0.5/32}
ip: {type: str, returned: success, description: The first address of the block., sample: 10.0.0.5}
address: {type: str, returned: success, description: A single address with its subnet's prefix length., sample: 10.0.0.5/24}
gateway: {type: str, returned: success, description: "The gateway, if the pool has one.", sample: 10.0.0.1}
vlan: {type: int, returned: success, description: "The VLAN ID, if the pool has one.", sample: 100}
claim: {type: dict, returned: success, description: "The claim as the API shows it, or null if it is absent."}
problem: {type: dict, returned: failure, description: "The error response of ipamd, with its C(code)."}
"""

from ipaddress import ip_interface, ip_network
from typing import Any

from ansible_collections.ipamd.ipam.plugins.module_utils.api import IpamdError
from ansible_collections.ipamd.ipam.plugins.module_utils.host import move_to_labels, repeated_label_warning
from ansible_collections.ipamd.ipam.plugins.module_utils.task import Task, is_cidr, run

Document = dict[str, Any]

OPTIONS = {
    "pool": {"type": "str"},
    "pool_selector": {
        "type": "dict",
        "options": {
            "match_labels": {"type": "dict", "aliases": ["matchLabels"]},
            "match_expressions": {
                "type": "list",
                "elements": "dict",
                "aliases": ["matchExpressions"],
                "options": {
                    "key": {"type": "str", "required": True, "no_log": False},
                    "operator": {"type": "str", "required": True},
                    "values": {"type": "list", "elements": "str"},
                },
            },
            "family": {"type": "str"},
            "tenant": {"type": "str"},
        },
    },
    "node_block": {
        "type": "dict",
        "options": {
            "parent": {"type": "raw", "required": True},
            "owner": {"type": "str", "required": True},
            "prefix_length": {"type": "int", "required": True, "aliases": ["prefixLength"]},
            "blocks_max": {"type": "int", "aliases": ["blocksMax"]},
            "keep_empty_seconds": {"type": "int", "aliases": ["keepEmptySeconds"]},
        },
    },
    "class": {"type": "str"},
    "scope": {"type": "dict"},
    "target": {"type": "str"},
    "prefix_length": {"type": "int"},
    "cidr": {"type": "str"},
    "within": {"type": "list", "elements": "str"},
    "preferred": {"type": "str"},
    "family": {"type": "str"},
    "purpose": {"type": "str"},
    "owner": {"type": "str"},
    "ttl_seconds": {"type": "int"},
    "grace_seconds": {"type": "int"},
    "reclaim_policy": {"type": "str"},
    "router": {"type": "bool"},
    "in_dhcp_range": {"type": "bool"},
    "dns_name": {"type": "str"},
    "mac": {"type": "str"},
    "labels": {"type": "dict"},
    "annotations": {"type": "dict"},
    "description": {"type": "str"},
}
EDITABLE = ("ttlSeconds", "graceSeconds", "reclaimPolicy", "labels", "annotations", "description")
PLACEMENT_FIELDS = ("router", "inDhcpRange")


def prepare(task: Task) -> None:
    move_to_labels(task.fields)
    add_pool_of_block(task)
    remove_mask(task)


def add_pool_of_block(task: Task) -> None:
    """Finds the pool of a claim that has only a `cidr`, as ipamctl does. `family` selects the default class instead."""
    if "cidr" not in task.fields or task.fields.keys() & {"pool", "poolSelector", "nodeBlock", "class", "family"}:
        return
    # An existing claim has its pool, even if other pools have come to contain its block.
    if task.client.find(task.path):
        return
    try:
        stated = ip_interface(task.fields["cidr"])
    except ValueError as error:
        raise IpamdError(f"cidr is {task.fields['cidr']!r}; allowed: an address or a CIDR") from error
    block = stated.network if stated.ip == stated.network.network_address else ip_network(stated.ip)
    pools = [
        pool
        for pool in task.client.items("pools", {"contains": str(stated.ip)})
        if any(block[0] in cidr and block[-1] in cidr for cidr in map(ip_network, pool["status"]["allocatedCIDRs"]))
    ]
    parents = [pool.get("parent") for pool in pools]
    innermost = [pool for pool in pools if pool["name"] not in parents]
    if not innermost:
        raise IpamdError(f"No pool of the tenant {task.client.tenant} contains {block}.", {"code": "pool_not_found"})
    if len(innermost) > 1:
        choices = ", ".join(f"{pool['name']} (space {pool['status']['space']})" for pool in innermost)
        raise IpamdError(f"Several pools contain {block}. Set pool to one of these: {choices}.")
    task.fields["pool"] = innermost[0]["name"]


def remove_mask(task: Task) -> None:
    """Turns an address with a mask into a single address. The mask must be the subnet's, or it could be a mistyped block."""
    if not is_cidr(task.fields.get("cidr")):
        return
    stated = ip_interface(task.fields["cidr"])
    if stated.ip == stated.network.network_address:
        return
    request = {field: value for field, value in task.create_request().items() if field not in EDITABLE} | {"cidr": str(stated.ip)}
    claim = task.client.find(task.path) or task.client.request("POST", task.collection, request, {"dryRun": "true"})
    subnet = ip_interface(claim["status"]["subnet"]).network
    if stated.ip in subnet and subnet != stated.network:
        raise IpamdError(f"cidr is {stated}, which is neither the start of a block nor an address with the mask of {subnet}")
    task.fields["cidr"] = str(stated.ip)


def edit(task: Task, claim: Document) -> Document:
    check_match(task, claim)
    # A repeated claim does not change these fields, so they need an edit.
    patch = {field: value for field, value in task.changes(claim).items() if field in EDITABLE + PLACEMENT_FIELDS}
    edited: Document = task.write("PATCH", task.path, patch, seen=claim) if patch else claim
    return edited


def delete(task: Task, claim: Document) -> None:
    check_match(task, claim)
    task.write("DELETE", task.path, seen=claim)


def check_match(task: Task, claim: Document) -> None:
    """Fails unless the existing claim is the one that the options describe."""
    if task.fields.get("owner") != claim.get("owner"):
        owner = f"the owner {claim['owner']}" if "owner" in claim else "no owner"
        raise IpamdError(f"The claim {task.name} has {owner}, and the option owner must match that.", {"code": "claim_mismatch"})
    request = {field: value for field, value in task.create_request().items() if field not in EDITABLE + PLACEMENT_FIELDS}
    if not request.keys() & {"pool", "poolSelector", "nodeBlock", "class", "scope", "target"}:
        request["pool"] = claim["status"]["pool"]
    task.client.request("POST", task.collection, request, {"dryRun": "true"})


def warn_of_repeated_labels(task: Task, claim: Document) -> None:
    for option, label in ("dns_name", "dns-name"), ("mac", "mac"):
        # In check mode, a claim from a pool that does not exist yet has no status.
        if task.module.params[option] and "status" in claim and (warning := repeated_label_warning(task.client, claim, label)):
            task.module.warn(warning)


def results(status: Document) -> Document:
    cidr = status.get("allocatedCIDR")
    network = {field: status.get(field) for field in ("address", "gateway", "vlan")}
    return {"cidr": cidr, "ip": cidr and cidr.split("/")[0], **network}


if __name__ == "__main__":
    run("claim", OPTIONS, edit, delete, results, prepare, warn_of_repeated_labels)

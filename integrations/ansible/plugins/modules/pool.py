#!/usr/bin/python
"""The module ipamd.ipam.pool."""

from __future__ import annotations

DOCUMENTATION = r"""
module: pool
short_description: Create, edit, resize or delete a pool in ipamd
description:
  - Manages a root pool with O(cidrs), or a child pool of O(parent) with O(prefix_length) or O(cidr).
  - Changing O(cidrs), O(cidr) or O(prefix_length) resizes the pool. Its claims keep their blocks, or the task fails.
  - An option that is not set leaves its field unchanged. Only an empty pool can be deleted.
author: The ipamd maintainers
extends_documentation_fragment: ipamd.ipam.connection
attributes:
  check_mode: {support: full, description: Sends each write as a dry run.}
  diff_mode: {support: full, description: Shows the pool before and after.}
options:
  name: {type: str, required: true, description: "The pool's name, unique in its tenant."}
  state: {type: str, choices: [present, absent], default: present, description: Whether the pool should exist.}
  cidrs:
    description: All CIDRs of the pool. An entry may be a dictionary with C(cidr), C(subnet) and C(gateway).
    type: list
    elements: raw
  space: {type: str, description: The address space of a root pool.}
  family: {type: str, description: "The expected address family, V(IPv4) or V(IPv6)."}
  parent: {type: str, description: "The parent of a child pool, as C(NAME), C(TENANT/NAME) or its CIDR."}
  prefix_length: {type: int, description: The prefix length of a child pool.}
  cidr: {type: str, description: The exact block of a child pool.}
  owner: {type: str, description: The owner of a child pool.}
  min_prefix_length: {type: int, description: The smallest prefix length that a claim may ask for.}
  max_prefix_length: {type: int, description: The largest prefix length that a claim may ask for.}
  default_prefix_length: {type: int, description: The prefix length of a claim that specifies none.}
  strategy: {type: str, description: "V(FirstFit), V(BestFit), V(NextFit) or V(LeastUtilized)."}
  sparse: {type: bool, description: Spread the blocks so that each can grow in place.}
  all_addresses: {type: bool, description: "Allocate the network, broadcast and anycast addresses of a subnet with a gateway."}
  usable_only: {type: bool, description: Reserve the network and broadcast addresses.}
  private_only: {type: bool, description: Refuse CIDRs that are not private.}
  drain: {type: bool, description: Accept no new claims.}
  controllers: {type: list, elements: str, description: The load balancer controllers that may claim from the pool.}
  classes: {type: list, elements: str, description: The classes that the pool offers.}
  scope: {type: dict, description: "The scope that the pool serves for its classes, merged like O(labels)."}
  reservations:
    description: Reserved blocks at the ends of each CIDR.
    type: dict
    suboptions:
      leading: {type: int, description: The number of blocks at the start.}
      trailing: {type: int, description: The number of blocks at the end.}
      unit_prefix_length: {type: int, aliases: [unitPrefixLength], description: The prefix length of each block.}
  shared_with: {type: list, elements: str, description: "Other tenants that may use the pool, or V(*)."}
  priority: {type: int, description: Its rank among the pools that match a selector.}
  exclude:
    description: Addresses that are never allocated. An entry may be a dictionary with C(addresses) and C(reason).
    type: list
    elements: raw
  subnet: {type: str, description: The on-link prefix that holders configure.}
  gateway: {type: str, description: "V(first), V(last), an address, or V(off) in quotes for none."}
  routes:
    description: Routes for holders.
    type: list
    elements: dict
    suboptions:
      dst: {type: str, required: true, description: The destination.}
      gw: {type: str, description: The next hop. Defaults to the gateway.}
      mtu: {type: int, description: The path MTU.}
      advmss: {type: int, description: The TCP maximum segment size to advertise.}
      priority: {type: int, description: The route metric.}
      table: {type: int, description: The routing table.}
      scope: {type: int, description: The route scope.}
  dns: {type: dict, description: "C(nameservers), C(domain), C(search) and C(options) for holders."}
  mtu: {type: int, description: The MTU for holders.}
  parameters: {type: dict, description: "Key-value pairs for holders, like O(labels)."}
  vlan:
    description: An ID from 1 to 4094, V(next) or V(same-as:POOL). V(next) keeps the pool's own ID. An empty string removes it.
    type: raw
  vlan_domain: {type: str, description: The layer 2 domain in which VLAN IDs are unique. An empty string removes it.}
  vlan_ranges: {type: list, elements: str, description: "The ranges from which O(vlan=next) chooses, such as V(100-199)."}
  dhcp_ranges:
    description: All ranges that a DHCP server leases from, each C(FIRST-LAST) or a CIDR. An empty list removes them.
    type: list
    elements: str
  dhcp_grace_seconds:
    description:
      - How long the addresses that leave O(dhcp_ranges) stay reserved. By default, until they are reclaimed.
      - With O(state=absent), V(0) deletes an empty pool even if it has current or former ranges.
    type: int
  return_by_name: {type: bool, description: Return a block in its grace period only to a claim of the same name and owner.}
  grace_seconds: {type: int, description: How long a released block is kept for its holder.}
  reclaim_policy: {type: str, description: "What happens after the grace period, V(Delete) or V(Retain)."}
  max_grace_seconds: {type: int, description: The longest grace period that a claim may set.}
  allow_retain: {type: bool, description: Whether a claim may set the policy V(Retain).}
  max_retention_seconds: {type: int, description: The longest time for which V(Retain) keeps a released block.}
  max_ttl_seconds: {type: int, description: "The longest lease, and the default one."}
  keep_empty_seconds: {type: int, description: Delete a child pool once it has been empty for this long.}
  labels: {type: dict, description: "Labels to set. Other labels stay, and a null value removes one."}
  annotations: {type: dict, description: "Annotations to set, like O(labels)."}
  description: {type: str, description: A description.}
"""

EXAMPLES = r"""
- name: Create a pool of single addresses
  ipamd.ipam.pool:
    name: servers
    cidrs: [10.0.0.0/24]
    gateway: first
    usable_only: true
"""

RETURN = r"""
cidrs: {type: list, elements: str, returned: success, description: The pool's blocks., sample: [10.0.0.0/24]}
vlan: {type: int, returned: success, description: "Its own or inherited VLAN ID, if it has one.", sample: 100}
pool: {type: dict, returned: success, description: "The pool as the API shows it, or null if it is absent."}
problem: {type: dict, returned: failure, description: "The error response of ipamd, with its C(code)."}
"""

from ipaddress import ip_network
from typing import Any

from ansible_collections.ipamd.ipam.plugins.module_utils.api import IpamdError
from ansible_collections.ipamd.ipam.plugins.module_utils.task import SENT_IF_CHANGED, Task, run

Document = dict[str, Any]

OPTIONS = {
    "cidrs": {"type": "list", "elements": "raw"},
    "space": {"type": "str"},
    "family": {"type": "str"},
    "parent": {"type": "str"},
    "prefix_length": {"type": "int"},
    "cidr": {"type": "str"},
    "owner": {"type": "str"},
    "min_prefix_length": {"type": "int"},
    "max_prefix_length": {"type": "int"},
    "default_prefix_length": {"type": "int"},
    "strategy": {"type": "str"},
    "sparse": {"type": "bool"},
    "all_addresses": {"type": "bool"},
    "usable_only": {"type": "bool"},
    "private_only": {"type": "bool"},
    "drain": {"type": "bool"},
    "controllers": {"type": "list", "elements": "str"},
    "classes": {"type": "list", "elements": "str"},
    "scope": {"type": "dict"},
    "reservations": {
        "type": "dict",
        "options": {
            "leading": {"type": "int"},
            "trailing": {"type": "int"},
            "unit_prefix_length": {"type": "int", "aliases": ["unitPrefixLength"]},
        },
    },
    "shared_with": {"type": "list", "elements": "str"},
    "priority": {"type": "int"},
    "exclude": {"type": "list", "elements": "raw"},
    "subnet": {"type": "str"},
    "gateway": {"type": "str"},
    "routes": {
        "type": "list",
        "elements": "dict",
        "options": {
            "dst": {"type": "str", "required": True},
            "gw": {"type": "str"},
            **{name: {"type": "int"} for name in ("mtu", "advmss", "priority", "table", "scope")},
        },
    },
    "dns": {"type": "dict"},
    "mtu": {"type": "int"},
    "parameters": {"type": "dict"},
    "vlan": {"type": "raw"},
    "vlan_domain": {"type": "str"},
    "vlan_ranges": {"type": "list", "elements": "str"},
    "dhcp_ranges": {"type": "list", "elements": "str"},
    "dhcp_grace_seconds": {"type": "int"},
    "return_by_name": {"type": "bool"},
    "grace_seconds": {"type": "int"},
    "reclaim_policy": {"type": "str"},
    "max_grace_seconds": {"type": "int"},
    "allow_retain": {"type": "bool"},
    "max_retention_seconds": {"type": "int"},
    "max_ttl_seconds": {"type": "int"},
    "keep_empty_seconds": {"type": "int"},
    "labels": {"type": "dict"},
    "annotations": {"type": "dict"},
    "description": {"type": "str"},
}
SIZE_FIELDS = ("cidrs", "cidr", "prefixLength")


def prepare(task: Task) -> None:
    if task.module.params["state"] == "present" and "dhcpGraceSeconds" in task.fields and "dhcpRanges" not in task.fields:
        raise IpamdError("dhcp_grace_seconds has no effect without dhcp_ranges")
    if "vlan" in task.fields:
        task.fields["vlan"] = vlan_request(task.module.params["vlan"])
    if task.fields.get("vlanDomain") == "":
        task.fields["vlanDomain"] = None


def vlan_request(option: Any) -> Any:
    """The API's form of the option `vlan`. A template may have turned a number into text."""
    if not isinstance(option, str):
        return option
    if option.startswith("same-as:"):
        return {"sameAs": option.removeprefix("same-as:")}
    return int(option) if option.isdecimal() else option or None


def edit(task: Task, pool: Document) -> Document:
    patch = task.changes(pool)
    # Even an unchanged `drain: false` would open a pool that is closed after a restore.
    if patch.get("drain") is False and not pool.get("drain"):
        del patch["drain"]
    resize = resize_request(patch, pool)
    if "parent" in pool:
        # Only a resize changes a child's blocks. The edit would refuse even another way to describe them.
        patch = {field: value for field, value in patch.items() if field not in SIZE_FIELDS or has_details(value)}
    if resize is not None:
        # The options must describe this pool before it is resized.
        identity = {field: value for field, value in patch.items() if field in ("parent", "space", "family", "owner")}
        task.client.request("PATCH", task.path, identity, {"dryRun": "true"})
        after = task.write("POST", f"{task.path}/resize", resize)["after"]
        if task.module.check_mode:
            # The edit may be valid only after the resize, so it has no dry run.
            cidrs = [one["cidr"] for shown in after if shown["name"] == task.name for one in shown["cidrs"]]
            settings = {field: value for field, value in patch.items() if field in SENT_IF_CHANGED}
            vlans = {field: value for field, value in patch.items() if field.startswith("vlan")}
            if vlans:
                pool = task.write("PATCH", task.path, vlans)
            stated = {field: value for field, value in task.create_request().items() if field not in vlans}
            return {**pool, **stated, **settings, "status": {**pool["status"], "allocatedCIDRs": cidrs}}
        pool = task.client.request("GET", task.path)
    if "exclude" in patch:
        keep_automatic_exclusions(pool, patch)
    edited: Document = task.write("PATCH", task.path, patch, seen=pool)
    return edited


def keep_automatic_exclusions(pool: Document, patch: Document) -> None:
    """The exclusions that ipamd has added are no difference, and an empty list would free them."""
    stated = [addresses_of(one) for one in patch["exclude"]]
    current = pool.get("exclude", [])
    automatic = [one for one in automatic_exclusions(pool) if addresses_of(one) not in stated]
    if patch["exclude"] == [one for one in current if one not in automatic]:
        del patch["exclude"]
    elif not stated:
        patch["exclude"] = automatic


def automatic_exclusions(pool: Document) -> list[Any]:
    """The entries of `exclude` that are former addresses."""
    entries = pool.get("exclude", [])
    # If an address is listed twice, the last entry is ipamd's.
    last = {bounds(addresses_of(one)): one for one in entries}
    return [last[bounds(one["addresses"])] for one in pool["status"]["formerAddresses"] if one["was"] != "DhcpRange"]


def addresses_of(exclusion: Any) -> Any:
    return exclusion.get("addresses") if isinstance(exclusion, dict) else exclusion


def bounds(addresses: str) -> tuple[str, str]:
    """The first and last address of an address, a CIDR or `FIRST-LAST`. ipamd shows an exclusion as it was written."""
    ends = [ip_network(end.strip()) for end in addresses.split("-")]
    return str(ends[0][0]), str(ends[-1][-1])


def has_details(cidrs: Any) -> bool:
    """Whether a list of CIDRs also sets subnets or gateways."""
    return isinstance(cidrs, list) and any(isinstance(one, dict) for one in cidrs)


def resize_request(fields: Document, pool: Document) -> Document | None:
    """The resize to the wanted size, or None if the pool has that size or an edit can change it."""
    if len(fields.keys() & set(SIZE_FIELDS)) > 1:
        raise IpamdError("set only one of cidrs, cidr and prefix_length")
    held = {ip_network(cidr) for cidr in pool["status"]["allocatedCIDRs"]}
    if "prefixLength" in fields:
        length = fields["prefixLength"]
        return {"prefixLength": length} if "parent" in pool and [one.prefixlen for one in held] != [length] else None
    entries = [fields["cidr"]] if "cidr" in fields else fields.get("cidrs", [])
    cidrs = [str(one.get("cidr") if isinstance(one, dict) else one) for one in entries]
    try:
        wanted = {ip_network(cidr) for cidr in cidrs}
    except ValueError as error:
        raise IpamdError(f"invalid CIDR: {error}") from error
    if "parent" in pool:
        return {"cidrs": cidrs} if cidrs and wanted != held else None
    # An edit adds and removes whole CIDRs of a root pool.
    changes_size = any(new != old and new.overlaps(old) for new in wanted for old in held)
    return {"cidrs": cidrs} if "cidrs" in fields and changes_size else None


def delete(task: Task, pool: Document) -> None:
    try:
        task.write("DELETE", task.path, seen=pool)
    except IpamdError as error:
        # ipamd names a range only if the pool is empty otherwise.
        if "dhcpRange" not in error.problem:
            raise
        if task.fields.get("dhcpGraceSeconds") != 0:
            leased = f"DHCP clients may still lease {error.problem['dhcpRange']} in the pool {task.name}"
            raise IpamdError(f"{leased}. Once none does, set dhcp_grace_seconds to 0.", error.problem) from error
        former = [one["addresses"] for one in pool["status"]["formerAddresses"] if one["was"] == "DhcpRange"]
        freed = task.write("PATCH", task.path, {"dhcpRanges": [], "dhcpGraceSeconds": 0, "reclaim": former}, seen=pool)
        if not task.module.check_mode:
            task.write("DELETE", task.path, seen=freed)


def results(status: Document) -> Document:
    return {"cidrs": status.get("allocatedCIDRs"), "vlan": status.get("vlan")}


if __name__ == "__main__":
    run("pool", OPTIONS, edit, delete, results, prepare)

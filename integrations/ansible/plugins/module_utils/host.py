"""The DNS name and the MAC address of a claim, which ipamd stores as labels. The rules are those of api/src/host_labels.rs."""

from __future__ import annotations

import re
from contextlib import suppress
from ipaddress import ip_network
from typing import Any

from ansible_collections.ipamd.ipam.plugins.module_utils.api import Client, IpamdError

Document = dict[str, Any]


def parse_dns_name(text: str) -> str:
    """A fully qualified host name in lower case, without a trailing dot. Raises a ValueError that names the broken rule."""
    name = text.removesuffix(".")
    parts = name.split(".")
    if not re.fullmatch(r"[A-Za-z0-9.-]*", name):
        problem = "use only ASCII letters, digits, hyphens and dots"
    elif len(parts) < 2:
        problem = "add the domain, as in web.example.org"
    elif len(name) > 253:
        problem = "use at most 253 characters"
    elif not all(re.fullmatch(r"(?!-).{1,63}(?<!-)", part) for part in parts):
        problem = "each part between dots needs 1 to 63 characters, and no hyphen at either end"
    elif parts[-1].isdigit():
        problem = "the last part cannot be a number"
    else:
        return name.lower()
    raise ValueError(f"not a DNS name: {problem}")


def parse_mac(text: str) -> str:
    """A MAC address in any usual notation as aa:bb:cc:dd:ee:ff. Raises a ValueError that names the broken rule."""
    separator = next((sign for sign in text if sign in ":-. "), ":")
    groups = text.split(separator)
    width = 12 // len(groups)
    width_min = 1 if separator == ":" and len(groups) == 6 else width
    if len(groups) not in (1, 2, 3, 6) or not all(re.fullmatch(f"[0-9A-Fa-f]{{{width_min},{width}}}", one) for one in groups):
        raise ValueError("not a MAC address: use twelve hexadecimal digits, as in 02:00:5e:10:00:01")
    digits = "".join(group.zfill(width) for group in groups).lower()
    if digits in ("0" * 12, "f" * 12):
        raise ValueError("not a MAC address: no host has all zeros or all ones")
    return ":".join(re.findall("..", digits))


def move_to_labels(fields: Document) -> None:
    """Replaces the two options among a task's fields with their labels. An empty value removes the label."""
    for option, field, label, parse in ("dns_name", "dnsName", "dns-name", parse_dns_name), ("mac", "mac", "mac", parse_mac):
        if field not in fields:
            continue
        text, labels = fields.pop(field), fields.setdefault("labels", {})
        if label in labels:
            raise IpamdError(f"set either {option} or the label {label}")
        try:
            labels[label] = parse(text) if text else None
        except ValueError as error:
            # YAML reads 52:54:00:12:34:56 as a number in base 60.
            hint = ". Quote the value, or YAML may read it as a number" if text.isdigit() else ""
            raise IpamdError(f"{option} is {text!r}, which is {error}{hint}") from error


def repeated_label_warning(client: Client, claim: Document, label: str) -> str | None:
    """A warning if other claims have this claim's mac in its subnet or its dns-name in its family, or if that is unknown."""
    value, scope = claim["labels"][label], ip_network(claim["status"]["subnet"])
    if label == "mac":
        used = f"MAC address {value} is already used in {scope}"
    else:
        used, scope = f"DNS name {value} is already used", scope.supernet(new_prefix=0)
    try:
        # A label selector would miss labels in other notations.
        others = [
            hit["name"]
            for hit in client.items("search", {"q": value})
            if hit["kind"] == "Claim"
            and hit["name"] != claim["name"]
            and ip_network(hit["cidrs"][0]).network_address in scope
            and value in _normalized_values(label, hit["labels"].get(label, ""))
            and _may_share_space(client, hit["pool"], claim["status"]["pool"])
        ]
    except IpamdError as error:
        return f"Could not check whether the {used}: {error}"
    return f"The {used} by {', '.join(others)}." if others else None


def _normalized_values(label: str, text: str) -> set[str]:
    parse, words = (parse_mac, re.split(r"[,; \n]", text)) if label == "mac" else (parse_dns_name, [])
    values = set()
    for word in text, *words:
        with suppress(ValueError):
            values.add(parse(word))
    return values


def _may_share_space(client: Client, one: str | Document, other: str | Document) -> bool:
    """The space of another tenant's pool may not be readable, so it counts as the same."""
    if one == other or not isinstance(one, str) or not isinstance(other, str):
        return True
    return len({client.request("GET", f"pools/{pool}")["status"]["space"] for pool in (one, other)}) == 1

"""The inventory plugin ipamd.ipam.claims."""

from __future__ import annotations

from typing import Any

from ansible.errors import AnsibleParserError
from ansible.plugins.inventory import BaseInventoryPlugin, Constructable
from ansible.utils.unsafe_proxy import wrap_var
from ansible_collections.ipamd.ipam.plugins.module_utils.api import Client, IpamdError

DOCUMENTATION = r"""
name: claims
short_description: Hosts from the claims in ipamd
description:
  - Makes a host of each claim of a single address. The file's name must end in C(ipamd.yml) or C(ipamd.yaml).
  - A host has its claim's name, and the variables C(ansible_host), C(ipamd_address), C(ipamd_gateway), C(ipamd_pool),
    C(ipamd_vlan), C(ipamd_owner), C(ipamd_labels) and C(ipamd_claim), which is the claim as the API shows it.
author: The ipamd maintainers
extends_documentation_fragment:
  - ipamd.ipam.connection
  - ansible.builtin.constructed
options:
  plugin: {type: str, required: true, choices: [ipamd.ipam.claims], description: The name of this plugin.}
  pool: {type: str, description: Only claims from this pool.}
  label_selector: {type: str, description: "Only claims with these labels, such as V(role=web,env!=test)."}
  owner_prefix: {type: str, description: Only claims of this owner and those below it.}
"""

EXAMPLES = r"""
plugin: ipamd.ipam.claims
pool: servers
keyed_groups:
  - key: ipamd_labels.role
    prefix: role
  - key: ipamd_vlan
    prefix: vlan
"""

CONNECTION = ("endpoints", "tenant", "token", "token_file", "ca_file", "cert", "timeout")
FILTERS = {"pool": "pool", "label_selector": "labelSelector", "owner_prefix": "ownerPrefix"}
OTHER_OPTIONS = ("plugin", "strict", "compose", "groups", "keyed_groups", "use_extra_vars", "leading_separator")


class InventoryModule(BaseInventoryPlugin, Constructable):  # type: ignore[misc]
    NAME = "ipamd.ipam.claims"
    is_naming_groups = False

    def verify_file(self, path: str) -> bool:
        return bool(super().verify_file(path)) and path.endswith(("ipamd.yml", "ipamd.yaml"))

    def parse(self, inventory: Any, loader: Any, path: str, cache: bool = True) -> None:
        super().parse(inventory, loader, path, cache)
        # Ansible ignores unknown keys, so a misspelt filter would select every host.
        unknown = self._read_config_data(path).keys() - {*CONNECTION, *FILTERS, *OTHER_OPTIONS}
        if unknown:
            raise AnsibleParserError(f"unknown options: {', '.join(sorted(unknown))}")
        filters = {name: self.get_option(option) for option, name in FILTERS.items() if self.get_option(option) is not None}
        try:
            client = Client({option: self.get_option(option) for option in CONNECTION})
            claims = list(client.items("claims", {**filters, "purpose": "Claim"}))
        except IpamdError as error:
            raise AnsibleParserError(str(error)) from error
        for claim in claims:
            if "address" in claim["status"]:
                self.add_claim(claim)

    def add_claim(self, claim: dict[str, Any]) -> None:
        host, status, strict = self.inventory.add_host(claim["name"]), claim["status"], self.get_option("strict")
        pool = status["pool"]
        variables = {
            "ansible_host": status["address"].split("/")[0],
            "ipamd_address": status["address"],
            "ipamd_gateway": status.get("gateway"),
            "ipamd_vlan": status.get("vlan"),
            "ipamd_pool": pool if isinstance(pool, str) else f"{pool['tenant']}/{pool['name']}",
            "ipamd_owner": claim.get("owner"),
            "ipamd_labels": claim["labels"],
            "ipamd_claim": claim,
        }
        # Other users write labels and descriptions, so Ansible must not evaluate them as templates.
        variables = wrap_var(variables)
        for name, value in variables.items():
            self.inventory.set_variable(host, name, value)
        self._set_composite_vars(self.get_option("compose"), variables, host, strict)
        self._add_host_to_composed_groups(self.get_option("groups"), variables, host, strict)
        self.is_naming_groups = True
        self._add_host_to_keyed_groups(self.get_option("keyed_groups"), variables, host, strict)
        self.is_naming_groups = False

    def _compose(self, *arguments: Any, **options: Any) -> Any:
        """Evaluates an expression. Ansible drops the whole inventory if a group's key is a number, such as `ipamd_vlan`."""
        value = super()._compose(*arguments, **options)
        return str(value) if self.is_naming_groups and isinstance(value, int) and not isinstance(value, bool) else value

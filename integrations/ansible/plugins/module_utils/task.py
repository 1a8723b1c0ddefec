"""What the modules share: options as API fields, check mode, and the result with its diff.

The modules do not compare values themselves. They send the edit, as a dry run in check mode, and compare ipamd's responses.
"""

from __future__ import annotations

from collections.abc import Callable
from ipaddress import ip_network
from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.ipamd.ipam.plugins.module_utils.api import Client, IpamdError, checked_name

Document = dict[str, Any]

COMMON_OPTIONS: Document = {
    "endpoints": {"type": "list", "elements": "str"},
    "tenant": {"type": "str"},
    "token": {"type": "str", "no_log": True},
    "token_file": {"type": "path"},
    "ca_file": {"type": "path"},
    "cert": {"type": "path"},
    "timeout": {"type": "int", "default": 30},
    "name": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
}
# Maps with the user's own keys and string values.
STRING_MAPS = ("labels", "annotations", "parameters", "match_labels", "scope")
# Fields that are sent only if they differ, with their defaults. Even unchanged, they need an operator.
SENT_IF_CHANGED: Document = {"dhcpRanges": [], "controllers": [], "returnByName": False, "router": False, "inDhcpRange": False}
ATTEMPTS_MAX = 10


class Task:
    """One run of a module, for one pool or claim."""

    def __init__(self, module: AnsibleModule, kind: str) -> None:
        self.module = module
        self.client = Client(module.params)
        self.name: str = checked_name("name", module.params["name"])
        self.collection = f"{kind}s"
        self.path = f"{kind}s/{self.name}"
        # The options that are set, as the API's fields. A pool may be a CIDR until `resolve_pools` has run.
        self.fields = to_api({name: value for name, value in module.params.items() if name not in COMMON_OPTIONS})

    def resolve_pools(self) -> None:
        """Replaces each pool that is given by its CIDR with its name."""
        for fields in self.fields, self.fields.get("nodeBlock", {}):
            for field in fields.keys() & {"pool", "parent"}:
                if is_cidr(fields[field]):
                    fields[field] = self._pool_with(fields[field])

    def _pool_with(self, cidr: str) -> str:
        pools = self.client.items("pools", {"within": cidr})
        wanted = ip_network(cidr, strict=False)
        names: list[str] = [one["name"] for one in pools if wanted in map(ip_network, one["status"]["allocatedCIDRs"])]
        if not names:
            raise IpamdError(f"No pool of the tenant {self.client.tenant} has the CIDR {cidr}.", {"code": "pool_not_found"})
        if len(names) > 1:
            raise IpamdError(f"The pools {', '.join(names)} all have the CIDR {cidr}. Give the pool's name instead.")
        return names[0]

    def write(self, method: str, path: str, body: Document | None = None, seen: Document | None = None) -> Document:
        """A write, or its dry run in check mode. With `seen`, only if the object has not changed since it was read."""
        query = {"dryRun": "true"} if self.module.check_mode else {}
        try:
            answer: Document = self.client.request(method, path, body, query, seen["status"]["revision"] if seen else None)
        except IpamdError as error:
            if not (self.module.check_mode and body and lacks_vlan_source(body.get("vlan"), error)):
                raise
            self.module.warn(f"{error} Check mode assumes that an earlier task provides the VLAN or its domain.")
            answer = self.write(method, path, {field: value for field, value in body.items() if field != "vlan"}, seen)
            answer["vlan"], answer["status"]["vlan"] = body["vlan"], None
        return answer

    def changes(self, current: Document) -> Document:
        """The fields to send for an object, which is empty if it is new."""
        same = {field for field, default in SENT_IF_CHANGED.items() if self.fields.get(field) == current.get(field, default)}
        fields = {field: value for field, value in self.fields.items() if field not in same}
        # It concerns only the addresses that leave a range.
        if "dhcpRanges" not in fields or not current:
            fields.pop("dhcpGraceSeconds", None)
        return fields

    def create_request(self) -> Document:
        """In an edit, a null value removes a key. A new object just lacks it."""
        fields = {
            field: {key: one for key, one in value.items() if one is not None} if field in STRING_MAPS else value
            for field, value in self.changes({}).items()
        }
        return {"name": self.name, **fields}

    def create(self, prepare: Callable[[Task], None]) -> Document:
        try:
            self.resolve_pools()
            prepare(self)
            return self.write("POST", self.collection, self.create_request())
        except IpamdError as error:
            lacks_pool = error.code in ("pool_not_found", "no_pool_matches", "no_offering_pool")
            if not self.module.check_mode or not (lacks_pool or is_only_valid_as_edit(error)):
                raise
            missing = "pool" if lacks_pool else f"{self.collection[:-1]} {self.name}"
            self.module.warn(f"{error} Check mode assumes that an earlier task creates the {missing}.")
            return self.create_request()


def is_only_valid_as_edit(error: IpamdError) -> bool:
    """Whether a create was refused only because it does not say where the pool or claim gets its addresses."""
    problems = [(one["field"], one["problem"]) for one in error.problem.get("fields", [])]
    return bool(problems) and all(field in ("cidrs", "prefixLength", "pool") and text == "is missing" for field, text in problems)


def lacks_vlan_source(vlan: Any, error: IpamdError) -> bool:
    """Whether `next` has found no domain, or `sameAs` no pool with a VLAN."""
    if error.code == "pool_not_found":
        return bool(vlan == {"sameAs": error.problem.get("pool")})
    return any(one["field"] == "vlan" and "no VLAN" in one["problem"] for one in error.problem.get("fields", []))


def is_cidr(value: Any) -> bool:
    """Whether a value is an address with a prefix length."""
    try:
        ip_network(value, strict=False)
    except ValueError:
        return False
    return isinstance(value, str) and "/" in value


def to_api(options: Document) -> Document:
    """Options as API fields, whose names are in camel case."""
    fields = {}
    for name, value in options.items():
        # Ansible also passes an alias, whose value it has not converted.
        if value is None or not name.islower():
            continue
        if name in STRING_MAPS and isinstance(value, dict):
            value = {key: as_text(one) for key, one in value.items()}
        elif name in ("pool", "parent") and isinstance(value, str) and "/" in value and not is_cidr(value):
            tenant, _, pool = value.partition("/")
            value = {"tenant": tenant, "name": pool}
        elif name in ("pool_selector", "node_block", "reservations"):
            value = to_api(value)
        elif name in ("routes", "match_expressions"):
            value = [to_api(one) for one in value]
        first, *rest = name.split("_")
        fields[first + "".join(word.title() for word in rest)] = value
    return fields


def as_text(value: Any) -> Any:
    """YAML reads `12` as a number and `true` as a boolean. It does not keep the spelling of a float, so ipamd refuses those."""
    return str(value).lower() if isinstance(value, int) else value


def run(
    kind: str,
    options: Document,
    edit: Callable[[Task, Document], Document],
    delete: Callable[[Task, Document], None],
    results: Callable[[Document], Document],
    prepare: Callable[[Task], None] = lambda task: None,
    review: Callable[[Task, Document], None] = lambda task, document: None,
) -> None:
    """Runs a module. `results` gives the return values for an object's status, which may be empty. `prepare` may rewrite the
    fields before a create, an edit or a deletion. `review` may warn about the resulting object."""
    module = AnsibleModule(argument_spec={**COMMON_OPTIONS, **options}, supports_check_mode=True)
    try:
        task = Task(module, kind)
        before, after = _converge(task, prepare, edit, delete)
        if after is not None:
            review(task, after)
    except IpamdError as error:
        module.fail_json(msg=str(error), problem=error.problem)
    diff = {"before": _shown(before, results), "after": _shown(after, results)}
    status = (after or {}).get("status", {})
    module.exit_json(changed=diff["before"] != diff["after"], diff=diff, **{kind: after}, **results(status))


def _converge(
    task: Task,
    prepare: Callable[[Task], None],
    edit: Callable[[Task, Document], Document],
    delete: Callable[[Task, Document], None],
) -> tuple[Document | None, Document | None]:
    """Returns the object before and after. A write that meets a concurrent change, or its own lost attempt, starts over."""
    before = current = task.client.find(task.path)
    for attempt in range(1, ATTEMPTS_MAX + 1):
        try:
            if current is not None:
                task.resolve_pools()
                prepare(task)
            if task.module.params["state"] == "present":
                return before, task.create(prepare) if current is None else edit(task, current)
            # A later object of that name is not the one that this task was asked to delete.
            if current is not None and _identity(current) == _identity(before or {}):
                delete(task, current)
            break
        except IpamdError as error:
            is_gone = current is not None and error.code == f"{task.collection[:-1]}_not_found"
            if attempt == ATTEMPTS_MAX or not (is_gone or error.code in ("revision_mismatch", "already_exists")):
                raise
        current = task.client.find(task.path)
    return before, None


def _identity(document: Document) -> Any:
    status = document.get("status", {})
    return status.get("generation", status.get("createdAt"))


def _shown(document: Document | None, results: Callable[[Document], Document]) -> Document:
    """An object's configuration and addresses, without the counters that other clients change."""
    if document is None:
        return {}
    addresses = {name: value for name, value in results(document.get("status", {})).items() if value is not None}
    return {**document, "status": addresses}

"""The operator, who follows docs/guides/backup.md. Keep the two in step."""

import csv
import io
import json
import re

from .pods import HOSTS

ATTEMPTS_MAX = 3


def table(rows):
    text = io.StringIO()
    writer = csv.DictWriter(text, list(dict.fromkeys(column for row in rows for column in row)), lineterminator="\n")
    writer.writeheader()
    writer.writerows(rows)
    return text.getvalue() if rows else ""


class Operator:
    def __init__(self, site, http, dhcp, pods, terraform):
        self.site, self.http, self.dhcp, self.pods, self.terraform = site, http, dhcp, pods, terraform
        self.pools_at_backup, self.pools_at_loss, self.opened = [], [], []
        # By tenant, then by file name.
        self.exports = {}
        # The fixed hosts that the table omits because the backup has them, and the leases that it lists after a conflict.
        self.omitted, self.disputed = set(), set()

    def attempt(self, *arguments):
        done = self.site.node.run("ipamctl", *arguments)
        shown = "" if "export" in arguments else done.stdout
        self.site.record.note(f"ipamctl {' '.join(arguments)} -> {done.returncode}\n{shown}{done.stderr}")
        return done

    def ipamctl(self, *arguments):
        done = self.attempt(*arguments)
        assert done.returncode == 0, f"unfinished: {done.stderr}"
        return done.stdout

    def back_up(self):
        self.ipamctl("cluster", "backup", "ipamd.backup")
        self.pools_at_backup = list(self.site.pools.values())
        if self.site.chance(0.5):
            self.omitted.update(self.dhcp.fixed_hosts())

    def lose_cluster(self):
        """Some sites have current exports."""
        site = self.site
        for tenant in site.tenants:
            kinds, form = site.pick([[], [], [], ["pools"], ["pools", "claims"]]), site.pick(["csv", "json"])
            self.exports[tenant] = {
                kind: {f"{kind}-export.{form}": self.ipamctl("-t", tenant, "export", kind, "--format", form)} for kind in kinds
            }
        self.pools_at_loss = list(site.pools.values())
        site.node.kill()

    def restore(self):
        done = self.site.node.run("ipamd", "restore", "--from", "ipamd.backup", "--data-dir", "restored")
        assert done.returncode == 0, done.stderr
        self.site.node.start("restored")

    def open_new_pools(self):
        for pool in self.site.pools.values():
            if not pool.parent and pool not in self.pools_at_loss + self.opened:
                self.ipamctl("-t", pool.tenant, "pool", "drain", pool.name, "--end")
                self.opened.append(pool)

    def recover(self):
        """The guide's procedure. It yields wherever the clients can act between two commands."""
        self.repeat_changes()
        yield
        for tenant in list(self.exports):
            yield from self.recover_tenant(tenant)
            yield
        yield from self.wait_for_hosts()
        self.ipamctl("cluster", "recover", "--end", "--yes")

    def check_recovery_ended(self):
        recovery = self.site.node.request("GET", "cluster/recovery?consistency=linearizable")[1]
        assert (recovery["active"], recovery["closedPools"]) == (False, 0), f"unfinished: {recovery}"

    def repeat_changes(self):
        site = self.site
        existing = [tenant["name"] for tenant in site.node.items("tenants")]
        for tenant in site.tenants:
            if tenant not in existing:
                self.ipamctl("tenant", "create", tenant)
        for pool in self.pools_at_backup:
            status, restored = site.node.request("GET", pool.path)
            current = site.pools.get(pool.name)
            if current is pool:
                if restored["status"]["allocatedCIDRs"] != [str(pool.block)]:
                    self.ipamctl("-t", pool.tenant, "pool", "resize", pool.name, "--to", str(pool.block))
                self.repeat_settings(pool)
            elif status == 200 and (current in [None, *self.pools_at_loss] or current.tenant != pool.tenant):
                self.ipamctl("-t", pool.tenant, "pool", "delete", pool.name, "--cascade", "--yes")

    def repeat_settings(self, pool):
        if pool.dhcp_ranges or pool.routes:
            settings = {"dhcpRanges": [str(one) for one in pool.dhcp_ranges], "routes": pool.routes}
            assert self.site.send("PATCH", pool.path, settings), f"unfinished: the settings of {pool.name} cannot be repeated"

    def recover_tenant(self, tenant):
        flags = ["--keep-closed"] if tenant == self.site.pod_tenant else []
        for attempt in range(ATTEMPTS_MAX):
            files = self.save(tenant, self.evidence(tenant))
            if not files:
                return
            if attempt == 0:
                yield
            dry = self.attempt("-t", tenant, "cluster", "recover", "--dry-run", *flags, *files)
            done = self.attempt("-t", tenant, "cluster", "recover", *flags, *files)
            assert dry.returncode == done.returncode, "the dry run decided otherwise"
            if done.returncode == 0:
                return
            # The operator finds out who has the addresses of the conflicts, and replaces exports that are out of date.
            conflicts = [line for line in done.stdout.splitlines() if line.startswith("conflict")]
            assert not any(" pods.host-" in line for line in conflicts), f"an export contradicts an agent: {conflicts}"
            addresses = re.findall(r"\d+\.\d+\.\d+\.\d+", " ".join([*conflicts, done.stderr]))
            self.disputed.update(lease for lease in self.dhcp.active() if str(lease.address) in addresses)
            advice = r"(?:pool \S+ has|the pod's claim) (\S+) .*, or release that claim"
            for name in re.findall(advice, done.stdout):
                self.release_if_unused(tenant, name)
            self.exports[tenant] = {}
            if attempt == 0:
                yield
        raise AssertionError(f"unfinished: {conflicts or done.stderr}")

    def release_if_unused(self, tenant, name):
        """Follows the advice of a conflict, unless the claim of that name is the true one."""
        status, claim = self.site.node.request("GET", f"tenants/{tenant}/claims/{name}")
        if status != 200:
            return
        users = self.site.record.hosts_in(claim["status"]["allocatedCIDR"])
        if not any(user.endswith(f" {name}") for user in users):
            self.ipamctl("-t", tenant, "claim", "release", name, "--yes")

    def evidence(self, tenant):
        exports = self.exports[tenant]
        pools = [pool for pool in self.site.pools.values() if pool.tenant == tenant and pool.request]
        pool_rows = [self.pool_row(pool) for pool in pools if pool not in self.pools_at_backup]
        leases = [one for one in self.dhcp.active() if one in self.disputed or (one.claim and one not in self.omitted)]
        rows = [holder.row() for holder in self.http.claims + leases if holder.pool.tenant == tenant]
        files = exports.get("pools", {"pools.csv": table(pool_rows)}) | exports.get("claims", {"in-use.csv": table(rows)})
        return files | self.dhcp.files(tenant) | self.terraform.files(tenant)

    def pool_row(self, pool):
        row = {"name": pool.name, "cidrs": pool.block, "parent": pool.parent}
        row["gateway"] = pool.block[1] if pool.has_gateway else "off"
        return row | ({"dhcpRanges": ";".join(map(str, pool.dhcp_ranges))} if pool.dhcp_ranges else {})

    def save(self, tenant, files):
        """Writes the files that have content, and returns their paths in any order."""
        files = {f"{tenant}/{name}": text for name, text in files.items() if text}
        for name, text in files.items():
            path = self.site.node.directory / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
            if not name.endswith((".tfstate", ".json")):
                self.site.record.note(f"{name}:\n{text}")
        return self.site.random.sample(list(files), len(files))

    def wait_for_hosts(self):
        """An agent runs only if the status gives a reason to wait for it."""
        for _ in range(ATTEMPTS_MAX):
            tenants = json.loads(self.ipamctl("cluster", "recover", "--status", "-o", "json"))["tenants"]
            conflicts = {host["node"]: host.get("conflicts") for tenant in tenants for host in tenant["hosts"]}
            waiting = {host for tenant in tenants for host in tenant["waitingFor"]}
            waiting |= {pod.host for pod in self.pods.running if pod.host not in conflicts}
            waiting |= {host for host in HOSTS if conflicts.get(host)}
            if not waiting:
                return
            for host in sorted(waiting):
                self.pods.run_agent(host)
            yield
        raise AssertionError(f"unfinished: still waiting for {sorted(waiting)}: {conflicts}")

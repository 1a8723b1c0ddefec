"""After a restore, no address has two users and no user is renumbered.

In each random history, HTTP clients, pods, Terraform and DHCP servers take turns in shared pools. The cluster is restored from an
earlier backup, the clients go on, and the operator follows the guide. A record outside ipamd checks each address.

RESTORE_HISTORIES=FIRST-LAST selects the seeds, and PATH the binaries. Terraform chooses the order of its steps, so a seed may not
repeat a history exactly.
"""

import os
import shutil
from ipaddress import ip_network

import pytest
from restore.dhcp import Dhcp
from restore.http_clients import HttpClients
from restore.node import Node
from restore.operator import Operator
from restore.pods import Pods
from restore.record import Record
from restore.site import Site
from restore.terraform import Terraform

FIRST, LAST = map(int, os.environ.get("RESTORE_HISTORIES", "1-3").split("-"))


class History:
    def __init__(self, site):
        self.site, self.record = site, site.record
        self.http, self.dhcp, self.pods, self.terraform = HttpClients(site), Dhcp(site), Pods(site), Terraform(site)
        self.operator = Operator(site, self.http, self.dhcp, self.pods, self.terraform)

    def run(self):
        site, http, dhcp, pods, terraform, operator = self.site, self.http, self.dhcp, self.pods, self.terraform, self.operator
        # The weight of each action.
        offline = {dhcp.lease: 4, dhcp.expire: 1, pods.delete: 3}
        clients = offline | {http.claim: 6, http.repeat: 3, http.release: 3, http.create_pool: 2, http.delete_pool: 1}
        clients |= {dhcp.add_fixed_host: 3, dhcp.remove_fixed_host: 2, pods.add: 6}
        usual = clients | {dhcp.add_range: 1.5, dhcp.replace_network_card: 1, http.widen_pool: 0.5, http.add_route: 0.5}
        releases = {http.release: 1, http.delete_pool: 1, pods.delete: 1, dhcp.remove_fixed_host: 1}
        recovering = clients | {http.repeat: 6, pods.run_agent: 4, operator.open_new_pools: 3, terraform.change: 1}

        site.node.start("original")
        http.create_first_pools()
        dhcp.add_range()
        site.act("before the backup", usual | dict.fromkeys(releases, 0.5), 40, terraform.change)
        operator.back_up()
        site.act("releases that the backup lacks", releases, 10)
        site.act("after the backup", usual | {terraform.change: 0.5}, 50, terraform.change)
        operator.lose_cluster()
        site.act("without a cluster", offline, 2)
        operator.restore()
        site.act("after the restore", recovering, 12, site.pick([terraform.apply, terraform.change, http.repeat]))
        for _ in operator.recover():
            site.act("during the recovery", recovering, 6)

        self.record.note("== the recovery has ended")
        with pods.all_agents():
            terraform.check()
        site.act("after the recovery", clients | {terraform.change: 1}, 20)
        self.record.note("== final checks")
        http.check()
        pods.check()
        dhcp.check()
        while dhcp.lease():
            pass
        site.fill_pools()
        operator.check_recovery_ended()


@pytest.mark.parametrize("seed", range(FIRST, LAST + 1))
@pytest.mark.smoke
def test_nothing_in_use_is_given_away_after_a_restore(tmp_path, seed):
    site = Site(Node(tmp_path), seed)
    try:
        History(site).run()
    finally:
        site.node.kill()
        for data in ("original", "restored"):
            shutil.rmtree(tmp_path / data, ignore_errors=True)
        print(f"RESTORE_HISTORIES={seed}-{seed}", *site.record.log, sep="\n")
    assert not site.record.violations, f"seed {seed}"


@pytest.mark.smoke
def test_the_record_notices_a_second_user_and_a_new_address():
    record, subnet = Record(), ip_network("10.0.0.0/28")
    record.use_subnet("pool", subnet)
    record.use("a", "10.0.0.1", subnet)
    record.release("a")
    record.use("b", "10.0.0.1", subnet)
    record.use("b", "10.0.0.1", subnet)
    record.use("c", "10.0.0.0/30", subnet)
    record.use("b", "10.0.0.8", subnet)
    record.use("d", "10.0.0.9", subnet.supernet())
    assert record.violations == [
        "two users: c got 10.0.0.0/30, and b has 10.0.0.1/32",
        "renumbered: b had 10.0.0.1/32, and got 10.0.0.8/32",
        "two users: d got 10.0.0.9/32, and pool has 10.0.0.0/28",
    ]

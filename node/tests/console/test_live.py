"""Live updates with many tabs, and when nodes fail."""

import re

import pytest
from launcher import Dev
from playwright.sync_api import expect
from steps import cell, expect_cell, fill, follow, press, selection


def test_ten_tabs_stay_live_on_an_open_cluster_over_http_1(context):
    with Dev("--nodes=1") as dev:
        tabs = [context.new_page() for _ in range(10)]
        for tab in tabs:
            tab.goto(f"{dev.urls[1]}/ui/#/acme-corp/pools/dmz?select=10.20.43.0/28")
            expect_cell(tab, "10.20.43.0/28", "free")
        press(tabs[-1], "Assign or reserve…")
        fill(selection(tabs[-1]), Name="tenth")
        press(tabs[-1], "Assign this block")
        for tab in tabs:
            expect_cell(tab, "10.20.43.0/28", "assigned to tenth")
            expect(tab.get_by_role("region", name="Recent changes")).to_contain_text("assigned to tenth")


@pytest.mark.smoke
def test_the_console_goes_on_after_the_leader_is_killed(visit, cluster, tenant):
    leader = cluster.request("GET", "cluster")["leader"]
    follower, third = (node for node in cluster.urls if node != leader)
    survivor, orphan = visit(f"{tenant}/pools/lan", node=follower), visit(f"{tenant}/pools/lan", node=leader)
    expect(orphan.get_by_text("3 of 3 nodes")).to_be_visible()
    expect_cell(orphan, "10.0.5.0/24", "free")

    cluster.kill(leader)
    expect(orphan.locator("#banner")).to_contain_text(re.compile(f"not responding.*node {follower}"))
    expect(survivor.get_by_text("2 of 3 nodes")).to_be_visible()
    cell(survivor, "10.0.5.0/24").click()
    press(survivor, "Assign or reserve…")
    fill(selection(survivor), Name="after")
    expect(selection(survivor)).to_contain_text("You will get")
    press(survivor, "Assign this block")
    expect_cell(survivor, "10.0.5.0/24", "assigned to after")
    follow(survivor, "Cluster")
    expect(survivor.get_by_role("main")).to_contain_text(f"Node {leader} is unreachable")

    cluster.kill(third)
    expect(survivor.locator("#banner")).to_contain_text("not in sync")
    expect(survivor.get_by_role("main")).to_contain_text("Writes need a majority")

    cluster.restart(leader)
    cluster.restart(third)
    cluster.shell(f"ipamctl --endpoint {cluster.urls[follower]} cluster backup - >/dev/null")
    expect(survivor.get_by_role("main")).to_contain_text("The cluster is healthy")
    expect_cell(orphan, "10.0.5.0/24", "assigned to after")
    expect(orphan.locator("#banner")).to_be_empty()

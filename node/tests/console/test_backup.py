"""The backups on the cluster's page."""

import re
from contextlib import ExitStack

from launcher import Dev, Process
from playwright.sync_api import expect
from steps import follow


def stat(page, label):
    return page.locator(".stats > div").filter(has_text=label).get_by_role("definition")


def test_the_cluster_page_shows_the_last_backup_and_the_lag(context, tmp_path):
    with ExitStack() as cleanup:
        url = cleanup.enter_context(Dev("--nodes=1")).urls[1]
        page = context.new_page()
        page.goto(f"{url}/ui/#/demo")
        follow(page, "Cluster")
        expect(stat(page, "last full backup")).to_have_text("Never")
        expect(stat(page, "continuous backup")).to_have_text("Off")
        expect(page.get_by_role("main")).to_contain_text("no recent backup")

        follower = ["ipamctl", "--endpoint", url, "cluster", "backup", "--follow", tmp_path / "backup"]
        cleanup.enter_context(Process(tmp_path / "follower.log", *follower))
        expect(stat(page, "last full backup")).to_have_text(re.compile(r"^\d+ s ago$"))
        expect(stat(page, "continuous backup")).to_have_text(re.compile(r"^\d s behind$"))
        expect(page.get_by_role("main")).not_to_contain_text("no recent backup")


def test_old_backups_cause_warnings(context, visit, cluster, tenant):
    status = cluster.request("GET", "cluster")
    context.route("**/v1/cluster", lambda route: route.fulfill(json=status))
    page = visit(f"{tenant}/pools/lan")
    follow(page, "Cluster")
    hour = 3_600_000
    missing, behind = "The cluster has no recent backup.", "The continuous backup is behind."
    for backup, last, lag, warnings in [
        ({"lastFullAgeMs": 25 * hour}, "1 d ago", "Off", []),
        ({"lastFullAgeMs": 27 * hour}, "1 d ago", "Off", [missing]),
        ({"lastFullAgeMs": 27 * hour, "followerLagMs": 59_000}, "1 d ago", "59 s behind", []),
        ({"lastFullAgeMs": hour, "followerLagMs": 61_000}, "1 h ago", "1 min behind", [behind]),
        ({"lastFullAgeMs": hour, "followerLagMs": 8 * 24 * hour}, "1 h ago", "Off", []),
    ]:
        status["backup"] = backup
        expect(stat(page, "last full backup")).to_have_text(last)
        expect(stat(page, "continuous backup")).to_have_text(lag)
        expect(page.locator(".callout strong").filter(has_text="backup")).to_have_text(warnings)

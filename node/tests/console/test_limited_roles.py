"""Roles that are limited to pools: granting one, and what the console then offers."""

import pytest
from playwright.sync_api import expect
from steps import fill, follow, navigate, press, selection


@pytest.fixture
def site(cluster, tenant):
    """The subnets `lab` and `web` in `lan`, each with a host, and `rack` in `lab`."""
    for name, parent, cidr in [("lab", "lan", "10.0.1.0/24"), ("web", "lan", "10.0.2.0/24"), ("rack", "lab", "10.0.1.128/28")]:
        cluster.request("POST", f"tenants/{tenant}/pools", {"name": name, "parent": parent, "cidr": cidr})
    for pool, address in [("lab", "10.0.1.9"), ("web", "10.0.2.9")]:
        cluster.request("POST", f"tenants/{tenant}/claims", {"name": f"{pool}-host", "pool": pool, "cidr": address})
    return tenant


def sign_in(context, cluster, route, secret):
    page = context.new_page()
    page.goto(f"{cluster.urls[1]}/ui/#/{route}")
    fill(page, Token=secret)
    press(page, "Sign in")
    return page


def offered(page, route, title):
    """The buttons of a pool's page, and the entries of its menu."""
    navigate(page, route)
    expect(page.get_by_role("heading", level=1)).to_contain_text(title)
    return set(page.locator(".page-head .actions button").all_text_contents())


@pytest.mark.smoke
def test_a_colleague_gets_one_subnet(visit, cluster, context, site):
    page = visit(f"{site}/pools/lab")
    press(page, "More")
    page.get_by_role("menuitem", name="Give access").click()
    dialog = page.get_by_role("dialog")
    fill(dialog, Name=f"dana-{site}", Only_in="lba")
    expect(dialog.get_by_label("Only in", exact=True)).to_have_attribute("aria-invalid", "true")
    fill(dialog, Only_in="lab")
    expect(dialog).to_contain_text(f"--role user@{site} --pool lab")
    press(dialog, "Create token")
    secret = page.locator(".secret").text_content()
    navigate(page, f"{site}/access")
    expect(page.get_by_role("row").filter(has_text=f"dana-{site}")).to_contain_text(f"user in {site} (only lab)")

    dana = sign_in(context, cluster, site, secret)
    follow(dana.get_by_text("You are user in"), "lab")
    assert "Import a sheet" in offered(dana, f"{site}/pools/lab?select=10.0.1.9/32", "lab")
    expect(selection(dana).get_by_role("button", name="Release")).to_be_visible()
    press(selection(dana), "Move…")
    expect(dana.get_by_label("New subnet").locator("option")).to_contain_text(["Choose", "lab", "rack"])
    expect(dana.get_by_label("New subnet").locator("option")).to_have_count(3)
    assert "Import a sheet" in offered(dana, f"{site}/pools/rack", "rack")
    assert not {"Assign a block", "Import a sheet", "Edit subnet"} & offered(dana, f"{site}/pools/web?select=10.0.2.9/32", "web")
    expect(selection(dana)).to_contain_text("web-host")
    expect(selection(dana).get_by_role("button", name="Release")).to_have_count(0)


def test_a_limited_operator_reshapes_only_the_pools_below_its_own(cluster, context, site):
    roles = [{"role": "operator", "tenant": site, "pools": ["lab"]}]
    secret = cluster.request("POST", "tokens", {"name": f"operator-{site}", "roles": roles})["token"]
    page = sign_in(context, cluster, site, secret)
    expect(page.get_by_text("You are operator in")).to_be_visible()
    expect(page.get_by_role("button", name="Add a site")).to_have_count(0)
    own = offered(page, f"{site}/pools/lab", "lab")
    assert {"Edit site", "Rename", "Add a subnet"} <= own and not {"Resize", "Split", "Give access"} & own
    assert {"Resize", "Split"} <= offered(page, f"{site}/pools/rack", "rack")
    assert "Edit subnet" not in offered(page, f"{site}/pools/web", "web")

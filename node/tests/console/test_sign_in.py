"""Single sign-on with a real provider, through a load balancer in front of three secured nodes."""

import json
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import parse_qs, urlsplit

import pytest
from balancer import Balancer
from cluster import Cluster
from playwright.sync_api import expect
from steps import fill, press

# As Entra ID's, it has characters that need encoding.
SECRET = "s3cr3t~with+odd:chars%"
CONTINUE = "Continue with localhost"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    directory = tmp_path_factory.mktemp("sign-in")
    (directory / "secret").write_text(f"\ufeff{SECRET}\r\n")
    balancer = Balancer()
    command = [sys.executable, Path(__file__).with_name("provider.py"), directory, f"{balancer.url}/ui/"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as provider:
        try:
            issuer = provider.stdout.readline().strip()
            flag = f"{issuer},client=ipamd,secret={directory}/secret,scope=profile,scope=groups,subject=preferred_username"
            cluster = Cluster(directory / "cluster", "--jwt-issuer", flag)
            balancer.start(cluster)
            yield SimpleNamespace(cluster=cluster, issuer=issuer, url=f"{balancer.url}/ui/", directory=directory)
            cluster.stop()
            balancer.shutdown()
        finally:
            provider.kill()


@pytest.fixture
def binding(site):
    """The group `network` may claim in the tenant `demo`."""
    roles = [{"role": "user", "tenant": "demo"}]
    site.cluster.request("POST", "bindings", {"name": "network", "issuer": site.issuer, "group": "network", "roles": roles})


def log_in(page, user):
    page.get_by_label("Username").fill(user)
    page.get_by_label("Password").fill(user)
    press(page, "Log in")


def sign_in(context, site, user, hash=""):
    page = context.new_page()
    page.goto(site.url + hash)
    press(page, CONTINUE)
    log_in(page, user)
    return page


def stored_token(page):
    return page.evaluate("sessionStorage.getItem('ipamd.token')")


def test_a_group_gives_a_role_until_its_binding_is_deleted(context, site, binding):
    urls = []
    context.on("request", lambda request: urls.append(request.url))
    page = sign_in(context, site, "dana", "#/demo/pools/pods?tab=free")
    expect(page.locator(".user")).to_have_text("Dana Müller · user")
    expect(page).to_have_url(f"{site.url}#/demo/pools/pods?tab=free")
    expect(page.get_by_role("link", name="Access")).to_have_count(0)
    press(page, "Assign a block")
    fill(page.get_by_role("dialog"), Name="by-dana")
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog")).to_have_count(0)
    assert site.cluster.request("GET", "tenants/demo/history?claim=by-dana")["items"][0]["fromBy"] == "subject:dana"
    page.evaluate("location.assign('#/demo')")

    site.cluster.request("DELETE", "bindings/network")
    expect(page.get_by_role("alert")).to_contain_text(
        f"Issuer{site.issuer}SubjectdanaJWT claimpreferred_usernameGroupsnetworkstaff"
    )
    assert "pods" not in page.content()
    site.cluster.shell(
        f"ipamctl --endpoint {site.cluster.urls[1]} binding create dana --issuer {site.issuer} --subject dana --role viewer@demo"
    )
    press(page, "Check again")
    expect(page.locator(".user")).to_have_text("Dana Müller · viewer")

    signature = stored_token(page).split(".")[2]
    press(page, "Sign out")
    expect(page.get_by_role("button", name=CONTINUE)).to_be_visible()
    assert page.evaluate("sessionStorage.length") == 0
    logs = [file.read_text() for file in site.directory.glob("cluster/*.log")]
    (code,) = [parse_qs(urlsplit(url).query)["code"][0] for url in urls if "?code=" in url]
    assert len(logs) == 3 and "subject:dana" in "".join(logs)
    assert not [text for text in [*logs, *urls] if signature in text or SECRET in text]
    assert not [text for text in logs if code in text]


def test_somebody_without_a_binding_sees_their_groups_as_text(context, site):
    page = sign_in(context, site, "omar")
    expect(page.get_by_role("alert")).to_contain_text("SubjectomarJWT claimpreferred_usernameGroups<b>operators</b>")


@pytest.mark.smoke
def test_a_forged_state_a_replayed_code_and_another_site_are_refused(context, site, binding):
    requests = []
    context.on("request", lambda request: requests.append(request))
    page = sign_in(context, site, "dana")
    press(page, "Sign out")
    (callback,) = [request.url for request in requests if "?code=" in request.url]
    (exchange,) = [request.post_data_json for request in requests if request.method == "POST" and "v1/sign-in" in request.url]
    (authorization,) = {request.url for request in requests if request.url.startswith(f"{site.issuer}/authorize")}
    expect(page.get_by_role("button", name=CONTINUE)).to_be_visible()

    # A fresh, valid code, which another browser asked for.
    other = context.request.get(authorization, max_redirects=0).headers["location"]
    attempt = {"issuer": site.issuer, "clientId": "ipamd", "verifier": exchange["codeVerifier"], "nonce": "other", "hash": ""}
    state = parse_qs(urlsplit(other).query)["state"][0]
    for url, pending, refusal in [
        (callback, None, "not started in this tab"),
        (other, attempt | {"state": "mine"}, "not started in this tab"),
        (f"{other}&iss=https://other.example", attempt | {"state": state}, "another provider"),
        (other, attempt | {"state": state, "hash": "///other.example"}, "does not belong to this sign-in"),
        (callback, attempt | {"state": state}, "invalid_grant"),
    ]:
        page.evaluate("(text) => sessionStorage.setItem('ipamd.sign-in', text)", json.dumps(pending))
        page.goto(url)
        expect(page.get_by_role("alert")).to_contain_text(refusal)
        assert page.url.split("#")[0] == site.url and not stored_token(page)

    for change, status, refusal in [
        ({}, 401, "invalid_grant"),
        ({"redirectUri": "https://other.example/ui/"}, 422, "redirectUri is another address"),
        ({"issuer": site.url}, 422, "issuer is not configured"),
    ]:
        origin = {"origin": site.url.removesuffix("/ui/")}
        response = context.request.post(f"{site.url}../v1/sign-in", data=exchange | change, headers=origin)
        assert (response.status, refusal in response.text()) == (status, True), response.text()


def test_a_response_without_the_promised_iss_and_a_token_of_another_client_are_refused(context, site, binding):
    page = sign_in(context, site, "lent")
    expect(page.get_by_role("alert")).to_contain_text("issued to another client")
    assert not stored_token(page)

    context.clear_cookies()
    with page.expect_request(f"{site.issuer}/authorize/**") as authorization:
        press(page, CONTINUE)
    state = parse_qs(urlsplit(authorization.value.url).query)["state"][0]
    expect(page.get_by_label("Username")).to_be_visible()
    page.goto(f"{site.url}?code=any&state={state}")
    expect(page.get_by_role("alert")).to_contain_text("lacks the parameter iss")


def test_a_half_filled_form_survives_the_expiry_of_the_token(context, site, binding):
    responses = []
    context.on("response", lambda response: responses.append(response))
    page = sign_in(context, site, "late", "#/demo/pools/pods")
    expect(page.get_by_role("alert")).to_contain_text("it has expired")
    (expired,) = [it.json()["idToken"] for it in responses if it.request.method == "POST" and "v1/sign-in" in it.url]
    context.clear_cookies()
    press(page, CONTINUE)
    log_in(page, "dana")
    press(page, "Assign a block")
    fill(page.get_by_role("dialog"), Name="survivor", Note="typed before")

    page.evaluate("(token) => sessionStorage.setItem('ipamd.token', token)", expired)
    again = page.get_by_role("dialog", name="Sign in again")
    expect(again).to_contain_text("it has expired")
    page.keyboard.press("Escape")
    page.keyboard.press("Escape")
    context.clear_cookies()
    with context.expect_page() as popup:
        press(again, CONTINUE)
    with popup.value.expect_event("close"):
        log_in(popup.value, "dana")
    expect(again).to_have_count(0)
    press(page.get_by_role("dialog"), "Assign")
    expect(page.get_by_role("dialog")).to_have_count(0)
    assert site.cluster.request("GET", "tenants/demo/claims/survivor")["description"] == "typed before"


def test_a_wrong_or_missing_secret_is_explained_without_its_path(context, site):
    file = site.directory / "secret"
    right = file.read_bytes()
    try:
        file.write_text("wrong")
        page = sign_in(context, site, "dana")
        expect(page.get_by_role("alert")).to_contain_text("invalid_client. Ask an administrator")
        file.unlink()
        press(page, CONTINUE)
        expect(page.get_by_role("alert")).to_contain_text("secret= must name a readable file")
        assert str(site.directory) not in page.content()
    finally:
        file.write_bytes(right)

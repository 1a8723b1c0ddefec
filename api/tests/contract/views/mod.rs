//! Tests of the response types: their exact JSON, the round trip through parsing, and sending them back as requests.

mod pools;
mod reply;
mod samples;
mod watch;

use api::problem::Viewer;
use api::requests::{PoolCreate, TenantCreate};
use api::scalar::{Decimal, Hex128, Time};
use api::views;
use expect_test::{Expect, expect};
use ipam_types::count::Count;
use ipam_types::view::{LookupView, Phase, Purpose};
use serde::Serialize;
use serde::de::DeserializeOwned;

use samples::{
    parse_name, parse_prefix, sample_allocation, sample_child_pool, sample_claim, sample_root_pool,
    sample_tenant,
};

/// Each member on a line, and each of `status`.
fn format_one_member_per_line(pretty: &str) -> String {
    let (mut text, mut in_status) = (String::new(), false);
    for line in pretty.lines() {
        let member = line.trim_start();
        let closes = member.starts_with([']', '}']);
        let begins = match line.len() - member.len() {
            0 => true,
            2 => !closes || in_status,
            4 => in_status && !closes,
            _ => false,
        };
        if line.len() - member.len() == 2 {
            in_status = member == "\"status\": {";
        }
        if begins && !text.is_empty() {
            text.push('\n');
        } else if text.ends_with(',') {
            text.push(' ');
        }
        text.push_str(if begins { line } else { member });
    }
    text
}

/// The JSON is the expected one, and the client reads the same view from it.
pub(crate) fn assert_json_round_trip<
    T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug,
>(
    view: &T,
    expected: &Expect,
) {
    let text = serde_json::to_string_pretty(view).unwrap();
    expected.assert_eq(&format_one_member_per_line(&text));
    assert_eq!(&serde_json::from_str::<T>(&text).unwrap(), view);
}

#[test]
fn tenant_is_rendered_as_json() {
    assert_json_round_trip(
        &views::Tenant::from(&sample_tenant()),
        &expect![[r#"
            {
              "name": "acme",
              "labels": {"env": "prod"},
              "quota": {"claims": 100},
              "status": {
                "usage": {"pools": 1, "claims": 2, "ipv4Addresses": 258, "ipv6Prefixes64": 0},
                "revision": 3,
                "createdAt": "2026-03-01T12:00:00.000Z",
                "updatedAt": "2026-03-01T12:00:00.000Z"
              }
            }"#]],
    );
}

#[test]
fn claim_is_rendered_as_json() {
    assert_json_round_trip(
        &views::Claim::from(&sample_claim()),
        &expect![[r#"
            {
              "name": "web-1",
              "pool": "p",
              "owner": "node-7/eth0",
              "labels": {"env": "prod"},
              "status": {
                "phase": "Allocated",
                "allocatedCIDR": "10.0.1.5/32",
                "address": "10.0.1.5/16",
                "subnet": "10.0.0.0/16",
                "gateway": "10.0.0.1",
                "routes": [{"dst": "0.0.0.0/0", "gw": "10.0.0.1", "priority": 100}],
                "dns": {"nameservers": ["10.0.0.53"], "search": ["example"]},
                "mtu": 1450,
                "parameters": {"vlan": "7"},
                "vlan": 7,
                "pool": "p",
                "generation": 7,
                "returned": false,
                "allocatedAt": "2026-03-01T12:00:00.123Z",
                "firstAllocatedAt": "2026-03-01T12:00:00.123Z",
                "revision": 9,
                "conditions": [{"type": "Allocated", "status": "True", "reason": "AllocationSucceeded", "message": "10.0.1.5/32 from pool p", "lastTransitionTime": "2026-03-01T12:00:00.123Z"}]
              }
            }"#]],
    );
}

#[test]
fn items_listed_across_tenants_name_their_tenant() {
    let whose = |document: serde_json::Value| document["tenant"].clone();
    let shown = |view: &_| serde_json::to_value(views::Claim::with_tenant(view)).unwrap();
    assert_eq!(whose(shown(&sample_claim())), "acme");
    let pool = serde_json::to_value(views::Pool::with_tenant(&sample_root_pool())).unwrap();
    assert_eq!(whose(pool), "acme");
    let held = |view: &_| serde_json::to_value(views::Allocation::of(view, Viewer::Admin)).unwrap();
    assert_eq!(whose(held(&sample_allocation())), "acme");
    let mut guest = sample_allocation();
    guest.claim = Some((parse_name("umbrella"), parse_name("open")));
    let guest = held(&guest);
    assert_eq!(guest["claim"], "open");
    assert_eq!(guest["owner"], "node-7/eth0");
    assert_eq!(
        guest["pool"],
        serde_json::json!({"tenant": "acme", "name": "p"})
    );
    assert_eq!(whose(guest), "umbrella");
    let mut reserved = sample_allocation();
    (reserved.claim, reserved.purpose) = (None, Purpose::Reservation);
    assert_eq!(whose(held(&reserved)), "acme");
    let other = parse_name("umbrella");
    let seen = views::Allocation::of(&reserved, Viewer::Tenant(&other));
    assert_eq!(
        seen.tenant, None,
        "a reservation is hidden from other tenants"
    );
}

#[test]
fn released_claim_is_rendered_as_json() {
    let mut view = sample_claim();
    view.phase = Phase::Released;
    view.released_at_ms = Some(1_772_366_500_000);
    view.reclaim_at_ms = Some(1_772_366_500_000);
    let status = views::Claim::from(&view).status;
    assert_eq!(serde_json::to_value(&status).unwrap()["phase"], "Released");
    assert_eq!(status.reclaim_at, status.released_at);
    let condition = &status.conditions[0];
    assert_eq!(
        [&*condition.kind, &condition.status, &condition.reason],
        ["Allocated", "False", "Released"]
    );
    assert_eq!(Some(condition.last_transition_time), status.released_at);
}

#[test]
fn allocation_of_another_tenant_hides_its_holder() {
    assert_json_round_trip(
        &views::Allocation::of(&sample_allocation(), Viewer::Tenant(&parse_name("acme"))),
        &expect![[r#"
        {
          "cidr": "10.0.1.5/32",
          "family": "IPv4",
          "space": "default",
          "pool": "p",
          "purpose": "Claim",
          "claim": "web-1",
          "owner": "node-7/eth0",
          "phase": "Allocated",
          "generation": 7,
          "allocatedAt": "2026-03-01T12:00:00.123Z",
          "revision": 9
        }"#]],
    );
    let mut foreign = sample_allocation();
    foreign.claim = Some((parse_name("umbrella"), parse_name("secret")));
    assert_json_round_trip(
        &views::Allocation::of(&foreign, Viewer::Tenant(&parse_name("acme"))),
        &expect![[r#"
        {
          "cidr": "10.0.1.5/32",
          "family": "IPv4",
          "space": "default",
          "pool": "p",
          "purpose": "Claim",
          "tenant": "umbrella",
          "phase": "Allocated",
          "generation": 7,
          "allocatedAt": "2026-03-01T12:00:00.123Z",
          "revision": 9
        }"#]],
    );
}

#[test]
fn lookup_names_the_chain_of_pools_and_the_claim() {
    let view = LookupView {
        by: None,
        query: parse_prefix("10.0.1.5/32"),
        pools: vec![
            (parse_name("shared"), parse_name("root")),
            (parse_name("acme"), parse_name("p")),
        ],
        allocation: Some(sample_allocation()),
        held_in_part: false,
        claim: Some(Box::new(sample_claim())),
    };
    let lookup = views::Lookup::of(
        &view,
        &parse_name("default"),
        Viewer::Tenant(&parse_name("acme")),
        9,
    );
    let shown = serde_json::to_value(&lookup).unwrap();
    assert_eq!(
        shown["pools"],
        serde_json::json!([{ "tenant": "shared", "name": "root" }, "p"])
    );
    assert_eq!(shown["claim"]["labels"]["env"], "prod");
    assert_eq!(shown.get("heldInPart"), None);
    let in_part = LookupView {
        allocation: None,
        claim: None,
        held_in_part: true,
        ..view.clone()
    };
    let in_part = views::Lookup::of(&in_part, &parse_name("default"), Viewer::Admin, 9);
    assert_eq!(serde_json::to_value(&in_part).unwrap()["heldInPart"], true);
    let other = views::Lookup::of(
        &view,
        &parse_name("default"),
        Viewer::Tenant(&parse_name("umbrella")),
        9,
    );
    assert_eq!((other.claim, other.allocation.unwrap().claim), (None, None));
}

#[test]
fn list_free_digest_and_health_views_are_rendered_as_json() {
    let list = views::List {
        items: vec![1, 2],
        next_page_token: Some("1.ab.cd".to_owned()),
        revision: 9,
    };
    assert_eq!(
        serde_json::to_string(&list).unwrap(),
        r#"{"items":[1,2],"nextPageToken":"1.ab.cd","revision":9}"#
    );
    let free = views::Free {
        items: vec![api::scalar::Cidr(parse_prefix("192.168.12.0/22"))],
        count: Some(Decimal(Count::MAX)),
        revision: 9,
    };
    let text = r#"{"items":["192.168.12.0/22"],"count":"340282366920938463463374607431768211456","revision":9}"#;
    assert_eq!(serde_json::to_string(&free).unwrap(), text);
    let digest = views::Digest {
        revision: 9,
        index: 12,
        digest: Hex128(0xabc),
    };
    let text = r#"{"revision":9,"index":12,"digest":"00000000000000000000000000000abc"}"#;
    assert_eq!(serde_json::to_string(&digest).unwrap(), text);
    let health = views::Health::of(vec!["no leader for 4 s".to_owned()]);
    assert_eq!(
        serde_json::to_string(&health).unwrap(),
        r#"{"status":"failing","reasons":["no leader for 4 s"]}"#
    );
    assert!(views::Health::of(Vec::new()).is_ok());
}

#[test]
fn cluster_is_rendered_as_json() {
    assert_json_round_trip(
        &views::Cluster {
            backup: None,
            cluster_id: Some(Hex128(7)),
            node: 1,
            leader: Some(2),
            term: 3,
            last_log_index: 40,
            applied_index: 39,
            revision: 17,
            state_version: Some(2),
            state_version_revision: Some(9),
            state_version_at: Some(Time(1_700_000_000_000)),
            clock_advanced_ms: None,
            test_clock: false,
            members: vec![views::Member {
                version: None,
                connection_error: None,
                id: 1,
                role: views::MemberRole::Voter,
                address: "127.0.0.1:7401".to_owned(),
                http_url: Some("http://127.0.0.1:7400".to_owned()),
                matched_index: Some(40),
                last_contact_ms: Some(12),
                knows_state_version: Some(2),
            }],
            note: None,
        },
        &expect![[r#"
            {
              "clusterId": "00000000000000000000000000000007",
              "node": 1,
              "leader": 2,
              "term": 3,
              "lastLogIndex": 40,
              "appliedIndex": 39,
              "revision": 17,
              "stateVersion": 2,
              "stateVersionRevision": 9,
              "stateVersionAt": "2023-11-14T22:13:20.000Z",
              "members": [{"id": 1, "role": "voter", "address": "127.0.0.1:7401", "httpUrl": "http://127.0.0.1:7400", "matchedIndex": 40, "lastContactMs": 12, "knowsStateVersion": 2}]
            }"#]],
    );
}

#[test]
fn response_is_accepted_as_a_request() {
    let text = serde_json::to_vec(&views::Tenant::from(&sample_tenant())).unwrap();
    let ipam_types::command::Command::TenantCreate(spec) = TenantCreate::parse(&text).unwrap()
    else {
        panic!()
    };
    assert_eq!(*spec, sample_tenant().spec);
    for view in [sample_root_pool(), sample_child_pool()] {
        let text = serde_json::to_vec(&views::Pool::from(&view)).unwrap();
        let ipam_types::command::Command::PoolCreate(spec) =
            PoolCreate::parse(&text, &parse_name("acme")).unwrap()
        else {
            panic!("not a pool")
        };
        assert_eq!(*spec, view.spec);
    }
}

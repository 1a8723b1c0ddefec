//! Example requests and responses for the `OpenAPI` document. A test sends the request bodies to a node, in dependency order.

use serde_json::{Value, json};

use crate::routes::{Operation, Response, ResponseBody};

/// The worked example and the general rules with which `/docs` opens, in Markdown. A test sends its requests to a node, and
/// compares the responses.
pub const GUIDE: &str = include_str!("guide.md");

/// An example of each response schema, by the schema's name. An operation whose response looks different has its own, by its ID.
const EXAMPLE_RESPONSES_JSON: &str = include_str!("answers.json");

/// An example body for each operation that takes one.
pub fn bodies() -> Vec<(&'static str, Value)> {
    vec![
        (
            "tenant_create",
            json!({ "name": "acme", "labels": { "team": "web" }, "quota": { "claims": 1000 } }),
        ),
        (
            "tenant_edit",
            json!({ "description": "The shop", "labels": { "team": null, "cost-centre": "4711" } }),
        ),
        (
            "pool_create",
            json!({ "name": "site", "cidrs": ["10.20.0.0/16"], "gateway": "first", "labels": { "zone": "a" }, "graceSeconds": 300 }),
        ),
        (
            "pool_edit",
            json!({ "labels": { "zone": "b" }, "maxTtlSeconds": 86400 }),
        ),
        (
            "class_create",
            json!({ "name": "public", "family": "IPv4", "defaultPrefixLength": 32, "reclaimPolicy": "Retain" }),
        ),
        ("class_edit", json!({ "retentionSeconds": 86400 })),
        (
            "claim_create",
            json!({ "name": "web", "pool": "site", "prefixLength": 28, "owner": "node-1/eth0", "ttlSeconds": 3600 }),
        ),
        (
            "claim_edit",
            json!({ "description": "Front end", "labels": { "app": "web" } }),
        ),
        ("claim_confirm", json!({ "owner": "node-1/eth0" })),
        (
            "claim_renew",
            json!({ "owner": "node-1/eth0", "ttlSeconds": 7200 }),
        ),
        (
            "batch_apply",
            json!({
                "atomic": true,
                "operations": [
                    { "createClaim": { "name": "db", "pool": "site" } },
                    { "createClaim": { "name": "cache", "poolSelector": { "matchLabels": { "zone": "b" } } } },
                ],
            }),
        ),
        (
            "allocation_reclaim",
            json!({ "cidr": "10.20.0.16/28", "generation": 7 }),
        ),
        (
            "owner_release",
            json!({ "ownerPrefix": "node-1", "asOfRevision": 4 }),
        ),
        (
            "owners_reconcile",
            json!({ "scope": { "ownerPrefix": "node-1" }, "live": ["node-1/eth0"], "epoch": 1, "sightings": 2 }),
        ),
        (
            "token_create",
            json!({ "name": "ci", "roles": [{ "role": "user", "tenant": "acme" }], "expiresInSeconds": 7_776_000 }),
        ),
        (
            "binding_create",
            json!({ "name": "cni", "issuer": "https://kubernetes.default.svc", "subject": "system:serviceaccount:kube-system:ipam-cni", "roles": [{ "role": "node", "tenant": "acme" }] }),
        ),
        (
            "sign_in_exchange",
            json!({ "issuer": "https://login.example", "code": "SplxlOBeZQQYbYS6WxSbIA", "codeVerifier": "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk", "redirectUri": "https://ipam.example/ui/" }),
        ),
        ("settings_edit", json!({ "eventsMaxAgeSeconds": 604_800 })),
        (
            "member_add",
            json!({ "address": "10.0.0.4:7401", "httpUrl": "http://10.0.0.4:7400" }),
        ),
        (
            "recovery_report",
            json!({ "node": "worker-7", "restoreRevision": 41_000_000_000_025_u64, "recovered": 12 }),
        ),
        ("clock_advance", json!({ "ms": 60_000 })),
        (
            "claim_grow",
            json!({ "prefixLength": 27, "generation": 10 }),
        ),
        (
            "claim_handover",
            json!({ "owner": "node-2/eth0", "generation": 10 }),
        ),
        ("claim_rename", json!({ "name": "www", "generation": 10 })),
        (
            "claim_move",
            json!({ "cidr": "10.20.8.0/28", "generation": 10 }),
        ),
        ("claim_restore", json!({ "generation": 10 })),
        ("pool_resize", json!({ "cidrs": ["10.20.0.0/15"] })),
        ("pool_move", json!({ "space": "red" })),
        ("pool_merge", json!({ "pools": ["annex"] })),
        ("pool_insert", json!({ "cidrs": ["10.16.0.0/12"] })),
        (
            "pool_split",
            json!({ "prefixLength": 16, "names": ["east", "west"] }),
        ),
        ("pool_rename", json!({ "name": "campus" })),
    ]
}

/// A value for a variable part of a path.
pub fn of_path(parameter: &str) -> Value {
    match parameter {
        "tenant" => "acme".into(),
        "pool" => "site".into(),
        "claim" => "web".into(),
        "class" => "public".into(),
        "cidr" => "10.20.0.16/28".into(),
        "id" => 1.into(),
        other => other.into(),
    }
}

/// An operation's example response; `None` if it is not text.
pub(super) fn of_response(operation: &Operation, response: &Response) -> Option<Value> {
    if operation.id == "event_watch" {
        let claim = example_responses()["claim_create"].take();
        let (revision, at) = (
            &claim["status"]["revision"],
            &claim["status"]["allocatedAt"],
        );
        let event = json!({ "revision": revision, "at": at, "type": "allocated", "object": claim });
        return Some(as_server_sent_event(&event));
    }
    let own = example_responses().get(operation.id).cloned();
    own.or_else(|| of_answer(&response.body))
}

fn as_server_sent_event(event: &Value) -> Value {
    format!("id: {}.0\ndata: {event}\n\n", event["revision"]).into()
}

/// The example of a response body; `None` if it is not text.
pub fn of_answer(body: &ResponseBody) -> Option<Value> {
    let of = |schema: &str| example_responses()[schema].clone();
    Some(match body {
        ResponseBody::Json(schema) => of(schema),
        ResponseBody::ListOf(schema) => json!({ "items": [of(schema)], "revision": 25 }),
        ResponseBody::EventsOf(schema) => as_server_sent_event(&of(schema)),
        ResponseBody::Other("application/json") => json!({ "openapi": "3.1.0" }),
        ResponseBody::Other("text/plain") => "ipam_reclaims_total 0\n".into(),
        ResponseBody::Other("text/html") => "<!doctype html>".into(),
        ResponseBody::Other(_) => return None,
    })
}

fn example_responses() -> Value {
    serde_json::from_str(EXAMPLE_RESPONSES_JSON).expect("a test reads it")
}

#[cfg(test)]
mod tests {
    use serde::Serialize;
    use serde::de::DeserializeOwned;

    use super::*;
    use crate::views;

    fn assert_example_round_trips<T: DeserializeOwned + Serialize>(schema: &str) {
        let example = example_responses()[schema].take();
        let read: T = serde_json::from_value(example.clone())
            .unwrap_or_else(|error| panic!("{schema}: {error}"));
        assert_eq!(serde_json::to_value(read).unwrap(), example, "{schema}");
    }

    #[test]
    fn example_responses_match_their_schemas() {
        assert_example_round_trips::<views::Allocation>("Allocation");
        assert_example_round_trips::<views::Batch>("BatchAnswer");
        assert_example_round_trips::<views::Binding>("Binding");
        assert_example_round_trips::<views::Change>("Change");
        assert_example_round_trips::<views::Claim>("Claim");
        assert_example_round_trips::<views::Claim>("claim_create");
        assert_example_round_trips::<views::Claim>("claim_release");
        assert_example_round_trips::<views::Class>("Class");
        assert_example_round_trips::<views::ClockAdvanced>("ClockAdvanced");
        assert_example_round_trips::<views::Cluster>("Cluster");
        assert_example_round_trips::<views::Digest>("Digest");
        assert_example_round_trips::<views::EventPage>("EventPage");
        assert_example_round_trips::<views::TimeCorrected>("TimeCorrected");
        assert_example_round_trips::<views::Free>("Free");
        assert_example_round_trips::<views::Health>("Health");
        assert_example_round_trips::<views::Holding>("Holding");
        assert_example_round_trips::<views::Lookup>("Lookup");
        assert_example_round_trips::<views::ObjectChange>("ObjectChange");
        assert_example_round_trips::<views::OwnerReleased>("OwnerReleased");
        assert_example_round_trips::<views::PlanChange>("PlanChange");
        assert_example_round_trips::<views::Pool>("Pool");
        assert_example_round_trips::<views::PoolCascaded>("PoolDeletion");
        assert_example_round_trips::<views::PoolCells>("PoolCells");
        assert_example_round_trips::<views::PoolMap>("PoolMap");
        assert_example_round_trips::<views::PoolTree>("PoolTree");
        assert_example_round_trips::<views::Rebuild>("Rebuild");
        assert_example_round_trips::<views::Reconciled>("Reconciled");
        assert_example_round_trips::<views::SearchHit>("SearchHit");
        assert_example_round_trips::<views::Settings>("Settings");
        assert_example_round_trips::<crate::sign_in::SignInOptions>("SignInOptions");
        assert_example_round_trips::<crate::sign_in::SignedIn>("SignedIn");
        assert_example_round_trips::<views::Tenant>("Tenant");
        assert_example_round_trips::<views::Token>("Token");
        assert_example_round_trips::<views::WatchEvent>("WatchEvent");
        assert_example_round_trips::<views::WhoAmI>("WhoAmI");
    }

    #[test]
    fn every_text_response_has_an_example() {
        let operations = crate::routes::operations();
        for response in operations.flat_map(|operation| operation.responses) {
            let example = of_answer(&response.body);
            let is_binary = matches!(
                response.body,
                ResponseBody::Other("application/octet-stream")
            );
            assert_eq!(example.is_none(), is_binary, "{:?}", response.body);
            assert!(example.is_none_or(|example| !example.to_string().contains("null")));
        }
    }
}

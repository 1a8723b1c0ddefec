//! Tests of create, repeat and release requests, applied to a real state machine.

use api::problem::{Problem, Viewer};
use api::requests::{ClaimCreate, Naming, PoolCreate};
use api::views;
use ipam_types::command::Command;
use ipam_types::name::Name;
use serde_json::{Value, json};

use super::{ApiHarness, acme_tenant};

fn root_pool_request() -> Value {
    json!({
        "name": "p", "cidrs": ["10.0.0.0/16", { "cidr": "10.2.0.0/16", "gateway": "last" }], "minPrefixLength": 20,
        "defaultPrefixLength": 32, "exclude": ["10.0.0.0/28", { "addresses": "10.0.1.1-10.0.1.9", "reason": "routers" }],
        "gateway": "first", "labels": { "env": "prod" }, "description": "everything",
    })
}

#[test]
fn reapplying_a_response_changes_nothing() {
    let mut api = ApiHarness::new();
    let documents = [
        root_pool_request(),
        json!({ "name": "q", "space": "blue", "cidrs": ["2001:db8::/32"], "family": "IPv6", "defaultPrefixLength": 64 }),
        json!({ "name": "r", "cidrs": ["10.9.0.0/24"], "strategy": "NextFit", "usableOnly": true, "privateOnly": true, "drain": true }),
        json!({ "name": "c", "parent": "p", "prefixLength": 24, "owner": "node-7" }),
        json!({ "name": "d", "parent": { "name": "p" }, "cidr": "10.0.200.0/24" }),
    ];
    for document in documents {
        let (status, shown) = api.pool_create(&document);
        assert_eq!(status, 201, "{shown}");
        let before = (api.state.revision(), api.state.generation());
        let (status, again) = api.pool_create(&shown);
        assert_eq!(
            (status, &again["name"]),
            (200, &document["name"]),
            "{again}"
        );
        assert_eq!((api.state.revision(), api.state.generation()), before);
    }
    let shown = api.claim_create(&json!({ "name": "web-1", "pool": "p", "owner": "node-7/eth0", "labels": { "a": "b" } })).1;
    let (status, again) = api.claim_create(&shown);
    assert_eq!(
        (status, &again["status"]["generation"]),
        (200, &shown["status"]["generation"])
    );
    let tenant = serde_json::to_value(views::Tenant::from(
        &api.state.tenant(&acme_tenant()).unwrap(),
    ))
    .unwrap();
    assert_eq!(api.tenant_create(&tenant).0, 200);
}

#[test]
fn claim_returns_201_then_200_and_404_after_release() {
    let mut api = ApiHarness::new();
    api.pool_create(&root_pool_request());
    let (status, claim) = api.claim_create(&json!({ "name": "web-1", "pool": "p" }));
    assert_eq!(
        (status, &claim["status"]["phase"]),
        (201, &"Allocated".into())
    );
    let generation = claim["status"]["generation"].as_u64().unwrap();
    assert_eq!(
        api.claim_create(&json!({ "name": "web-1", "pool": "p" })).0,
        200
    );
    let (status, mismatch) =
        api.claim_create(&json!({ "name": "web-1", "pool": "p", "prefixLength": 30 }));
    assert_eq!(
        (status, &mismatch["code"], &mismatch["field"]),
        (409, &"claim_mismatch".into(), &"prefixLength".into())
    );
    let (status, stale) = api.claim_release("web-1", Some(generation + 1_000));
    assert_eq!(
        (status, &stale["code"], &stale["current"]),
        (412, &"generation_stale".into(), &generation.into())
    );
    let (status, released) = api.claim_release("web-1", Some(generation));
    assert_eq!(
        (status, &released["status"]["phase"]),
        (200, &"Released".into())
    );
    assert_eq!(
        released["status"]["reclaimAt"],
        released["status"]["releasedAt"]
    );
    let (status, again) = api.claim_release("web-1", Some(generation));
    assert_eq!(
        (status, &again["status"]["allocatedCIDR"]),
        (200, &released["status"]["allocatedCIDR"])
    );
    let gone = api
        .state
        .claim(&acme_tenant(), &Name::new("web-1").unwrap())
        .unwrap_err();
    let problem =
        Problem::from_rejection(&gone, api.state.revision(), Viewer::Tenant(&acme_tenant()));
    assert_eq!(problem.status, 404);
    assert_eq!(problem.facts["ended"]["status"]["generation"], generation);
}

#[test]
fn claim_can_restrict_where_its_block_is_placed() {
    let mut api = ApiHarness::new();
    api.pool_create(&root_pool_request());
    let asked = json!({ "name": "c", "pool": "p", "within": ["10.0.9.4/30", "10.0.9.1-10.0.9.2", "10.0.9.9"] });
    let (status, claim) = api.claim_create(&asked);
    assert_eq!(
        (status, &claim["status"]["allocatedCIDR"]),
        (201, &"10.0.9.1/32".into())
    );
    assert_eq!(claim["within"], asked["within"]);
    assert_eq!(api.claim_create(&claim).0, 200);
    for (within, code, fact) in [
        (
            json!(["10.0.9.4/29"]),
            "invalid_field",
            json!([{ "field": "within[0]", "problem": "is \"10.0.9.4/29\", which has host bits set", "allowed": "10.0.9.0/29" }]),
        ),
        (json!(["2001:db8::/64"]), "family_mismatch", Value::Null),
        (
            json!(["10.1.0.0/24"]),
            "invalid_field",
            json!([{ "field": "within", "problem": "none of it lies in the pool", "allowed": "addresses of 10.0.0.0/16, 10.2.0.0/16" }]),
        ),
    ] {
        let (status, refused) =
            api.claim_create(&json!({ "name": "d", "pool": "p", "within": within }));
        assert_eq!(
            (status, &refused["code"], &refused["fields"]),
            (422, &code.into(), &fact),
            "{refused}"
        );
    }
}

#[test]
fn private_only_rejects_public_cidrs_and_draining_rejects_claims() {
    let mut api = ApiHarness::new();
    let (status, refused) = api.pool_create(
        &json!({ "name": "x", "cidrs": ["10.0.0.0/8", "8.8.8.0/24"], "privateOnly": true }),
    );
    assert_eq!(
        (status, &refused["code"], &refused["cidr"]),
        (422, &"not_private".into(), &"8.8.8.0/24".into())
    );
    let (status, pool) = api.pool_create(
        &json!({ "name": "d", "cidrs": ["10.0.0.0/8"], "privateOnly": true, "drain": true }),
    );
    assert_eq!(
        (
            status,
            &pool["status"]["phase"],
            &pool["status"]["conditions"][1]["type"]
        ),
        (201, &"Draining".into(), &"Draining".into())
    );
    let (status, refused) = api.claim_create(&json!({ "name": "c", "pool": "d" }));
    assert_eq!(
        (
            status,
            &refused["code"],
            &refused["pool"],
            &refused["retryable"]
        ),
        (409, &"pool_draining".into(), &"d".into(), &false.into())
    );
}

#[test]
fn full_pool_returns_507_with_its_remaining_space() {
    let mut api = ApiHarness::new();
    api.pool_create(&json!({ "name": "small", "cidrs": ["10.9.0.0/30"] }));
    for (name, length) in [("a", 31), ("b", 32)] {
        assert_eq!(
            api.claim_create(&json!({ "name": name, "pool": "small", "prefixLength": length }))
                .0,
            201
        );
    }
    let (status, full) =
        api.claim_create(&json!({ "name": "c", "pool": "small", "prefixLength": 31 }));
    assert_eq!(
        (status, &full["code"], &full["retryable"]),
        (507, &"pool_exhausted".into(), &false.into())
    );
    assert_eq!(
        (&full["free"], &full["largestFreePrefixLength"]),
        (&"1".into(), &32.into())
    );
    let (status, taken) =
        api.claim_create(&json!({ "name": "c", "pool": "small", "cidr": "10.9.0.0/31" }));
    assert_eq!(
        (status, &taken["code"], &taken["held"]["claim"]),
        (409, &"address_taken".into(), &"a".into())
    );
}

#[test]
fn pool_rejections_name_the_field_or_the_conflicting_pool() {
    let mut api = ApiHarness::new();
    api.pool_create(&root_pool_request());
    let pool = |rest: Value| {
        let mut pool = json!({ "name": "n" });
        pool.as_object_mut()
            .unwrap()
            .extend(rest.as_object().unwrap().clone());
        pool
    };
    let table = [
        (json!({ "cidrs": ["10.0.0.0/8"] }), 409, "cidr_overlap"),
        (
            json!({ "cidrs": ["10.9.0.0/16", "2001:db8::/32"] }),
            422,
            "family_mismatch",
        ),
        (
            json!({ "cidrs": ["10.9.0.0/16", "10.9.1.0/24"] }),
            422,
            "invalid_field",
        ),
        (
            json!({ "cidrs": ["10.9.0.0/16"], "family": "IPv6" }),
            422,
            "family_mismatch",
        ),
        (
            json!({ "cidrs": ["10.9.0.0/16"], "minPrefixLength": 33 }),
            422,
            "invalid_field",
        ),
        (
            json!({ "cidrs": ["10.9.0.0/16"], "gateway": "10.8.0.1" }),
            422,
            "gateway_not_in_subnet",
        ),
        (
            json!({ "parent": "nobody", "prefixLength": 24 }),
            404,
            "pool_not_found",
        ),
        (
            json!({ "parent": "p", "prefixLength": 8 }),
            422,
            "prefix_length_out_of_bounds",
        ),
    ];
    for (rest, status, code) in table {
        let (got, problem) = api.pool_create(&pool(rest.clone()));
        assert_eq!(
            (got, &problem["code"]),
            (status, &code.into()),
            "{rest}: {problem}"
        );
    }
    let (status, other) = api.pool_create(&json!({ "name": "p", "cidrs": ["10.9.0.0/16"] }));
    assert_eq!(
        (status, &other["code"], &other["field"]),
        (409, &"already_exists".into(), &"cidrs".into())
    );
}

#[test]
fn only_an_atomic_batch_is_all_or_nothing() {
    let mut api = ApiHarness::new();
    api.pool_create(&root_pool_request());
    let operations = json!([
        { "createClaim": { "name": "a", "pool": "p" } },
        { "createClaim": { "name": "b", "pool": "nobody" } },
    ]);
    let (status, refused) = api.apply_batch(&json!({ "atomic": true, "operations": operations }));
    assert_eq!(
        (status, &refused["code"], &refused["failedIndex"]),
        (404, &"pool_not_found".into(), &1.into())
    );
    assert_eq!(
        (
            &refused["results"][0]["status"],
            &refused["results"][1]["status"]
        ),
        (&424.into(), &404.into())
    );
    let (status, loose) = api.apply_batch(&json!({ "atomic": false, "operations": operations }));
    assert_eq!(status, 200);
    assert_eq!(
        (
            &loose["results"][0]["status"],
            &loose["results"][1]["status"]
        ),
        (&201.into(), &404.into())
    );
    let generation = &loose["results"][0]["body"]["status"]["generation"];
    let release = json!([{ "releaseClaim": { "name": "a", "generation": generation } }]);
    let (_, released) = api.apply_batch(&json!({ "atomic": true, "operations": release }));
    assert_eq!(
        (
            &released["results"][0]["status"],
            &released["results"][0]["body"]["status"]["phase"]
        ),
        (&200.into(), &"Released".into())
    );
}

/// A validation error has the same shape as a rejection by the state machine.
#[test]
fn invalid_operation_fails_the_whole_batch_only_if_it_is_atomic() {
    let mut api = ApiHarness::new();
    api.pool_create(&root_pool_request());
    let operations = json!([
        { "createClaim": { "name": "a", "pool": "p" } },
        { "createClaim": { "name": "b", "pool": "p", "cidr": "10.0.0.1/24" } },
        { "releaseClaim": { "name": "a" } },
        { "releaseClaim": { "name": "a", "generation": "x" } },
        { "createClaim": { "name": "a", "pool": "p", "prefixLength": 30 } },
    ]);
    let (status, refused) = api.apply_batch(&json!({ "atomic": true, "operations": operations }));
    let outcome = (status, &refused["code"], &refused["failedIndex"]);
    assert_eq!(outcome, (422, &"invalid_field".into(), &1.into()));
    let field = "operations[1].createClaim.cidr";
    assert_eq!(refused["fields"][0]["field"], field, "{refused}");
    let results = |body: &Value| -> Vec<(u64, Value)> {
        let results = body["results"].as_array().unwrap().iter();
        results
            .map(|one| {
                assert!(one["problem"].is_null() || one["problem"]["revision"].is_u64());
                (
                    one["status"].as_u64().unwrap(),
                    one["problem"]["code"].clone(),
                )
            })
            .collect()
    };
    let (invalid, spared) = (json!("invalid_field"), json!("not_applied"));
    assert_eq!(
        results(&refused),
        [
            (424, spared.clone()),
            (422, invalid.clone()),
            (424, spared.clone()),
            (422, invalid.clone()),
            (424, spared)
        ]
    );
    let (status, loose) = api.apply_batch(&json!({ "atomic": false, "operations": operations }));
    assert_eq!(status, 200, "{loose}");
    assert_eq!(
        results(&loose),
        [
            (201, Value::Null),
            (422, invalid.clone()),
            (200, Value::Null),
            (422, invalid),
            (201, Value::Null)
        ]
    );
    let nothing_left = json!([{ "releaseClaim": { "name": "-" } }]);
    let (status, loose) = api.apply_batch(&json!({ "atomic": false, "operations": nothing_left }));
    assert_eq!((status, results(&loose)[0].0), (200, 422));
}

#[test]
fn numbers_above_53_bits_are_saturated() {
    let mut api = ApiHarness::new();
    api.tenant_create(&json!({ "name": "small", "quota": { "ipv6Prefixes64": 5 } }));
    let small = Name::new("small").unwrap();
    let all = br#"{"name":"all","cidrs":["::/0"]}"#;
    let claim = br#"{"name":"c","pool":"all","cidr":"::/0"}"#;
    let naming = Naming {
        idempotency_key: None,
        random: &|| 7,
    };
    assert_eq!(api.apply(PoolCreate::parse(all, &small)).0, 201);
    let (status, refused) = api.apply(ClaimCreate::parse(claim, &small, naming));
    assert_eq!(
        (status, &refused["code"]),
        (403, &"quota_exceeded".into()),
        "{refused}"
    );
    assert_eq!(refused["asked"], u64::MAX >> 11);
    assert_eq!(refused["limit"], 5);
    assert_eq!(api.apply(PoolCreate::parse(all, &acme_tenant())).0, 201);
    assert_eq!(
        api.apply(ClaimCreate::parse(claim, &acme_tenant(), naming))
            .0,
        201
    );
    let tenant = views::Tenant::from(&api.state.tenant(&acme_tenant()).unwrap());
    let shown = serde_json::to_value(tenant).unwrap();
    assert_eq!(shown["status"]["usage"]["ipv6Prefixes64"], u64::MAX >> 11);
}

#[test]
fn pool_in_use_error_names_its_holders() {
    let mut api = ApiHarness::new();
    api.pool_create(&root_pool_request());
    api.claim_create(&json!({ "name": "web-1", "pool": "p" }));
    api.pool_create(&json!({ "name": "c", "parent": "p", "prefixLength": 24 }));
    let delete = Command::PoolDelete {
        tenant: acme_tenant(),
        pool: Name::new("p").unwrap(),
        if_revision: None,
    };
    let (status, problem) = api.apply(Ok(delete));
    assert_eq!(
        (status, &problem["claims"], &problem["children"]),
        (409, &1.into(), &1.into())
    );
    let holders: Vec<&Value> = problem["holders"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|one| [&one["claim"], &one["child"]])
        .filter(|name| !name.is_null())
        .collect();
    assert_eq!(holders, [&json!("web-1"), &json!("c")]);
}

//! Tests that every rejection maps to the expected problem document.

use std::fmt::Write as _;

use api::problem::{Problem, Viewer};
use expect_test::expect;
use ipam_types::answer::{FieldProblem, ObjectKind, Rejection};
use ipam_types::command::{ClaimSpec, PoolRef};
use ipam_types::count::Count;
use ipam_types::name::{Name, Owner};
use ipam_types::prefix::{Family, Prefix};
use ipam_types::view::{AllocationView, ClaimView, Phase, Purpose};
use serde_json::json;

fn parse_name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn parse_prefix(text: &str) -> Prefix {
    text.parse().unwrap()
}

fn allocation_held_by(tenant: &str, claim: &str) -> AllocationView {
    AllocationView {
        reserved_as: None,
        cidr: parse_prefix("10.0.0.0/24"),
        space: parse_name("default"),
        tenant: parse_name("acme"),
        pool: parse_name("p"),
        purpose: Purpose::Claim,
        claim: Some((parse_name(tenant), parse_name(claim))),
        child: None,
        reason: None,
        owner: Some(Owner::new("node-7/eth0").unwrap()),
        phase: Phase::Allocated,
        generation: 17,
        allocated_at_ms: 1_772_366_400_007,
        expires_at_ms: None,
        released_at_ms: None,
        reclaim_at_ms: None,
        revision: 40,
    }
}

fn ended_claim_view() -> ClaimView {
    ClaimView {
        spec: ClaimSpec {
            prefix_length: Some(32),
            ..ClaimSpec::new(
                parse_name("acme"),
                parse_name("c"),
                PoolRef {
                    tenant: None,
                    name: parse_name("p"),
                },
            )
        },
        pool_tenant: parse_name("acme"),
        pool: parse_name("p"),
        phase: Phase::Released,
        block: parse_prefix("10.0.0.7/32"),
        subnet: parse_prefix("10.0.0.0/24"),
        gateway: None,
        network_config: ipam_types::network_config::NetworkConfig::default(),
        generation: 17,
        returned: false,
        allocated_at_ms: 1_772_366_400_000,
        first_allocated_at_ms: 1_772_366_400_000,
        previously_released_at_ms: None,
        in_use_at_ms: None,
        expires_at_ms: None,
        expiring_since_ms: None,
        released_at_ms: Some(1_772_366_401_000),
        reclaim_at_ms: Some(1_772_366_401_000),
        revision: 41,
        grown_from: None,
        abridged: false,
        origin: None,
        moved: None,
        taken_in: None,
        vlan: None,
    }
}

/// One of each, in the order of the enum.
fn sample_rejections() -> Vec<Rejection> {
    vec![
        Rejection::VersionRefused {
            active: 1,
            asked: 3,
        },
        Rejection::AlreadyFormed { cluster_id: 7 },
        Rejection::InvalidField(vec![FieldProblem {
            field: "cidrs[1]".to_owned(),
            problem: "overlaps cidrs[0]".to_owned(),
            allowed: "blocks that do not overlap".to_owned(),
        }]),
        Rejection::TenantNotFound {
            tenant: parse_name("acme"),
        },
        Rejection::PoolNotFound {
            tenant: parse_name("acme"),
            pool: parse_name("p"),
        },
        Rejection::ClaimNotFound {
            tenant: parse_name("acme"),
            claim: parse_name("c"),
            ended: None,
        },
        Rejection::ClaimNotFound {
            tenant: parse_name("acme"),
            claim: parse_name("c"),
            ended: Some(Box::new(ended_claim_view())),
        },
        Rejection::AllocationNotFound {
            tenant: parse_name("acme"),
            space: parse_name("default"),
            cidr: parse_prefix("10.0.0.0/24"),
        },
        Rejection::AlreadyExists {
            kind: ObjectKind::Pool,
            name: parse_name("p"),
            field: "cidrs".to_owned(),
        },
        Rejection::ClaimMismatch {
            claim: parse_name("c"),
            field: "prefixLength".to_owned(),
        },
        Rejection::GenerationStale {
            given: 9,
            current: Some(5),
        },
        Rejection::GenerationStale {
            given: 3,
            current: Some(5),
        },
        Rejection::GenerationStale {
            given: 3,
            current: None,
        },
        Rejection::NotTheHolder {
            claim: parse_name("c"),
        },
        Rejection::NotReleased {
            held: Box::new(allocation_held_by("acme", "c")),
        },
        Rejection::NotReleased {
            held: Box::new(allocation_held_by("umbrella", "secret")),
        },
        Rejection::RevisionMismatch {
            given: 3,
            current: 5,
        },
        Rejection::FamilyMismatch {
            field: "family".to_owned(),
            asked: Family::IPv6,
            pool: Family::IPv4,
        },
        Rejection::PrefixLengthOutOfBounds {
            field: "prefixLength".to_owned(),
            asked: Some(8),
            min: 16,
            max: 24,
        },
        Rejection::PrefixLengthOutOfBounds {
            field: "prefixLength".to_owned(),
            asked: None,
            min: 16,
            max: 24,
        },
        Rejection::GatewayNotInSubnet {
            field: "gateway".to_owned(),
            gateway: "10.1.0.1".parse().unwrap(),
            subnet: parse_prefix("10.0.0.0/24"),
        },
        Rejection::NotPrivate {
            field: "cidrs[0]".to_owned(),
            cidr: parse_prefix("8.0.0.0/8"),
        },
        Rejection::PoolDraining {
            tenant: parse_name("acme"),
            pool: parse_name("p"),
        },
        Rejection::CidrOverlap {
            cidr: parse_prefix("10.0.0.0/16"),
            other: parse_prefix("10.0.0.0/8"),
            pool: parse_name("q"),
        },
        Rejection::AddressTaken {
            cidr: parse_prefix("10.0.0.0/24"),
            held: Box::new(allocation_held_by("acme", "c")),
        },
        Rejection::AddressTaken {
            cidr: parse_prefix("10.0.0.0/23"),
            held: Box::new(allocation_held_by("umbrella", "secret")),
        },
        Rejection::QuotaExceeded {
            quota: "ipv4Addresses".to_owned(),
            limit: 10,
            used: 8,
            asked: 4,
        },
        Rejection::PoolInUse {
            pool: parse_name("p"),
            claims: 2,
            children: 1,
            holders: vec![allocation_held_by("acme", "c")],
        },
        Rejection::CidrInUse {
            pool: parse_name("p"),
            cidr: parse_prefix("10.0.0.0/24"),
            holders: vec![allocation_held_by("acme", "c")],
        },
        Rejection::TenantInUse {
            tenant: parse_name("acme"),
            pools: 1,
            claims: 2,
        },
        Rejection::NoPoolMatches {
            tenant: parse_name("acme"),
        },
        Rejection::PoolExhausted {
            skipped: Vec::new(),
            dhcp_range: None,
            tenant: parse_name("acme"),
            pool: parse_name("p"),
            prefix_length: 24,
            free: Count::new(12),
            largest_free_prefix_length: Some(29),
            within: true,
        },
        Rejection::PoolExhausted {
            skipped: Vec::new(),
            dhcp_range: None,
            tenant: parse_name("acme"),
            pool: parse_name("p"),
            prefix_length: 32,
            free: Count::ZERO,
            largest_free_prefix_length: None,
            within: false,
        },
        Rejection::EpochStale {
            given: 4,
            current: 5,
        },
        Rejection::TooManySuspects { count: 7, limit: 3 },
        Rejection::TooMany {
            what: "cidrs".to_owned(),
            count: 300,
            limit: 256,
        },
        Rejection::BatchRefused {
            failed_index: 1,
            reasons: vec![
                Rejection::NotApplied,
                Rejection::TenantNotFound {
                    tenant: parse_name("acme"),
                },
            ],
        },
        Rejection::NotApplied,
    ]
}

#[test]
fn every_rejection_maps_to_its_status_code_detail_and_fields() {
    let mut table = String::new();
    for rejection in sample_rejections() {
        let problem = Problem::from_rejection(&rejection, 42, Viewer::Tenant(&parse_name("acme")));
        assert_eq!(problem.revision, Some(42));
        assert!(
            problem
                .known_code()
                .is_some_and(|code| code.status() == problem.status),
            "{}",
            problem.code
        );
        let facts = serde_json::to_string(&problem.facts).unwrap();
        writeln!(
            table,
            "{} {}\n    {}\n    {facts}",
            problem.status, problem.code, problem.detail
        )
        .unwrap();
    }
    expect![[r#"
        409 version_refused
            Version 3 cannot be activated: the active one is 1.
            {"active":1,"asked":3}
        409 already_formed
            The cluster already has the id 00000000000000000000000000000007.
            {"clusterId":"00000000000000000000000000000007"}
        422 invalid_field
            cidrs[1] overlaps cidrs[0]; allowed: blocks that do not overlap.
            {"fields":[{"allowed":"blocks that do not overlap","field":"cidrs[1]","problem":"overlaps cidrs[0]"}]}
        404 tenant_not_found
            There is no tenant acme.
            {"tenant":"acme"}
        404 pool_not_found
            There is no pool p in tenant acme.
            {"pool":"p","tenant":"acme"}
        404 claim_not_found
            There is no claim c in tenant acme.
            {"claim":"c","tenant":"acme"}
        404 claim_not_found
            There is no claim c in tenant acme. Its last allocation was 10.0.0.7/32 with generation 17; there was none with a later generation.
            {"claim":"c","ended":{"labels":{},"name":"c","pool":"p","prefixLength":32,"status":{"address":"10.0.0.7/24","allocatedAt":"2026-03-01T12:00:00.000Z","allocatedCIDR":"10.0.0.7/32","conditions":[{"lastTransitionTime":"2026-03-01T12:00:01.000Z","message":"10.0.0.7/32 went back to pool p","reason":"Released","status":"False","type":"Allocated"}],"firstAllocatedAt":"2026-03-01T12:00:00.000Z","generation":17,"phase":"Released","pool":"p","reclaimAt":"2026-03-01T12:00:01.000Z","releasedAt":"2026-03-01T12:00:01.000Z","returned":false,"revision":41,"subnet":"10.0.0.0/24"}},"tenant":"acme"}
        404 allocation_not_found
            Nothing is allocated at 10.0.0.0/24 in space default.
            {"cidr":"10.0.0.0/24","space":"default","tenant":"acme"}
        409 already_exists
            The pool p exists and differs in cidrs.
            {"field":"cidrs","kind":"pool","name":"p"}
        409 claim_mismatch
            The claim c exists and differs in prefixLength.
            {"claim":"c","field":"prefixLength"}
        412 generation_stale
            The allocation has generation 5; there was none with generation 9.
            {"current":5,"given":9}
        412 generation_stale
            The generation is 5, not 3.
            {"current":5,"given":3}
        412 generation_stale
            No claim of that name has an allocation with generation 3.
            {"given":3}
        403 not_the_holder
            The claim c belongs to another owner.
            {"claim":"c"}
        409 address_taken
            10.0.0.0/24 is held by claim c, and was not released.
            {"cidr":"10.0.0.0/24","held":{"allocatedAt":"2026-03-01T12:00:00.007Z","cidr":"10.0.0.0/24","claim":"c","family":"IPv4","generation":17,"owner":"node-7/eth0","phase":"Allocated","pool":"p","purpose":"Claim","revision":40,"space":"default"}}
        409 address_taken
            10.0.0.0/24 is held, and was not released.
            {"cidr":"10.0.0.0/24","held":{"allocatedAt":"2026-03-01T12:00:00.007Z","cidr":"10.0.0.0/24","family":"IPv4","generation":17,"phase":"Allocated","pool":"p","purpose":"Claim","revision":40,"space":"default","tenant":"umbrella"}}
        412 revision_mismatch
            The revision is 5, not 3.
            {"current":5,"given":3}
        422 family_mismatch
            family says IPv6, but the pool is IPv4.
            {"asked":"IPv6","family":"IPv4","field":"family"}
        422 prefix_length_out_of_bounds
            prefixLength is 8; this pool allows 16 to 24.
            {"asked":8,"field":"prefixLength","maxPrefixLength":24,"minPrefixLength":16}
        422 prefix_length_out_of_bounds
            prefixLength is missing and the pool has no default; it allows 16 to 24.
            {"field":"prefixLength","maxPrefixLength":24,"minPrefixLength":16}
        422 gateway_not_in_subnet
            gateway is 10.1.0.1; allowed: first, last, an address of the subnet 10.0.0.0/24 or a link-local one.
            {"field":"gateway","gateway":"10.1.0.1","subnet":"10.0.0.0/24"}
        422 not_private
            8.0.0.0/8 is neither RFC 1918 nor RFC 4193.
            {"cidr":"8.0.0.0/8","field":"cidrs[0]"}
        409 pool_draining
            The pool p of tenant acme is draining: it accepts no new claims.
            {"pool":"p","tenant":"acme"}
        409 cidr_overlap
            10.0.0.0/16 overlaps 10.0.0.0/8 of pool q. For a separate network with the same addresses, use another space (VRF).
            {"cidr":"10.0.0.0/16","other":"10.0.0.0/8","pool":"q"}
        409 address_taken
            10.0.0.0/24 is held by claim c.
            {"cidr":"10.0.0.0/24","held":{"allocatedAt":"2026-03-01T12:00:00.007Z","cidr":"10.0.0.0/24","claim":"c","family":"IPv4","generation":17,"owner":"node-7/eth0","phase":"Allocated","pool":"p","purpose":"Claim","revision":40,"space":"default"}}
        409 address_taken
            10.0.0.0/23 is not free: 10.0.0.0/24 is held.
            {"cidr":"10.0.0.0/23","held":{"allocatedAt":"2026-03-01T12:00:00.007Z","cidr":"10.0.0.0/24","family":"IPv4","generation":17,"phase":"Allocated","pool":"p","purpose":"Claim","revision":40,"space":"default","tenant":"umbrella"}}
        403 quota_exceeded
            The quota ipv4Addresses is 10: 8 are used, and 4 more were asked for.
            {"asked":4,"limit":10,"quota":"ipv4Addresses","used":8}
        409 pool_in_use
            The pool p holds 2 claims and 1 child pool.
            {"children":1,"claims":2,"holders":[{"allocatedAt":"2026-03-01T12:00:00.007Z","cidr":"10.0.0.0/24","claim":"c","family":"IPv4","generation":17,"owner":"node-7/eth0","phase":"Allocated","pool":"p","purpose":"Claim","revision":40,"space":"default"}],"pool":"p"}
        409 pool_in_use
            10.0.0.0/24 of the pool p is in use.
            {"cidr":"10.0.0.0/24","holders":[{"allocatedAt":"2026-03-01T12:00:00.007Z","cidr":"10.0.0.0/24","claim":"c","family":"IPv4","generation":17,"owner":"node-7/eth0","phase":"Allocated","pool":"p","purpose":"Claim","revision":40,"space":"default"}],"pool":"p"}
        409 tenant_in_use
            The tenant acme has 1 pool and 2 claims.
            {"claims":2,"pools":1,"tenant":"acme"}
        404 no_pool_matches
            No pool of tenant acme that you may use matches the selector.
            {"tenant":"acme"}
        507 pool_exhausted
            The pool p of tenant acme has no free /24 in the ranges asked for: 12 addresses are free, the largest free block is a /29.
            {"free":"12","largestFreePrefixLength":29,"pool":"p","prefixLength":24,"tenant":"acme"}
        507 pool_exhausted
            The pool p of tenant acme has no free /32: nothing is free.
            {"free":"0","pool":"p","prefixLength":32,"tenant":"acme"}
        412 epoch_stale
            Epoch 4 is too old: the scope's latest epoch is 5.
            {"current":5,"given":4}
        409 too_many_suspects
            7 blocks would be released; you allow at most 3.
            {"count":7,"limit":3}
        409 too_many
            There would be 300 cidrs; at most 256 are allowed.
            {"count":300,"limit":256,"what":"cidrs"}
        404 tenant_not_found
            operations[1] was refused, so nothing was applied: There is no tenant acme.
            {"failedIndex":1,"results":[{"problem":{"code":"not_applied","detail":"Another operation of the atomic batch was refused, so nothing was applied.","retryable":false,"revision":42,"status":424,"title":"Another operation of the batch was refused","type":"urn:ipamd:problem:not_applied"},"status":424},{"problem":{"code":"tenant_not_found","detail":"There is no tenant acme.","retryable":false,"revision":42,"status":404,"tenant":"acme","title":"No such tenant","type":"urn:ipamd:problem:tenant_not_found"},"status":404}],"tenant":"acme"}
        424 not_applied
            Another operation of the atomic batch was refused, so nothing was applied.
            {}
    "#]].assert_eq(&table);
}

#[test]
fn problem_round_trips_through_json() {
    for rejection in sample_rejections() {
        let problem = Problem::from_rejection(&rejection, 42, Viewer::Admin);
        let text = serde_json::to_string(&problem).unwrap();
        assert_eq!(serde_json::from_str::<Problem>(&text).unwrap(), problem);
    }
}

#[test]
fn full_pool_returns_507_with_its_usage() {
    let rejection = Rejection::PoolExhausted {
        skipped: Vec::new(),
        dhcp_range: None,
        tenant: parse_name("acme"),
        pool: parse_name("p"),
        prefix_length: 30,
        free: Count::new(2),
        within: false,
        largest_free_prefix_length: Some(31),
    };
    let problem = Problem::from_rejection(&rejection, 9, Viewer::Admin);
    assert_eq!(
        serde_json::to_value(&problem).unwrap(),
        json!({
            "type": "urn:ipamd:problem:pool_exhausted",
            "title": "No free block of that length",
            "status": 507,
            "detail": "The pool p of tenant acme has no free /30: 2 addresses are free, the largest free block is a /31.",
            "code": "pool_exhausted",
            "retryable": false,
            "revision": 9,
            "tenant": "acme",
            "pool": "p",
            "prefixLength": 30,
            "free": "2",
            "largestFreePrefixLength": 31,
        })
    );
}

#[test]
fn holder_in_another_tenant_is_never_named() {
    let rejection = Rejection::AddressTaken {
        cidr: parse_prefix("10.0.0.0/24"),
        held: Box::new(allocation_held_by("umbrella", "secret")),
    };
    let seen =
        |viewer| serde_json::to_string(&Problem::from_rejection(&rejection, 1, viewer)).unwrap();
    let (acme, umbrella) = (parse_name("acme"), parse_name("umbrella"));
    let outside = seen(Viewer::Tenant(&acme));
    assert!(
        outside.contains("umbrella") && !outside.contains("secret") && !outside.contains("node-7"),
        "{outside}"
    );
    assert!(seen(Viewer::Tenant(&umbrella)).contains("claim secret"));
    assert!(seen(Viewer::Admin).contains("claim secret"));
}

#[test]
fn transient_errors_have_a_retry_after() {
    let table: Vec<(&str, u16, bool, Option<u32>)> = vec![
        ("too_busy", 429, true, Some(1)),
        ("no_leader", 503, true, Some(1)),
        ("stale", 503, true, Some(1)),
        ("stale", 503, true, Some(1)),
        ("stopping", 503, true, Some(1)),
        ("outcome_unknown", 504, true, None),
        ("too_large", 413, false, None),
        ("internal_error", 500, false, None),
    ];
    let problems = [
        Problem::too_busy(),
        Problem::no_leader(),
        Problem::stale(Some(1_200)),
        Problem::min_revision_not_reached(9, 7),
        Problem::stopping(),
        Problem::outcome_unknown(),
        Problem::too_large(1_048_576),
        Problem::internal_error(),
    ];
    for (problem, expected) in problems.iter().zip(table) {
        let got = (
            problem.code.as_str(),
            problem.status,
            problem.retryable,
            problem.retry_after_seconds(),
        );
        assert_eq!(got, expected);
    }
}

//! Tests of the filters, order and pagination of lists of claims, pools and allocations.

use std::assert_matches;

use crate::prelude::*;

fn join_claim_names(claims: &Page<ClaimView, Name>) -> String {
    claims
        .items
        .iter()
        .map(|claim| claim.spec.name.as_str())
        .collect::<Vec<_>>()
        .join(" ")
}

pub(crate) fn populated_harness() -> StateHarness {
    let mut harness = StateHarness::new();
    harness.create_pool(with_exclusions(
        root_pool_spec("p", "10.0.0.0/24"),
        &[("10.0.0.0", "net")],
    ));
    harness.create_pool(root_pool_spec("six", "2001:db8::/64"));
    let mut child_spec = child_pool_spec("kid", "p", "10.0.0.128/25");
    child_spec.owner = Some(parse_owner("node-1"));
    child_spec.labels = labels(&[("tier", "node")]);
    harness.create_pool(child_spec);
    for (text, pool, wanted, held_by, zone) in [
        ("a", "p", "", "node-1/eth0", "x"),
        ("b", "kid", "28", "node-1/eth1", "y"),
        ("c", "six", "", "node-10/eth0", "x"),
        ("d", "kid", "", "", ""),
    ] {
        let mut spec = claim_request(text, pool, wanted);
        spec.owner = (!held_by.is_empty()).then(|| parse_owner(held_by));
        spec.labels = if zone.is_empty() {
            labels(&[])
        } else {
            labels(&[("zone", zone)])
        };
        harness.claim(spec);
    }
    harness
}

#[test]
fn claims_are_listed_by_name_and_filtered() {
    let harness = populated_harness();
    let requirement = |requirement| LabelSelector {
        requirements: vec![requirement],
    };
    let none = ClaimFilter::default;
    let table = rows![
        none() => "a b c d",
        ClaimFilter { pool: Some(name("kid")), ..none() } => "b d",
        ClaimFilter { pool: Some(name("nothing")), ..none() } => "",
        ClaimFilter { space: Some(name("default")), ..none() } => "a b c d",
        ClaimFilter { space: Some(name("blue")), ..none() } => "",
        ClaimFilter { family: Some(Family::IPv6), ..none() } => "c",
        ClaimFilter { phase: Some(Phase::InUse), ..none() } => "",
        ClaimFilter { owner: Some(parse_owner("node-1")), ..none() } => "",
        ClaimFilter { owner: Some(parse_owner("node-1/eth1")), ..none() } => "b",
        ClaimFilter { owner_prefix: Some(parse_owner("node-1")), ..none() } => "a b",
        ClaimFilter { within: Some(parse_cidr("10.0.0.128/25")), ..none() } => "b d",
        ClaimFilter { contains: Some(address("10.0.0.130")), ..none() } => "b",
        ClaimFilter { allocated_before_ms: Some(0), ..none() } => "",
        ClaimFilter { labels: requirement(LabelRequirement::In(Box::from("zone"), vec![Box::from("x")])), ..none() } => "a c",
        ClaimFilter { labels: requirement(LabelRequirement::NotIn(Box::from("zone"), vec![Box::from("x")])), ..none() } => "b d",
        ClaimFilter { labels: requirement(LabelRequirement::Exists(Box::from("zone"))), ..none() } => "a b c",
        ClaimFilter { labels: requirement(LabelRequirement::Absent(Box::from("zone"))), ..none() } => "d",
    ];
    for (filter, expected) in table {
        assert_eq!(harness.claim_names(&filter), expected, "{filter:?}");
    }
    let nobody = harness
        .state
        .lists()
        .claims(&name("nobody"), &none(), None, 1);
    assert_eq!(
        nobody,
        Err(Rejection::TenantNotFound {
            tenant: name("nobody")
        })
    );
}

#[test]
fn pools_are_listed_by_name_and_filtered() {
    let mut harness = populated_harness();
    let none = PoolFilter::default;
    let table = rows![
        none() => "kid p six",
        PoolFilter { parent: Some(name("p")), ..none() } => "kid",
        PoolFilter { family: Some(Family::IPv4), ..none() } => "kid p",
        PoolFilter { owner_prefix: Some(parse_owner("node-1")), ..none() } => "kid",
        PoolFilter { owner: Some(parse_owner("node")), ..none() } => "",
        PoolFilter { within: Some(parse_cidr("10.0.0.0/24")), ..none() } => "kid p",
        PoolFilter { contains: Some(address("10.0.0.200")), ..none() } => "kid p",
        PoolFilter { space: Some(name("blue")), ..none() } => "",
        PoolFilter { labels: LabelSelector { requirements: vec![LabelRequirement::Exists(Box::from("tier"))] }, ..none() } => "kid",
    ];
    for (filter, expected) in table {
        assert_eq!(harness.pool_names(&filter), expected, "{filter:?}");
    }
    harness.ok(tenant_spec("zoo"));
    let mut spec = root_pool_spec("animals", "10.0.0.0/24");
    spec.tenant = name("zoo");
    harness.create_pool(spec);
    let filter = PoolFilter::default();
    let found = all_pages(|after| harness.state.lists().pools_everywhere(&filter, after, 1));
    let found: Vec<String> = found
        .iter()
        .map(|pool| format!("{}/{}", pool.spec.tenant, pool.spec.name))
        .collect();
    assert_eq!(found, ["acme/kid", "acme/p", "acme/six", "zoo/animals"]);
    let page = harness.state.tenants(&TenantFilter::default(), None, 1);
    assert_eq!(
        (page.items[0].spec.name.as_str(), page.next),
        ("acme", Some(name("acme")))
    );
    let page = harness
        .state
        .tenants(&TenantFilter::default(), Some(&name("acme")), 1);
    assert_eq!((page.items[0].spec.name.as_str(), page.next), ("zoo", None));
    assert_eq!(harness.state.tenant(&name("acme")).unwrap().usage.claims, 4);
}

#[test]
fn allocations_are_listed_by_pool_and_address_and_filtered() {
    let harness = populated_harness();
    let none = AllocationFilter::default;
    let all = "10.0.0.128/28 10.0.0.144/32 10.0.0.0/32 10.0.0.1/32 10.0.0.128/25 2001:db8::/128";
    let table = rows![
        none() => all,
        AllocationFilter { pool: Some(name("kid")), ..none() } => "10.0.0.128/28 10.0.0.144/32",
        AllocationFilter { purpose: Some(Purpose::Reservation), ..none() } => "10.0.0.0/32",
        AllocationFilter { purpose: Some(Purpose::Child), ..none() } => "10.0.0.128/25",
        AllocationFilter { family: Some(Family::IPv6), ..none() } => "2001:db8::/128",
        AllocationFilter { owner: Some(parse_owner("node-1")), ..none() } => "10.0.0.128/25",
        AllocationFilter { owner_prefix: Some(parse_owner("node-1")), ..none() } => "10.0.0.128/28 10.0.0.1/32 10.0.0.128/25",
        AllocationFilter { within: Some(parse_cidr("10.0.0.144/28")), ..none() } => "10.0.0.144/32",
        AllocationFilter { contains: Some(address("10.0.0.130")), ..none() } => "10.0.0.128/28 10.0.0.128/25",
        AllocationFilter { space: Some(name("blue")), ..none() } => "",
        AllocationFilter { allocated_before_ms: Some(0), ..none() } => "",
        AllocationFilter { labels: LabelSelector { requirements: vec![LabelRequirement::Exists(Box::from("tier"))] }, ..none() }
            => "10.0.0.128/25",
    ];
    for (filter, expected) in table {
        for limit in [1, 2, 100] {
            let found = harness.allocations_paged(limit, TENANT, &filter);
            let found: Vec<String> = found.iter().map(|item| item.cidr.to_string()).collect();
            assert_eq!(found.join(" "), expected, "{filter:?}");
        }
    }
}

/// The claims `c00000` and so on, in the pool that `pool_of` names for each number. Each claim's owner is its pool.
fn harness_with_claims(count: u32, pool_of: impl Fn(u32) -> &'static str) -> StateHarness {
    let mut harness = StateHarness::new();
    let mut pools = Vec::new();
    for first in (0..count).step_by(1_000) {
        let operations = (first..first + 1_000).map(|number| {
            let pool = pool_of(number);
            if !pools.contains(&pool) {
                harness.create_pool(root_pool_spec(pool, &format!("10.{}.0.0/16", pools.len())));
                pools.push(pool);
            }
            Operation::CreateClaim(Box::new(ClaimSpec {
                owner: Some(parse_owner(pool)),
                ..claim_request(&format!("c{number:05}"), pool, "")
            }))
        });
        let batch = batch_command(true, operations.collect());
        harness.ok(batch);
    }
    harness
}

/// The number of items on each page of a list.
fn page_sizes<T, K>(page: impl Fn(Option<&K>) -> Page<T, K>) -> Vec<usize> {
    let mut sizes = Vec::new();
    all_pages(|after| {
        let page = page(after);
        sizes.push(page.items.len());
        page
    });
    sizes
}

#[test]
fn list_scan_is_bounded_and_resumes_after_last_key() {
    let harness = harness_with_claims(5_000, |_| "p");
    let in_use = ClaimFilter {
        phase: Some(Phase::InUse),
        ..ClaimFilter::default()
    };
    let page = |after: Option<&Name>| {
        harness
            .state
            .lists()
            .claims(&name(TENANT), &in_use, after, 10)
            .unwrap()
    };
    let first = page(None);
    assert_eq!((first.items.len(), &first.next), (0, &Some(name("c01999"))));
    let second = page(first.next.as_ref());
    assert_eq!(second.next, Some(name("c03999")));
    assert_eq!(page(second.next.as_ref()).next, None);
    let all = harness
        .state
        .lists()
        .claims(&name(TENANT), &ClaimFilter::default(), None, usize::MAX)
        .unwrap();
    assert_eq!(all.items.len(), 2_000);
    let held = AllocationFilter {
        phase: Some(Phase::InUse),
        ..AllocationFilter::default()
    };
    let page = harness
        .state
        .lists()
        .allocations(&name(TENANT), &held, None, 10)
        .unwrap();
    assert_matches!(
        page.next,
        Some(AllocationKey::Own { cidr, .. }) if cidr == parse_cidr("10.0.7.207/32")
    );
}

#[test]
fn filter_with_an_index_returns_no_empty_page_up_to_its_limit_of_candidates() {
    // The lists reach each pool only after those above it, both by the claims' names and by the pools' names.
    let harness = harness_with_claims(26_000, |number| match number {
        0..5_000 => "first",
        5_000..22_000 => "huge",
        22_000..25_000 => "large",
        _ => "small",
    });
    let (state, tenant) = (&harness.state, name(TENANT));
    for (pool, cidr, count, is_indexed) in [
        ("huge", "10.1.0.0/16", 17_000, false),
        ("large", "10.2.0.0/16", 3_000, true),
        ("small", "10.3.0.0/16", 1_000, true),
    ] {
        let (within, owner) = (Some(parse_cidr(cidr)), Some(parse_owner(pool)));
        let claims = |filter: ClaimFilter| {
            page_sizes(|after| state.lists().claims(&tenant, &filter, after, 500).unwrap())
        };
        let allocations = |filter: AllocationFilter| {
            page_sizes(|after| {
                state
                    .lists()
                    .allocations(&tenant, &filter, after, 500)
                    .unwrap()
            })
        };
        let history =
            |filter: HistoryFilter| page_sizes(|after| state.lists().history(&filter, after, 500));
        let of_tenant = || HistoryFilter {
            tenant: Some(tenant.clone()),
            ..HistoryFilter::default()
        };
        let lists = [
            claims(ClaimFilter {
                pool: Some(name(pool)),
                ..ClaimFilter::default()
            }),
            claims(ClaimFilter {
                within,
                ..ClaimFilter::default()
            }),
            claims(ClaimFilter {
                owner: owner.clone(),
                ..ClaimFilter::default()
            }),
            allocations(AllocationFilter {
                within,
                ..AllocationFilter::default()
            }),
            allocations(AllocationFilter {
                owner: owner.clone(),
                ..AllocationFilter::default()
            }),
            history(HistoryFilter {
                cidr: within,
                ..of_tenant()
            }),
            history(HistoryFilter {
                owner,
                ..of_tenant()
            }),
        ];
        for (list, sizes) in lists.iter().enumerate() {
            assert_eq!(sizes.iter().sum::<usize>(), count, "{pool}, list {list}");
            let before_last = &sizes[..sizes.len() - 1];
            assert!(
                !is_indexed || !before_last.contains(&0),
                "{pool}, list {list}: {sizes:?}"
            );
        }
    }
    let last = ClaimFilter {
        contains: Some(address("10.3.3.231")),
        ..ClaimFilter::default()
    };
    let page = state.lists().claims(&tenant, &last, None, 10).unwrap();
    assert_eq!(
        (join_claim_names(&page).as_str(), page.next),
        ("c25999", None)
    );
}

#[test]
fn pagination_continues_after_its_key_is_deleted() {
    let mut harness = populated_harness();
    harness.release("b");
    let page = harness
        .state
        .lists()
        .claims(
            &name(TENANT),
            &ClaimFilter::default(),
            Some(&name("b")),
            100,
        )
        .unwrap();
    assert_eq!(join_claim_names(&page), "c d");
    // The cursor's block is now split, so the parts at its start are listed again.
    harness.claim_block("part", "kid", "10.0.0.128/32");
    let after = AllocationKey::Own {
        pool: name("kid"),
        cidr: parse_cidr("10.0.0.128/28"),
    };
    let page = harness
        .state
        .lists()
        .allocations(&name(TENANT), &AllocationFilter::default(), Some(&after), 2)
        .unwrap();
    let found: Vec<String> = page
        .items
        .iter()
        .map(|item| item.cidr.to_string())
        .collect();
    assert_eq!(found, ["10.0.0.128/32", "10.0.0.144/32"]);
    let gone = AllocationKey::Own {
        pool: name("l"),
        cidr: parse_cidr("10.0.0.0/8"),
    };
    let page = harness
        .state
        .lists()
        .allocations(&name(TENANT), &AllocationFilter::default(), Some(&gone), 1)
        .unwrap();
    assert_eq!(page.items[0].pool, name("p"));
}

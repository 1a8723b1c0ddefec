//! Tests of lists across all tenants: order, filters, limits, and pagination during concurrent changes.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use crate::prelude::*;

fn with_tenant<T>(mut spec: T, text: &str, tenant_of: impl Fn(&mut T) -> &mut Name) -> T {
    *tenant_of(&mut spec) = name(text);
    spec
}

fn tenant_pool_spec(tenant: &str, spec: PoolSpec) -> PoolSpec {
    with_tenant(spec, tenant, |spec| &mut spec.tenant)
}

fn tenant_claim_spec(tenant: &str, text: &str, pool: &str) -> ClaimSpec {
    let mut spec = with_tenant(claim_request(text, "p", ""), tenant, |spec| {
        &mut spec.tenant
    });
    spec.from = from_pool(pool);
    spec
}

/// Tenant, pool's tenant and pool, block and holder's name.
fn format_allocation(view: &AllocationView) -> String {
    let holder = view.claim.as_ref().or(view.child.as_ref());
    let (tenant, holder) = holder.map_or((&view.tenant, "-"), |(tenant, name)| {
        (tenant, name.as_str())
    });
    format!(
        "{tenant} {}/{} {} {holder}",
        view.tenant, view.pool, view.cidr
    )
}

/// `acme` shares a pool in which `b` has a claim and a child, and `c` has nothing.
fn shared_pool_harness() -> StateHarness {
    let mut harness = StateHarness::new();
    for text in ["c", "b", "empty"] {
        harness.ok(tenant_spec(text));
    }
    let mut p = with_exclusions(root_pool_spec("p", "10.0.0.0/24"), &[("10.0.0.9", "edge")]);
    p.shared_with = Sharing::with([name("b")].into());
    p.labels = labels(&[("zone", "x")]);
    harness.create_pool(with_prefix_lengths(p, Some(24), Some(32), Some(32)));
    harness.create_pool(tenant_pool_spec("b", root_pool_spec("p", "10.0.0.0/31")));
    harness.create_pool(tenant_pool_spec(
        "c",
        root_pool_spec("six", "2001:db8::/64"),
    ));
    let mut child_spec = tenant_pool_spec("b", child_pool_spec("kid", "p", "10.0.0.128/25"));
    if let PoolSource::Child { parent, .. } = &mut child_spec.source {
        parent.tenant = Some(name("acme"));
    }
    child_spec.owner = Some(parse_owner("n1"));
    harness.create_pool(child_spec);
    for (tenant, text, pool, owned) in [
        ("acme", "own", "p", "n1/a"),
        ("b", "guest", "acme/p", "n1/b"),
        ("b", "home", "p", ""),
        ("b", "inner", "kid", "n2"),
        ("c", "six", "six", "n1"),
    ] {
        let mut spec = tenant_claim_spec(tenant, text, pool);
        spec.owner = (!owned.is_empty()).then(|| parse_owner(owned));
        harness.claim(spec);
    }
    let mut reserved_blocks = tenant_claim_spec("c", "spare", "six");
    reserved_blocks.reservation = true;
    harness.claim(reserved_blocks);
    harness
}

#[test]
fn allocation_is_listed_once_under_its_holders_tenant() {
    let harness = shared_pool_harness();
    for limit in [1, 2, 100] {
        let all = all_pages(|after| {
            let filter = AllocationFilter::default();
            harness
                .state
                .lists()
                .allocations_everywhere(&filter, after, limit)
        });
        assert_eq!(
            all.iter().map(format_allocation).collect::<Vec<_>>(),
            [
                "acme acme/p 10.0.0.0/32 own",
                "acme acme/p 10.0.0.9/32 -",
                "b b/kid 10.0.0.128/32 inner",
                "b b/p 10.0.0.0/32 home",
                "b acme/p 10.0.0.1/32 guest",
                "b acme/p 10.0.0.128/25 kid",
                "c c/six 2001:db8::/128 six",
                "c c/six 2001:db8::1/128 spare",
            ],
            "{limit}"
        );
    }
}

#[test]
fn filters_apply_across_all_tenants() {
    let harness = shared_pool_harness();
    let held = |filter: &AllocationFilter| {
        let all = all_pages(|after| {
            harness
                .state
                .lists()
                .allocations_everywhere(filter, after, 2)
        });
        let names = all.iter().map(format_allocation);
        let names = names.map(|line| line.split(' ').next_back().unwrap().to_owned());
        names.collect::<Vec<_>>().join(" ")
    };
    let none = AllocationFilter::default;
    let table = rows![
        AllocationFilter { pool: Some(name("p")), ..none() } => "own - home guest kid",
        AllocationFilter { owner_prefix: Some(parse_owner("n1")), ..none() } => "own guest kid six",
        AllocationFilter { owner_prefix: Some(parse_owner("n1")), pool: Some(name("p")), ..none() } => "own guest kid",
        AllocationFilter { purpose: Some(Purpose::Reservation), ..none() } => "- spare",
        AllocationFilter { family: Some(Family::IPv6), ..none() } => "six spare",
    ];
    for (filter, expected) in table {
        assert_eq!(held(&filter), expected, "{filter:?}");
    }
    let claims = |filter: &ClaimFilter| {
        let all = all_pages(|after| harness.state.lists().claims_everywhere(filter, after, 2));
        let names = all.iter().map(|claim| claim.spec.name.as_str());
        names.collect::<Vec<_>>().join(" ")
    };
    let none = ClaimFilter::default;
    let table = rows![
        none() => "own guest home inner six spare",
        ClaimFilter { pool: Some(name("p")), ..none() } => "own guest home",
        ClaimFilter { purpose: Some(Purpose::Reservation), ..none() } => "spare",
        ClaimFilter { owner: Some(parse_owner("n1")), ..none() } => "six",
    ];
    for (filter, expected) in table {
        assert_eq!(claims(&filter), expected, "{filter:?}");
    }
    let pools = |filter: &PoolFilter| {
        let all = all_pages(|after| harness.state.lists().pools_everywhere(filter, after, 1));
        let names = all
            .iter()
            .map(|pool| format!("{}/{}", pool.spec.tenant, pool.spec.name));
        names.collect::<Vec<_>>().join(" ")
    };
    let none = PoolFilter::default;
    let table = rows![
        none() => "acme/p b/kid b/p c/six",
        PoolFilter { parent: Some(name("p")), ..none() } => "b/kid",
        PoolFilter { owner: Some(parse_owner("n1")), ..none() } => "b/kid",
        PoolFilter { labels: zone_selector("x"), ..none() } => "acme/p",
    ];
    for (filter, expected) in table {
        assert_eq!(pools(&filter), expected, "{filter:?}");
    }
    // A tenant's list distinguishes its own pool from another tenant's pool of the same name.
    let of_b = |filter: &ClaimFilter| {
        let page = harness
            .state
            .lists()
            .claims(&name("b"), filter, None, 100)
            .unwrap();
        page.items.len()
    };
    let p = ClaimFilter {
        pool: Some(name("p")),
        ..ClaimFilter::default()
    };
    assert_eq!(of_b(&p), 1);
}

fn zone_selector(value: &str) -> LabelSelector {
    LabelSelector {
        requirements: vec![LabelRequirement::In("zone".into(), vec![value.into()])],
    }
}

#[test]
fn pools_are_found_by_phase_and_tenants_by_labels() {
    let mut harness = shared_pool_harness();
    harness.claim(tenant_claim_spec("b", "last", "p"));
    harness.edit_pool("p", vec![PoolChange::Drain(true)]);
    for (phase, expected) in [
        (PoolPhase::Ready, "b/kid c/six"),
        (PoolPhase::Draining, "acme/p"),
        (PoolPhase::Exhausted, "b/p"),
    ] {
        let filter = PoolFilter {
            phase: Some(phase),
            ..PoolFilter::default()
        };
        let all = all_pages(|after| harness.state.lists().pools_everywhere(&filter, after, 100));
        for pool in &all {
            let actual = PoolPhase::of(pool.draining_since_ms, pool.exhausted_since_ms);
            assert_eq!(actual, phase, "{pool:?}");
        }
        let names = all
            .iter()
            .map(|pool| format!("{}/{}", pool.spec.tenant, pool.spec.name));
        assert_eq!(names.collect::<Vec<_>>().join(" "), expected);
    }
    let mut spec = tenant_spec("zoo");
    spec.labels = labels(&[("zone", "x")]);
    harness.ok(spec);
    let filter = TenantFilter {
        labels: zone_selector("x"),
    };
    let found = all_pages(|after| harness.state.tenants(&filter, after, 1));
    let names: Vec<&str> = found.iter().map(|one| one.spec.name.as_str()).collect();
    assert_eq!(names, ["zoo"]);
}

#[test]
fn all_tenants_list_scans_bounded_number_of_tenants_per_page() {
    let mut harness = StateHarness::new();
    for number in 0..4_500 {
        let spec = Command::TenantCreate(Box::new(tenant_spec(&format!("t{number:04}"))));
        harness.state.command_apply(&envelope(spec));
    }
    let filter = ClaimFilter::default();
    let (mut calls, mut after) = (0, None);
    loop {
        let page = harness
            .state
            .lists()
            .claims_everywhere(&filter, after.as_ref(), 10);
        assert_eq!(page.items, []);
        calls += 1;
        after = page.next;
        let Some(TenantKey { tenant, key }) = &after else {
            break;
        };
        assert_eq!((tenant.as_str().len(), key), (5, &None));
    }
    assert_eq!(calls, 3);
}

#[test]
fn pagination_continues_after_its_tenant_is_deleted() {
    let mut harness = shared_pool_harness();
    let filter = ClaimFilter::default();
    let after = TenantKey {
        tenant: name("b"),
        key: Some(name("guest")),
    };
    let next = |harness: &StateHarness, after: &TenantKey<Name>| {
        let page = harness
            .state
            .lists()
            .claims_everywhere(&filter, Some(after), 1);
        page.items[0].spec.name.to_string()
    };
    assert_eq!(next(&harness, &after), "home");
    for text in ["guest", "home", "inner"] {
        let mut gone = release_request(text, None);
        gone.tenant = name("b");
        harness.ok(gone);
    }
    for pool in ["kid", "p"] {
        harness.ok(Command::PoolDelete {
            tenant: name("b"),
            pool: name(pool),
            if_revision: None,
        });
    }
    harness.ok(Command::TenantDelete { tenant: name("b") });
    assert_eq!(next(&harness, &after), "six");
}

/// A model of the existing objects, built from the commands' results alone.
#[derive(Default)]
struct ListedObjectsModel {
    /// By tenant and name: a value that distinguishes objects that reuse the name.
    claims: BTreeMap<(Name, Name), u64>,
    pools: BTreeMap<(Name, Name), u64>,
    /// By pool and block: the holder's tenant, and a value that distinguishes allocations.
    allocations: BTreeMap<(Name, Name, String), (Name, u64)>,
}

/// The objects that must be listed if they exist throughout the listing.
type ExpectedObjectKeys = BTreeSet<String>;

impl ListedObjectsModel {
    fn record_outcome(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::ClaimCreated(view) => {
                let key = (view.spec.tenant.clone(), view.spec.name.clone());
                self.claims.insert(key, view.generation);
                let place = (view.pool_tenant.clone(), view.pool.clone());
                let place = (place.0, place.1, view.block.to_string());
                let holding = (view.spec.tenant.clone(), view.generation);
                self.allocations.insert(place, holding);
            }
            Outcome::ClaimReleased(view) => {
                let key = (view.spec.tenant.clone(), view.spec.name.clone());
                self.claims.remove(&key);
                let place = (view.pool_tenant.clone(), view.pool.clone());
                if view.reclaim_at_ms == view.released_at_ms {
                    let place = (place.0, place.1, view.block.to_string());
                    self.allocations.remove(&place);
                }
            }
            Outcome::PoolCreated(view) => {
                let spec = &view.spec;
                let key = (spec.tenant.clone(), spec.name.clone());
                self.pools.insert(key, view.revision);
                if let PoolSource::Child { parent, .. } = &spec.source {
                    let from = parent.tenant.clone().unwrap_or(spec.tenant.clone());
                    let block = view.cidrs[0].cidr.to_string();
                    let holding = (spec.tenant.clone(), view.revision);
                    self.allocations
                        .insert((from, parent.name.clone(), block), holding);
                }
            }
            Outcome::PoolDeleted(view) => {
                let spec = &view.spec;
                self.pools.remove(&(spec.tenant.clone(), spec.name.clone()));
                if let PoolSource::Child { parent, .. } = &spec.source {
                    let from = parent.tenant.clone().unwrap_or(spec.tenant.clone());
                    let block = view.cidrs[0].cidr.to_string();
                    self.allocations.remove(&(from, parent.name.clone(), block));
                }
            }
            other => panic!("not one of this test's commands: {other:?}"),
        }
    }

    fn objects(&self, which: ListKind) -> BTreeMap<String, u64> {
        match which {
            ListKind::Claims => self
                .claims
                .iter()
                .map(|((tenant, name), one)| (format!("{tenant} {name}"), *one))
                .collect(),
            ListKind::Pools => self
                .pools
                .iter()
                .map(|((tenant, name), one)| (format!("{tenant} {name}"), *one))
                .collect(),
            ListKind::Allocations => self
                .allocations
                .iter()
                .map(|((from, pool, block), (tenant, one))| {
                    (format!("{tenant} {from}/{pool} {block}"), *one)
                })
                .collect(),
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum ListKind {
    Claims,
    Pools,
    Allocations,
}

/// The lists in progress, each at its current page.
struct ListPager {
    kind: ListKind,
    claims: Option<TenantKey<Name>>,
    allocations: Option<TenantKey<AllocationKey>>,
    has_started: bool,
}

impl ListPager {
    /// The next page, or `None` at the end. Each item includes its generation or revision if its name could be reused.
    fn next_page(&mut self, harness: &StateHarness, limit: usize) -> Option<Vec<(String, u64)>> {
        let state = &harness.state;
        let ended = self.claims.is_none() && self.allocations.is_none();
        if self.has_started && ended {
            return None;
        }
        self.has_started = true;
        let after = self.claims.take();
        Some(match self.kind {
            ListKind::Claims => {
                let page =
                    state
                        .lists()
                        .claims_everywhere(&ClaimFilter::default(), after.as_ref(), limit);
                self.claims = page.next;
                let items = page.items.iter().map(|view| {
                    let text = format!("{} {}", view.spec.tenant, view.spec.name);
                    (text, view.generation)
                });
                items.collect()
            }
            ListKind::Pools => {
                let page =
                    state
                        .lists()
                        .pools_everywhere(&PoolFilter::default(), after.as_ref(), limit);
                self.claims = page.next;
                let items = page.items.iter().map(|view| {
                    let text = format!("{} {}", view.spec.tenant, view.spec.name);
                    (text, view.revision)
                });
                items.collect()
            }
            ListKind::Allocations => {
                let after = self.allocations.take();
                let filter = AllocationFilter::default();
                let page = state
                    .lists()
                    .allocations_everywhere(&filter, after.as_ref(), limit);
                self.allocations = page.next;
                let items = page.items.iter().map(|view| {
                    let line = format_allocation(view);
                    let (text, _) = line.rsplit_once(' ').unwrap();
                    (text.to_owned(), view.generation)
                });
                items.collect()
            }
        })
    }
}

const TENANTS: [&str; 4] = ["acme", "b", "c", "d"];

/// A change by one of the tenants: creates or deletes a claim or child pool, in its own or a shared pool.
fn random_claim_or_pool_command([a, b, c, d]: [u8; 4]) -> Command {
    let tenant = TENANTS[usize::from(a % 4)];
    let text = format!("x{}", b % 12);
    let pool = ["p", "acme/p", "acme/p", "k0", "k1"][usize::from(c % 5)];
    match d % 6 {
        0..=2 => Command::ClaimCreate(Box::new(tenant_claim_spec(tenant, &text, pool))),
        3 | 4 if d % 2 == 0 => {
            let mut spec =
                tenant_pool_spec(tenant, child_pool_spec(&format!("k{}", b % 3), "p", "29"));
            if let PoolSource::Child { parent, .. } = &mut spec.source {
                parent.tenant = (c % 2 == 0).then(|| name("acme"));
            }
            Command::PoolCreate(Box::new(with_prefix_lengths(
                spec,
                Some(29),
                Some(32),
                Some(32),
            )))
        }
        3 | 4 => {
            let mut gone = release_request(&text, None);
            gone.tenant = name(tenant);
            Command::ClaimRelease(gone)
        }
        _ => Command::PoolDelete {
            tenant: name(tenant),
            pool: name(&format!("k{}", b % 3)),
            if_revision: None,
        },
    }
}

fn apply_and_record(harness: &mut StateHarness, naive: &mut ListedObjectsModel, command: Command) {
    if let Ok(outcome) = harness.apply_and_verify(command).result {
        match outcome {
            Outcome::ClaimRepeated(_) | Outcome::PoolRepeated(_) => {}
            done => naive.record_outcome(&done),
        }
    }
}

proptest! {
    #![proptest_config(crate::prelude::property_test_config(150))]

    #[test]
    fn cross_tenant_pagination_is_correct_under_concurrent_changes(
        before in prop::collection::vec(any::<[u8; 4]>(), 0..60),
        pages in prop::collection::vec((1_usize..6, prop::collection::vec(any::<[u8; 4]>(), 0..4)), 1..40),
        grace in prop::sample::select(vec![0_u32, 60]),
        kind in prop::sample::select(vec![ListKind::Claims, ListKind::Pools, ListKind::Allocations]),
    ) {
        let (mut harness, mut naive) = (StateHarness::new(), ListedObjectsModel::default());
        for text in &TENANTS[1..] {
            harness.ok(tenant_spec(text));
        }
        for text in TENANTS {
            let mut spec = tenant_pool_spec(text, root_pool_spec("p", "10.0.0.0/26"));
            spec.shared_with = if text == "acme" { Sharing::Everyone } else { Sharing::Private };
            let lifecycle = PoolLifecycle { grace_seconds: Some(grace), ..PoolLifecycle::default() };
            let spec = with_lifecycle(with_prefix_lengths(spec, Some(26), Some(32), Some(32)), lifecycle);
            naive.record_outcome(&Outcome::PoolCreated(Box::new(harness.create_pool(spec))));
        }
        for numbers in before {
            apply_and_record(&mut harness, &mut naive, random_claim_or_pool_command(numbers));
        }
        // Without changes, the pages add up to the full list.
        let mut still = ListPager { kind, claims: None, allocations: None, has_started: false };
        let mut all = Vec::new();
        while let Some(page) = still.next_page(&harness, 3) {
            all.extend(page.into_iter().map(|(text, _)| text));
        }
        let listed: ExpectedObjectKeys = all.iter().cloned().collect();
        prop_assert_eq!(listed.len(), all.len(), "nothing is listed twice");
        prop_assert_eq!(&listed, &naive.objects(kind).into_keys().collect::<ExpectedObjectKeys>());
        prop_assert!(all.is_sorted_by_key(|text| text.split(' ').next().map(str::to_owned)));

        // With changes between pages, objects that exist throughout are listed, and none twice.
        let mut throughout = naive.objects(kind);
        let mut seen: BTreeMap<String, BTreeSet<u64>> = BTreeMap::new();
        let mut walk = ListPager { kind, claims: None, allocations: None, has_started: false };
        let mut steps = pages.into_iter();
        loop {
            let (limit, changes) = steps.next().unwrap_or((50, Vec::new()));
            let now = naive.objects(kind);
            throughout.retain(|text, one| now.get(text) == Some(one));
            let Some(page) = walk.next_page(&harness, limit) else { break };
            prop_assert!(page.len() <= limit);
            for (text, one) in page {
                prop_assert!(now.contains_key(&text), "{text} is listed and not there");
                prop_assert!(seen.entry(text.clone()).or_default().insert(one), "{text} is listed twice");
            }
            for numbers in changes {
                apply_and_record(&mut harness, &mut naive, random_claim_or_pool_command(numbers));
            }
        }
        for text in throughout.keys() {
            prop_assert!(seen.contains_key(text), "{text} is missed");
        }
    }
}

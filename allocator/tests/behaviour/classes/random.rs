//! Random commands on a chain of classes. The harness verifies the state after each one.

use super::*;

/// No two blocks overlap, and each lies in the ranges of its own scope and in no other.
fn assert_claims_nest_by_scope(harness: &StateHarness) {
    let claims = harness
        .state
        .lists()
        .claims(&name(TENANT), &ClaimFilter::default(), None, 1_000);
    let claims = claims.unwrap().items;
    for (position, one) in claims.iter().enumerate() {
        for other in &claims[..position] {
            let (ours, theirs) = (one.spec.class().unwrap(), other.spec.class().unwrap());
            let covers = |range: &ClassChoice, inner: &ClassChoice| {
                range.range
                    && range
                        .scope
                        .iter()
                        .all(|(role, it)| inner.scope.get(role) == Some(it))
            };
            let nested = covers(ours, theirs) || covers(theirs, ours);
            assert_eq!(one.block.overlaps(other.block), nested, "{one:?} {other:?}");
        }
    }
}

#[test]
fn random_class_claims_overlap_only_ranges_of_their_own_scope() {
    let mut random = 7_u64;
    let mut below = |end: u64| {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (random >> 33) % end
    };
    let mut harness = class_chain_harness();
    harness.ok(class_edit_command(
        "nic",
        vec![ClassChange::RetentionSeconds(Some(1))],
    ));
    let mut ranges_released = 0;
    for _ in 0..1_000 {
        let text = format!("c{}", below(8));
        let network = format!("network=n{}", below(3));
        let both = format!("{network} location=l{}", below(5));
        let mut nic = class_claim_spec(&text, "nic", &both);
        let request: TestCommand = match below(10) {
            0 => scope_range_claim_spec(&text, "net", &network).into(),
            1 => scope_range_claim_spec(&text, "subnet", &both).into(),
            2 => with_exact_cidr(&format!("10.0.{}.9/32", below(8)), nic).into(),
            3 | 4 => {
                nic.lifecycle.reclaim_policy = (below(2) == 0).then_some(ReclaimPolicy::Retain);
                nic.into()
            }
            5 => Command::Expire { holds_max: 10 }.into(),
            _ => release_request(&text, None).into(),
        };
        if let Ok(Outcome::ClaimReleased(view)) = harness.apply_and_verify(request).result {
            ranges_released += u32::from(view.spec.class().unwrap().range);
        }
        harness.advance_time(1_000);
        assert_claims_nest_by_scope(&harness);
    }
    assert!(ranges_released > 5, "{ranges_released}");
    State::verify_snapshot(&harness.state.snapshot()).unwrap();
}

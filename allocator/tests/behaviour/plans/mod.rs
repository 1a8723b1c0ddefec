//! Changes of the address plan, while hosts keep sending their own requests.

mod access;
mod claims;
mod hosts;
mod limited_roles;
mod nesting;
mod refusals;
mod situations;

pub(crate) use ipam_types::plan::*;

use crate::prelude::*;

pub(crate) fn plan_change(pool: &str, action: PlanAction) -> PlanChange {
    PlanChange {
        tenant: name(TENANT),
        pool: name(pool),
        action,
        at_revision: None,
        preview: false,
    }
}

fn parse_cidrs(cidrs: &str) -> Vec<Prefix> {
    cidrs.split_whitespace().map(parse_cidr).collect()
}

fn resize_change(pool: &str, cidrs: &str) -> PlanChange {
    plan_change(pool, PlanAction::Resize(parse_cidrs(cidrs)))
}

fn split_change(pool: &str, length: u8, routed: bool) -> PlanChange {
    let names = Vec::new();
    plan_change(
        pool,
        PlanAction::Split {
            length,
            routed,
            names,
        },
    )
}

fn merge_change(kept: &str, others: &str) -> PlanChange {
    let others = others.split_whitespace().map(name).collect();
    plan_change(kept, PlanAction::Merge(others))
}

fn move_change(pool: &str, to: PoolPlace, resize_parents: bool) -> PlanChange {
    plan_change(pool, PlanAction::Move { to, resize_parents })
}

fn insert_change(pool: &str, at: PoolPlace, cidrs: &str) -> PlanChange {
    let cidrs = parse_cidrs(cidrs);
    plan_change(pool, PlanAction::Insert { at, cidrs })
}

fn rename_change(pool: &str, to: &str) -> PlanChange {
    plan_change(pool, PlanAction::Rename(name(to)))
}

fn place_under_parent(parent: &str) -> PoolPlace {
    PoolPlace::Below(name(parent))
}

fn place_at_space_root(space: &str) -> PoolPlace {
    PoolPlace::Top(Some(name(space)))
}

/// A network of hosts: with a gateway, and a grace period.
fn with_gateway_and_grace(spec: PoolSpec) -> PoolSpec {
    PoolSpec {
        usable_only: true,
        ..with_lifecycle(with_gateway(spec, Gateway::First), grace_lifecycle(3_600))
    }
}

impl From<PlanChange> for TestCommand {
    fn from(change: PlanChange) -> Self {
        Self(Command::PlanChange(Box::new(change)), None)
    }
}

/// Hosts with leases, each with its request and what it got.
#[derive(Default)]
struct LeasedHosts(Vec<(ClaimSpec, ClaimView)>);

impl LeasedHosts {
    fn add(&mut self, harness: &mut StateHarness, mut spec: ClaimSpec) {
        spec.lifecycle.ttl_seconds = Some(600);
        spec.owner = Some(parse_owner(spec.name.as_str()));
        self.0.push((spec.clone(), harness.claim(spec)));
    }

    /// Makes a change while the first host is in its grace period. Afterwards that one returns, and all repeat their
    /// claims and renew their leases.
    fn apply_change_and_renew(
        &mut self,
        harness: &mut StateHarness,
        change: PlanChange,
    ) -> PlanChanged {
        harness.release(self.0[0].0.name.as_str());
        let revision = harness.state.revision();
        let changed = harness.apply_plan_change(change);
        let events = harness.state.events(Some(EventId::end_of(revision)), 1_000);
        let mut kinds = events.unwrap().items.into_iter().map(|event| event.kind);
        assert!(kinds.all(|kind| kind.concerns() == Some(WatchedKind::Pool)));
        let (spec, had) = &mut self.0[0];
        let back = harness.claim(spec.clone());
        assert_eq!((back.block, back.returned), (had.block, true));
        *had = back;
        for (spec, had) in &self.0 {
            harness.assert_treated_as_retry(spec.clone());
            let text = spec.name.as_str();
            harness.ok(renew_command(text, Some(text), Some(had.generation), None));
            assert_eq!(harness.claim_view(text).block, had.block);
        }
        changed
    }
}

impl StateHarness {
    /// Previews a change, and makes it at the revision of the preview.
    fn apply_plan_change(&mut self, change: PlanChange) -> PlanChanged {
        let mut run = |change: PlanChange| match self.ok(change) {
            Outcome::PlanChanged(changed) => *changed,
            other => panic!("{other:?}"),
        };
        let preview = run(PlanChange {
            preview: true,
            ..change.clone()
        });
        let changed = run(PlanChange {
            at_revision: Some(preview.at_revision),
            ..change
        });
        assert_eq!(changed, preview);
        State::verify_snapshot(&self.state.snapshot()).unwrap();
        changed
    }

    fn expect_plan_obstacle(&mut self, change: PlanChange) -> Obstacle {
        match self.expect_rejection(change) {
            Rejection::PlanBlocked(obstacle) => *obstacle,
            other => panic!("{other:?}"),
        }
    }

    /// A claim's pool, subnet and gateway.
    fn format_claim_network(&self, claim: &str) -> String {
        let view = self.claim_view(claim);
        let gateway = view.gateway.map(|gateway| gateway.to_string());
        format!(
            "{} {} {}",
            view.pool,
            view.subnet,
            gateway.unwrap_or_default()
        )
    }

    fn cidrs_of(&self, pool: &str) -> Vec<Prefix> {
        self.pool_view(pool)
            .cidrs
            .iter()
            .map(|one| one.cidr)
            .collect()
    }
}

//! Checks that a change of the plan neither joins two VLANs nor gives a domain one ID twice.

use alloc::format;

use crate::record::{Pool, PoolId};
use crate::rules::VersionedRule;
use crate::state::State;
use crate::state::pools::vlan_label::write_vlan_id;
use crate::state::store::index::vlans::effective_vlan_domain;
use crate::state::validation::plan_blocked_rejection;
use crate::types::{PoolLimitCause, PoolSpec, Rejection, VlanChoice, VlanSettings};

use super::draft::format_truncated_list;
use super::placement::ValidatedPlan;

impl State {
    /// Gives the draft of the pool that stays the VLAN of a sibling, if it has none.
    pub(super) fn merge_vlans(
        &self,
        spec: &mut PoolSpec,
        kept: &Pool,
        other: &Pool,
    ) -> Result<(), Rejection> {
        let is_active = self.is_rule_active(VersionedRule::PoolsHaveVlans);
        let Some(theirs) = self.vlan_of(other).filter(|_| is_active) else {
            return Ok(());
        };
        let is_typed = other.spec.vlan.id.is_some() || self.vlan_domain_of(other).is_some();
        let ours = match spec.own_vlan().or_else(|| self.vlan_of(kept)) {
            Some(ours) if ours == theirs => return Ok(()),
            Some(ours) => format!("VLAN {ours}"),
            None if !is_typed => return Ok(()),
            None if other.parent_id() == kept.parent_id() && other.spec.own_vlan().is_some() => {
                spec.vlan.id = Some(VlanChoice::Id(theirs));
                write_vlan_id(spec, theirs);
                return Ok(());
            }
            None => "none".into(),
        };
        Err(plan_blocked_rejection(format!(
            "The pool {} has VLAN {theirs}, and the pool {} has {ours}. Change or remove a VLAN first.",
            other.spec.name, spec.name
        )))
    }

    pub(super) fn plan_vlans_check(&self, plan: &ValidatedPlan) -> Result<(), Rejection> {
        let lineage = |id: PoolId| {
            let ids = self.pool_and_ancestors_after_plan(&plan.draft, id);
            ids.map(|id| self.pool_after_plan(plan, id))
        };
        let mut has_new_domain = false;
        for (id, draft) in &plan.draft.pools {
            if draft.spec.vlan != VlanSettings::default()
                && lineage(*id).any(|it| it.spec.tenant != draft.spec.tenant)
            {
                return Err(plan_blocked_rejection(format!(
                    "The pool {} would lie in a pool of another tenant, and inherit its VLAN. Remove vlan, vlanDomain and vlanRanges first.",
                    draft.spec.name
                )));
            }
            let domain = effective_vlan_domain(lineage(*id));
            let mut sources = draft.sources.iter().map(|it| self.tables.pool(*it));
            has_new_domain |= sources.any(|it| self.vlan_domain_of(it) != domain);
        }
        if !has_new_domain {
            return Ok(());
        }
        self.refuse_limited_role(PoolLimitCause::Vlans)?;
        let duplicates = self.new_vlan_duplicates(plan.draft.tenant, |vlan, id| {
            let Some(successors) = plan.draft.removed_pools.get(&id) else {
                return effective_vlan_domain(lineage(id));
            };
            let kept = *successors.first()?;
            let has_it = |pool: &Pool| pool.spec.own_vlan() == Some(vlan);
            let gains_it = has_it(self.pool_after_plan(plan, kept))
                && !self.tables.pools.get(kept).is_some_and(has_it);
            effective_vlan_domain(lineage(kept)).filter(|_| gains_it)
        });
        let Some(first) = duplicates.first() else {
            return Ok(());
        };
        let pairs = duplicates
            .iter()
            .map(|it| format!("{} ({} and {})", it.vlan, it.arriving, it.other));
        Err(plan_blocked_rejection(format!(
            "The VLAN domain {} would have these VLANs twice: {}. Change them first.",
            first.domain,
            format_truncated_list(pairs)
        )))
    }
}

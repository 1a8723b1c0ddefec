//! Checks that the networks which hosts have configured still work after a change of the plan.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::record::{Pool, PoolId};
use crate::state::State;
use crate::state::pools::closing::CNI_NETWORK_LABEL;
use crate::state::validation::plan_blocked_rejection;
use crate::types::{NetworkConfig, Rejection};

use super::draft::format_truncated_list;
use super::placement::ValidatedPlan;

impl State {
    pub(super) fn plan_host_networks_check(&self, plan: &ValidatedPlan) -> Result<(), Rejection> {
        for (id, draft) in &plan.draft.pools {
            let after = self.pool_after_plan(plan, *id);
            for source in draft.sources.iter().map(|id| self.tables.pool(*id)) {
                if source.space != after.space {
                    check_pool_may_leave_space(source)?;
                }
                if draft.is_reshaped {
                    self.next_hops_check(plan, *id, source)?;
                }
            }
            self.check_new_gateways_unallocatable(plan, *id, draft)?;
            self.check_gateway_reservation_access(&draft.sources, after)?;
        }
        let drafts = plan.draft.pools.values();
        let sources: BTreeSet<PoolId> = drafts.flat_map(|it| &it.sources).copied().collect();
        (sources.into_iter()).try_for_each(|id| self.check_plan_keeps_gateways(plan, id))
    }

    /// Checks that the next hop of each route stays in the subnet of the hosts that have it there now.
    fn next_hops_check(
        &self,
        plan: &ValidatedPlan,
        id: PoolId,
        source: &Pool,
    ) -> Result<(), Rejection> {
        let after = self.pool_after_plan(plan, id);
        let routes = self.routes_after_plan(&plan.draft, id);
        let routes = routes.as_deref().unwrap_or_default();
        for hop in routes.iter().filter_map(|route| route.gw) {
            for block in after.blocks.iter().filter(|it| it.gateway.is_some()) {
                let before = source.block_containing(block.cidr);
                if before.is_some_and(|before| before.subnet.contains_address(hop))
                    && !block.subnet.contains_address(hop)
                {
                    return Err(plan_blocked_rejection(format!(
                        "A route goes via {hop}, which would lie outside the subnet {} of the pool {}. Edit the routes first.",
                        block.subnet, after.spec.name
                    )));
                }
            }
        }
        Ok(())
    }

    /// Says for which pools more changes than masks, gateways and routes, and for which a CNI configuration wins.
    pub(super) fn network_change_notes(&self, plan: &ValidatedPlan) -> Vec<String> {
        let (mut inheriting, mut of_cni) = (Vec::new(), Vec::new());
        for (id, draft) in &plan.draft.pools {
            let Some(before) = self.tables.pools.get(*id).filter(|_| draft.is_reshaped) else {
                continue;
            };
            let mut after = NetworkConfig::default();
            for above in self.pool_and_ancestors_after_plan(&plan.draft, *id) {
                after.inherit_unset_fields(&self.pool_after_plan(plan, above).spec.network_config);
            }
            let now = self.effective_network_config(before);
            if (now.dns, now.mtu, now.parameters) != (after.dns, after.mtu, after.parameters) {
                inheriting.push(&draft.spec.name);
            }
        }
        for (id, draft) in &plan.draft.pools {
            let labels = &self.pool_after_plan(plan, *id).spec.labels;
            if draft.is_reshaped && labels.contains_key(CNI_NETWORK_LABEL) {
                of_cni.push(&draft.spec.name);
            }
        }
        let mut notes = Vec::new();
        if !inheriting.is_empty() {
            notes.push(format!(
                "The holders in and below {} inherit other DNS settings, another MTU or other parameters.",
                format_truncated_list(inheriting)
            ));
        }
        if !of_cni.is_empty() {
            notes.push(format!(
                "Pods in {} get their mask and gateway from their CNI network configuration. Change it too.",
                format_truncated_list(of_cni)
            ));
        }
        notes
    }
}

/// Checks that a pool may leave its space, where its addresses become free.
fn check_pool_may_leave_space(pool: &Pool) -> Result<(), Rejection> {
    if !pool.spec.labels.contains_key(CNI_NETWORK_LABEL) {
        return Ok(());
    }
    Err(plan_blocked_rejection(format!(
        "The pool {} belongs to a CNI network, whose plugin could create it again in its space and allocate its addresses twice.",
        pool.spec.name
    )))
}

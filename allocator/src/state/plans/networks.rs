//! Checks that the networks which hosts have configured still work after a change of the plan.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::slice;

use crate::record::{Pool, PoolId};
use crate::state::State;
use crate::state::pools::closing::CNI_NETWORK_LABEL;
use crate::state::validation::blocked;
use crate::types::{Name, NetworkConfig, Prefix, Rejection};

use super::draft::{Draft, listed};
use super::placement::Checked;

impl State {
    pub(super) fn networks_check(&self, checked: &Checked) -> Result<(), Rejection> {
        for (id, draft) in &checked.redraft.pools {
            let after = self.pool_after(checked, *id);
            for source in draft.sources.iter().map(|id| self.tables.pool(*id)) {
                if source.space != after.space {
                    departure_check(source)?;
                }
                if draft.is_reshaped {
                    self.next_hops_check(checked, *id, source)?;
                }
            }
            self.foreign_gateways_check(checked, *id, draft)?;
        }
        let drafts = checked.redraft.pools.values();
        let sources: BTreeSet<PoolId> = drafts.flat_map(|it| &it.sources).copied().collect();
        (sources.into_iter()).try_for_each(|id| self.shared_gateways_check(checked, id))
    }

    /// Checks that a gateway which is new to a pool's hosts, or new to its space, cannot be allocated by another pool.
    fn foreign_gateways_check(
        &self,
        checked: &Checked,
        id: PoolId,
        draft: &Draft,
    ) -> Result<(), Rejection> {
        let after = self.pool_after(checked, id);
        for gateway in after.blocks.iter().filter_map(|block| block.gateway) {
            let single = Prefix::single(gateway);
            let is_new = draft.sources.iter().any(|id| {
                let source = self.tables.pool(*id);
                let had_it = source.blocks.iter().any(|it| it.gateway == Some(gateway));
                (self.has_hosts(*id) || source.spec.usable_only)
                    && (!had_it || source.space != after.space)
            });
            if !is_new {
                continue;
            }
            let (around, _) = self.chain(after.tenant, &after.space, single);
            let other = around.last().filter(|other| !draft.sources.contains(other));
            // A new ancestor cannot allocate what this pool takes from it.
            let is_below = around.iter().any(|it| draft.sources.contains(it));
            let other = other.filter(|_| is_below || after.block_of(single).is_none());
            if let Some(other) = other.filter(|other| self.could_allocate(**other, gateway)) {
                let (pool, other) = (&after.spec.name, self.pool_names(*other).1);
                return Err(blocked(format!(
                    "{gateway} would be the gateway of the pool {pool}, but it lies in the pool {other}, which does not reserve it. Exclude it there first."
                )));
            }
        }
        Ok(())
    }

    /// Checks that the gateways which a pool reserves for other pools stay in a pool of their space.
    fn shared_gateways_check(&self, checked: &Checked, id: PoolId) -> Result<(), Rejection> {
        for (gateway, user) in self.gateways_kept_for(id) {
            let heirs = checked.redraft.gone.get(&user);
            let users = heirs.map_or(slice::from_ref(&user), Vec::as_slice).iter();
            let keepers = checked.redraft.gone.get(&id);
            let keepers = keepers.map_or(slice::from_ref(&id), Vec::as_slice);
            let is_kept_in = |space: &Name| {
                let mut keepers = keepers.iter().map(|id| self.pool_after(checked, *id));
                keepers
                    .any(|it| it.space == *space && it.block_of(Prefix::single(gateway)).is_some())
            };
            for after in users.map(|user| self.pool_after(checked, *user)) {
                let uses_it = after.blocks.iter().any(|it| it.gateway == Some(gateway));
                if uses_it && after.space == self.tables.pool(id).space && !is_kept_in(&after.space)
                {
                    return Err(self.gateway_in_use(id, (gateway, user)));
                }
            }
        }
        Ok(())
    }

    /// Checks that the next hop of each route stays in the subnet of the hosts that have it there now.
    fn next_hops_check(
        &self,
        checked: &Checked,
        id: PoolId,
        source: &Pool,
    ) -> Result<(), Rejection> {
        let after = self.pool_after(checked, id);
        let routes = self.routes_after(&checked.redraft, id);
        let routes = routes.as_deref().unwrap_or_default();
        for hop in routes.iter().filter_map(|route| route.gw) {
            for block in after.blocks.iter().filter(|it| it.gateway.is_some()) {
                let before = source.block_of(block.cidr);
                if before.is_some_and(|before| before.subnet.contains_address(hop))
                    && !block.subnet.contains_address(hop)
                {
                    return Err(blocked(format!(
                        "A route goes via {hop}, which would lie outside the subnet {} of the pool {}. Edit the routes first.",
                        block.subnet, after.spec.name
                    )));
                }
            }
        }
        Ok(())
    }

    /// Says for which pools more changes than masks, gateways and routes, and for which a CNI configuration wins.
    pub(super) fn networks_notes(&self, checked: &Checked) -> Vec<String> {
        let (mut inheriting, mut of_cni) = (Vec::new(), Vec::new());
        for (id, draft) in &checked.redraft.pools {
            let Some(before) = self.tables.pools.get(*id).filter(|_| draft.is_reshaped) else {
                continue;
            };
            let mut after = NetworkConfig::default();
            for above in self.lineage_after(&checked.redraft, *id) {
                after.inherit(&self.pool_after(checked, above).spec.network_config);
            }
            let now = self.effective_network_config(before);
            if (now.dns, now.mtu, now.parameters) != (after.dns, after.mtu, after.parameters) {
                inheriting.push(&draft.spec.name);
            }
        }
        for (id, draft) in &checked.redraft.pools {
            let labels = &self.pool_after(checked, *id).spec.labels;
            if draft.is_reshaped && labels.contains_key(CNI_NETWORK_LABEL) {
                of_cni.push(&draft.spec.name);
            }
        }
        let mut notes = Vec::new();
        if !inheriting.is_empty() {
            notes.push(format!(
                "The holders in and below {} inherit other DNS settings, another MTU or other parameters.",
                listed(inheriting)
            ));
        }
        if !of_cni.is_empty() {
            notes.push(format!(
                "Pods in {} get their mask and gateway from their CNI network configuration. Change it too.",
                listed(of_cni)
            ));
        }
        notes
    }
}

/// Checks that a pool may leave its space, where its addresses become free.
fn departure_check(pool: &Pool) -> Result<(), Rejection> {
    if !pool.spec.labels.contains_key(CNI_NETWORK_LABEL) {
        return Ok(());
    }
    Err(blocked(format!(
        "The pool {} belongs to a CNI network, whose plugin could create it again in its space and allocate its addresses twice.",
        pool.spec.name
    )))
}

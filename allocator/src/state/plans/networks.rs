//! Checks that the networks which hosts have configured still work after a change of the plan.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::record::{Pool, PoolId};
use crate::state::State;
use crate::state::pools::closing::CNI_NETWORK_LABEL;
use crate::types::{NetworkConfig, Rejection};

use super::draft::{blocked, listed};
use super::placement::Checked;

impl State {
    pub(super) fn networks_check(&self, checked: &Checked) -> Result<(), Rejection> {
        for (id, draft) in &checked.redraft.pools {
            let after = self.pool_after(checked, *id);
            for source in draft.sources.iter().map(|id| self.tables.pool(*id)) {
                if source.space != after.space {
                    self.departure_check(checked, source)?;
                }
                if draft.is_reshaped {
                    self.next_hops_check(checked, *id, source)?;
                }
            }
        }
        Ok(())
    }

    /// Checks that a pool may leave its space, where its addresses become free.
    fn departure_check(&self, checked: &Checked, pool: &Pool) -> Result<(), Rejection> {
        let name = &pool.spec.name;
        if pool.spec.labels.contains_key(CNI_NETWORK_LABEL) {
            return Err(blocked(format!(
                "The pool {name} belongs to a CNI network, whose plugin could create it again in its space and allocate its addresses twice."
            )));
        }
        // The other parts of a split, which may share a gateway in this one.
        for alias in &pool.spec.aliases {
            for id in self.index.aliases.pools(pool.tenant, &alias.name) {
                let part = self.pool_after(checked, id);
                let mut gateways = part.blocks.iter().filter_map(|block| block.gateway);
                let inside = gateways.find(|gateway| {
                    let mut blocks = pool.blocks.iter();
                    blocks.any(|block| block.cidr.contains_address(*gateway))
                });
                if let Some(gateway) = inside.filter(|_| part.space == pool.space) {
                    return Err(blocked(format!(
                        "The pool {name} has {gateway}, the gateway of the pool {}. Merge the two, or give that pool another gateway first.",
                        part.spec.name
                    )));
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

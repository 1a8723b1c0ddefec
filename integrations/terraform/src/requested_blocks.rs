//! Compares the exact blocks that the creates of one plan ask for. A dry run cannot do that, because none of the blocks
//! is allocated yet.

use std::collections::BTreeMap;

use ipam_types::prefix::Prefix;
use serde_json::Value;

use crate::attributes::ResourceKind;
use crate::convert::tenant_qualified_name;
use crate::diagnostic::Diagnostic;
use crate::replacement::{block_attribute, exact_blocks};
use crate::value::is_fully_known;

#[derive(Default)]
pub(crate) struct RequestedBlocks {
    /// The configured blocks of each pool that the plan creates, by the pool's ID.
    new_pools: BTreeMap<String, Vec<Prefix>>,
    /// The blocks that new claims and child pools ask for, by resource kind and the ID of their pool. Each block comes
    /// with the ticket (random ID in this plan) of its resource.
    requests: BTreeMap<(ResourceKind, String), Vec<(Prefix, String)>>,
}

impl RequestedBlocks {
    /// Records a create. Refuses a block that another create asks for, or that lies outside a pool that the plan creates.
    pub(crate) fn record_create(
        &mut self,
        kind: ResourceKind,
        config: &Value,
        planned: &Value,
        ticket: &str,
    ) -> Result<(), Diagnostic> {
        let blocks = exact_blocks(config);
        let (Some(tenant), Some(source)) = (planned["tenant"].as_str(), kind.source_attribute())
        else {
            return Ok(());
        };
        if kind == ResourceKind::Pool
            && !blocks.is_empty()
            && is_fully_known(&config["cidrs"])
            && let Some(id) = tenant_qualified_name(tenant, &planned["name"])
        {
            self.new_pools.insert(id, blocks.clone());
        }
        let Some(pool_id) = tenant_qualified_name(tenant, &config[source]) else {
            return Ok(());
        };
        let requests = self.requests.entry((kind, pool_id.clone())).or_default();
        for block in blocks {
            if let Some(bounds) = self.new_pools.get(&pool_id)
                && !bounds.iter().any(|bound| bound.contains(block))
            {
                let bounds: Vec<String> = bounds.iter().map(Prefix::to_string).collect();
                let detail = format!(
                    "This plan creates the pool {pool_id}, and {block} is outside {}, where that pool will be. Choose a block \
                     inside the pool.",
                    bounds.join(", ")
                );
                return Err(Diagnostic::new("The block is not in the new pool", detail)
                    .at_attribute(block_attribute(config)));
            }
            let mut others = requests.iter().filter(|(_, other)| other != ticket);
            if let Some((other, _)) = others.find(|(other, _)| other.overlaps(block)) {
                let detail = format!(
                    "Another resource of this plan also asks for {other} in the pool {pool_id}, so one of the two creates would \
                     fail. Give one of them another block."
                );
                return Err(Diagnostic::new("Two resources ask for one block", detail)
                    .at_attribute(block_attribute(config)));
            }
            requests.push((block, ticket.to_owned()));
        }
        Ok(())
    }
}

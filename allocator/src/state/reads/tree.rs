//! Builds the tree view of a pool and its descendant pools.

use alloc::vec::Vec;

use crate::record::PoolId;
use crate::state::find::pool_by_name_or_full_alias;
use crate::state::store::{State, Store};
use crate::state::views::pools::{pool_address_capacity, pool_fullness, utilization_e4};
use crate::types::{Name, Prefix, Rejection, TreeNode, len_to_u64};

/// Maximum number of pools in a tree view.
const TREE_POOLS_MAX: usize = 1_000;

impl State {
    /// A pool with its descendants, truncated to the 1,000 pools nearest to the root. `children_total` has each pool's
    /// full count.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn tree(&self, tenant: &Name, pool: &Name) -> Result<TreeNode, Rejection> {
        let store = &self.store;
        let top = pool_by_name_or_full_alias(store, tenant, pool)?;
        let owner = store.pool(top).tenant;
        // List the pools breadth first, each with the index of its parent, which comes earlier in the list.
        let mut order: Vec<(PoolId, Option<usize>)> = Vec::from([(top, None)]);
        let mut index = 0_usize;
        while let Some((id, _)) = order.get(index) {
            let room = TREE_POOLS_MAX.saturating_sub(order.len());
            // Leave out the children of another tenant's pool, because its contents are private.
            let seen = store.pool(*id).tenant == owner;
            let room = if seen { room } else { 0 };
            let blocks = store.pool_index(*id).usage.children.iter();
            let is_first = |(block, child): &&(Prefix, PoolId)| {
                let first = store.pool(*child).blocks.first();
                first.is_some_and(|first| first.cidr == *block)
            };
            let children = blocks.filter(is_first).take(room);
            let children: Vec<_> = children.map(|(_, child)| (*child, Some(index))).collect();
            order.extend(children);
            index = index.saturating_add(1);
        }
        // Attach the nodes to their parents from last to first, so that each node already has all of its children.
        let mut nodes: Vec<TreeNode> = order
            .iter()
            .map(|(id, _)| pool_tree_node(store, *id))
            .collect();
        while nodes.len() > 1
            && let Some(mut node) = nodes.pop()
        {
            node.children.reverse();
            let parent = order.get(nodes.len()).and_then(|(_, parent)| *parent);
            if let Some(parent) = parent.and_then(|parent| nodes.get_mut(parent)) {
                parent.children.push(node);
            }
        }
        let mut node = nodes.pop().expect("a tree has its root");
        node.children.reverse();
        Ok(node)
    }
}

fn pool_tree_node(store: &Store, id: PoolId) -> TreeNode {
    let pool = store.pool(id);
    let index = store.pool_index(id);
    let capacity = pool_address_capacity(index);
    TreeNode {
        tenant: pool.spec.tenant.clone(),
        name: pool.spec.name.clone(),
        cidrs: pool.blocks.iter().map(|block| block.cidr).collect(),
        capacity,
        utilization_e4: utilization_e4(&capacity),
        fullness_e4: pool_fullness(store, id).ratio_e4(),
        held_below: index.subtree.claimed,
        labels: pool.spec.labels.clone(),
        children_total: len_to_u64(index.usage.child_pools.len()),
        children: Vec::new(),
    }
}

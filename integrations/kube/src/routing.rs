//! Decides which routes the agent adds and deletes. It does no I/O.
//!
//! 1. It touches only routes inside the pool.
//! 2. A route without a block stays while the pool is closed: ipamd may not know all blocks then.
//! 3. A deleted Node keeps its route as long as its block.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipam_types::prefix::Prefix;

use crate::kubernetes::Node;
use crate::netlink::Route;

/// What the agent last read from ipamd and Kubernetes.
#[derive(Debug)]
pub(crate) struct RoutingSnapshot<'a> {
    pub(crate) own_node: &'a str,
    pub(crate) enabled: bool,
    pub(crate) pool_cidrs: &'a [Prefix],
    /// The pool's per-host blocks, each with the name of the Node that owns it.
    pub(crate) blocks: &'a BTreeMap<Prefix, String>,
    pub(crate) knows_all_blocks: bool,
    pub(crate) nodes: &'a BTreeMap<String, Node>,
}

impl RoutingSnapshot<'_> {
    /// The installed routes to delete.
    pub(crate) fn obsolete_routes(&self, installed: &BTreeSet<Route>) -> Vec<Route> {
        let is_in_pool = |route: &Route| {
            let mut cidrs = self.pool_cidrs.iter();
            cidrs.any(|cidr| cidr.contains(route.destination))
        };
        let is_obsolete = |route: &Route| match self.blocks.get(&route.destination) {
            _ if !self.enabled => true,
            None => self.knows_all_blocks,
            Some(owner) if owner == self.own_node => true,
            Some(owner) => {
                let gateway = self.gateway_to(route.destination, owner);
                gateway.is_some_and(|gateway| gateway != route.gateway)
            }
        };
        let routes = installed.iter().copied();
        routes.filter(is_in_pool).filter(is_obsolete).collect()
    }

    /// The routes to add, each with the name of its Node.
    pub(crate) fn missing_routes(&self, installed: &BTreeSet<Route>) -> Vec<(Route, &str)> {
        self.blocks
            .iter()
            .filter(|(_, owner)| self.enabled && *owner != self.own_node)
            .filter_map(|(&destination, owner)| {
                let gateway = self.gateway_to(destination, owner)?;
                let route = Route {
                    destination,
                    gateway,
                };
                (!installed.contains(&route)).then_some((route, owner.as_str()))
            })
            .collect()
    }

    /// The blocks whose Node has no address of their family, each with the name of that Node.
    pub(crate) fn unroutable_blocks(&self) -> impl Iterator<Item = (&Prefix, &String)> {
        self.blocks.iter().filter(|(block, owner)| {
            let node = self.nodes.get(*owner).filter(|_| self.enabled);
            // Do not report a Node that has no address at all, as is normal just after it has registered.
            node.is_some_and(|node| !node.internal_addresses.is_empty())
                && self.gateway_to(**block, owner).is_none()
        })
    }

    fn gateway_to(&self, block: Prefix, node: &str) -> Option<IpAddr> {
        let mut addresses = self.nodes.get(node)?.internal_addresses.iter().copied();
        addresses.find(|address| address.is_ipv4() == block.first().is_ipv4())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUTE_TO_PEER: &str = "10.0.2.0/24 via 192.0.2.2";
    const ROUTE_WITHOUT_BLOCK: &str = "10.0.9.0/24 via 192.0.2.9";

    /// The changes on the host `own`. The pool has blocks of `own`, of `peer`, and of a Node that was deleted.
    fn route_changes(installed: &[&str], adjust: fn(&mut RoutingSnapshot<'_>)) -> Vec<String> {
        let node = |(name, address): (&str, &str)| {
            let node = Node {
                internal_addresses: vec!["2001:db8::1".parse().unwrap(), address.parse().unwrap()],
                ..Node::default()
            };
            (name.to_owned(), node)
        };
        let blocks = [
            ("10.0.1.0/24", "own"),
            ("10.0.2.0/24", "peer"),
            ("10.0.3.0/24", "deleted"),
        ];
        let mut routing = RoutingSnapshot {
            own_node: "own",
            enabled: true,
            pool_cidrs: &["10.0.0.0/16".parse().unwrap()],
            blocks: &blocks
                .map(|(block, owner)| (block.parse().unwrap(), owner.to_owned()))
                .into(),
            knows_all_blocks: true,
            nodes: &[("own", "192.0.2.1"), ("peer", "192.0.2.2")]
                .map(node)
                .into(),
        };
        adjust(&mut routing);
        let parse = |text: &&str| {
            let (destination, gateway) = text.split_once(" via ").unwrap();
            Route {
                destination: destination.parse().unwrap(),
                gateway: gateway.parse().unwrap(),
            }
        };
        let installed = installed.iter().map(parse).collect();
        let show =
            |verb, route: Route| format!("{verb} {} via {}", route.destination, route.gateway);
        let deleted = routing
            .obsolete_routes(&installed)
            .into_iter()
            .map(|route| show("delete", route));
        let added = routing
            .missing_routes(&installed)
            .into_iter()
            .map(|(route, _)| show("add", route));
        deleted.chain(added).collect()
    }

    #[test]
    fn blocks_of_other_nodes_get_a_route_to_their_internal_ipv4_address() {
        assert_eq!(route_changes(&[], |_| {}), [format!("add {ROUTE_TO_PEER}")]);
        assert!(route_changes(&[ROUTE_TO_PEER], |_| {}).is_empty());
    }

    #[test]
    fn route_follows_changed_node_address() {
        let old = "10.0.2.0/24 via 192.0.2.99";
        assert_eq!(
            route_changes(&[old], |_| {}),
            [format!("delete {old}"), format!("add {ROUTE_TO_PEER}")]
        );
    }

    #[test]
    fn route_to_own_block_is_deleted() {
        let own = "10.0.1.0/24 via 192.0.2.2";
        assert_eq!(
            route_changes(&[ROUTE_TO_PEER, own], |_| {}),
            [format!("delete {own}")]
        );
    }

    #[test]
    fn route_without_block_is_deleted_only_if_all_blocks_are_known() {
        let installed = [ROUTE_TO_PEER, ROUTE_WITHOUT_BLOCK];
        assert_eq!(
            route_changes(&installed, |_| {}),
            [format!("delete {ROUTE_WITHOUT_BLOCK}")]
        );
        assert!(route_changes(&installed, |routing| routing.knows_all_blocks = false).is_empty());
    }

    #[test]
    fn deleted_node_keeps_its_route_while_it_has_the_block() {
        assert!(route_changes(&[ROUTE_TO_PEER, "10.0.3.0/24 via 192.0.2.3"], |_| {}).is_empty());
    }

    #[test]
    fn disabled_routing_deletes_only_routes_inside_the_pool() {
        let disable = |routing: &mut RoutingSnapshot<'_>| routing.enabled = false;
        let installed = [ROUTE_TO_PEER, "10.1.0.0/24 via 192.0.2.2"];
        assert_eq!(
            route_changes(&installed, disable),
            [format!("delete {ROUTE_TO_PEER}")]
        );
        assert!(route_changes(&[], disable).is_empty());
    }
}

//! Detects, from this host's routes, whether another CNI plugin uses the range of the pod network.
//!
//! The Kubernetes API cannot show that: Nodes may have pod CIDRs that no CNI uses, and after a reinstallation the pods
//! in the range are ipamd's own. But another CNI routes its subnets to a bridge, a tunnel or other hosts, whereas
//! ipamd's pod network has only routes to single pods and the routes that its agent adds.

use anyhow::{Context, Result, bail};
use ipam_types::prefix::Prefix;

use crate::netlink::{self, ForeignRoute};

#[derive(Debug, clap::Args)]
pub(crate) struct OtherCniFlags {
    /// Fail if this host has routes of another CNI in a new part of --pod-cidr
    #[arg(long, requires = "pod_cidr")]
    refuse_other_cni: bool,
    /// Another program routes the blocks of the pod network, so routes through a gateway do not count
    #[arg(long, requires = "refuse_other_cni")]
    no_routes: bool,
}

impl OtherCniFlags {
    /// With `--refuse-other-cni`, fails if this host has a route of another CNI in `cidrs`. The `installed` ranges are
    /// not checked again, so that an upgrade stays possible.
    pub(crate) async fn check(&self, cidrs: &[Prefix], installed: &[Prefix]) -> Result<()> {
        if !self.refuse_other_cni {
            return Ok(());
        }
        let routes = netlink::list_foreign_routes()
            .await
            .context("cannot list the host's routes")?;
        for cidr in cidrs {
            if let Some(route) = routes
                .iter()
                .find(|it| self.is_in_the_way(it, *cidr, installed))
            {
                bail!(
                    "another CNI or network uses the range {cidr}: a host has a route to {} that ipamd did not add. Choose a range that does not overlap. If that CNI is gone, remove its bridge and routes from every host. See \"Replace a CNI\" in docs/guides/pod-network.md",
                    route.destination
                );
            }
        }
        Ok(())
    }

    fn is_in_the_way(&self, route: &ForeignRoute, cidr: Prefix, installed: &[Prefix]) -> bool {
        let destination = route.destination;
        let common = if cidr.contains(destination) {
            destination
        } else if route.is_of_interface && destination.contains(cidr) {
            cidr
        } else {
            return false;
        };
        let is_routed_block = self.no_routes && route.has_gateway;
        !destination.is_single()
            && !is_routed_block
            && !installed.iter().any(|it| it.contains(common))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_subnets_in_a_new_part_of_the_range_show_another_cni() {
        let block = |text: &str| text.parse::<Prefix>().unwrap();
        for (destination, facts, expected) in [
            ("10.244.1.0/24", "interface", true),
            ("10.244.1.0/24", "interface no-routes", true),
            ("10.240.0.0/12", "interface", true),
            ("10.244.2.0/24", "gateway", true),
            ("10.244.2.0/26", "gateway no-routes", false),
            ("10.244.2.0/24", "gateway installed", false),
            ("10.244.200.0/24", "gateway installed", true),
            ("10.244.1.7/32", "", false),
            ("10.0.0.0/8", "gateway", false),
            ("10.245.0.0/24", "interface", false),
        ] {
            let flags = OtherCniFlags {
                refuse_other_cni: true,
                no_routes: facts.contains("no-routes"),
            };
            let route = ForeignRoute {
                destination: block(destination),
                has_gateway: facts.contains("gateway"),
                is_of_interface: facts.contains("interface"),
            };
            let installed = facts.contains("installed").then(|| block("10.244.0.0/17"));
            let found = flags.is_in_the_way(&route, block("10.244.0.0/16"), installed.as_slice());
            assert_eq!(found, expected, "{destination} {facts}");
        }
    }
}

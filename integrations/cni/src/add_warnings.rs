//! Builds warnings about things that an operator may expect from a successful ADD but does not get, such as a pool's
//! MTU. No warning fails the call, because pods that already start with such a configuration must keep starting.

use api::network_config::Route;
use api::views::Claim;

/// The start of the name of every pod that runs a `KubeVirt` guest.
const KUBEVIRT_POD_PREFIX: &str = "virt-launcher-";
/// The interface of the cluster's own network. Any other interface belongs to a secondary network.
const PRIMARY_INTERFACE: &str = "eth0";

/// Describes each MTU of the claims' pools and of the routes that differs from `interface_mtu`, the `mtu` of the plugin
/// that creates the interface.
///
/// An IPAM plugin cannot apply an MTU: `ptp` creates the interface after the call, and `ptp`, `bridge` and `macvlan`
/// v1.9.1 report a route's `mtu` without installing it.
pub(crate) fn unapplied_mtu_warnings<'a>(
    interface_mtu: Option<u32>,
    claims: impl Iterator<Item = &'a Claim>,
    routes: &[Route],
) -> Vec<String> {
    let unapplied = |mtu: Option<u32>| mtu.filter(|_| mtu != interface_mtu);
    let of_pools = claims.filter_map(|claim| {
        let (pool, mtu) = (&claim.status.pool, unapplied(claim.status.mtu)?);
        Some(format!(
            "pool {pool}'s MTU {mtu} has no effect on pods; set \"mtu\": {mtu} beside \"type\""
        ))
    });
    let of_routes = routes.iter().filter_map(|route| {
        let (dst, mtu) = (&route.dst, unapplied(route.mtu)?);
        Some(format!(
            "the MTU {mtu} of the route to {dst} has no effect with ptp, bridge or macvlan; set \"mtu\": {mtu} beside \
             \"type\" to limit the whole interface"
        ))
    });
    of_pools.chain(of_routes).collect()
}

/// Returns a warning against live migration if the pod runs a `KubeVirt` guest on a secondary network. The primary
/// interface needs no warning: there, `KubeVirt` either masquerades the guest or by default refuses to migrate it.
pub(crate) fn kubevirt_warning(pod: Option<&str>, interface: &str) -> Option<String> {
    let pod = pod.filter(|pod| pod.starts_with(KUBEVIRT_POD_PREFIX))?;
    (interface != PRIMARY_INTERFACE).then(|| {
        format!(
            "pod {pod} runs a KubeVirt guest. Do not live-migrate it: the guest would keep the address of {interface}, \
             which ipamd frees for other pods when this pod ends"
        )
    })
}

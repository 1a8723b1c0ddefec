//! The kinds of rows, and the evidence of addresses in use, for `ipamctl cluster recover`.

use api::fields::NodeBlock;
use api::scalar::Time;
use ipam_types::command::Range;
use ipam_types::name::Name;
use serde::Deserialize;

/// What a row says about its addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowKind {
    /// It names their holder.
    Holder,
    /// It lists a fixed host, but not its claim: a row without a name, or a reservation among leases.
    FixedHost,
    /// It only shows them in use, as a neighbor entry does. The host may be a DHCP client.
    Seen,
    /// It is a lease of Kea, dhcpd or dnsmasq.
    Lease,
    /// It is a DHCP server's dynamic range, or an end of one.
    DynamicRange,
}

impl RowKind {
    /// Whether the row confirms whatever holds its addresses, and replaces nothing.
    pub fn is_sighting(self) -> bool {
        matches!(self, Self::FixedHost | Self::Seen | Self::Lease)
    }

    /// Whether the row certainly needs no claim in a DHCP range.
    pub fn is_for_dhcp_clients(self) -> bool {
        matches!(self, Self::Lease | Self::DynamicRange)
    }
}

/// Addresses that a file shows in use, whether or not a step asks for them.
#[derive(Debug, Clone)]
pub struct Evidence {
    /// The addresses.
    pub addresses: Range,
    /// The pool of the first of them, if there is one.
    pub pool: Option<String>,
    /// Their space, unless the pool decides it.
    pub space: Name,
    /// They are a range or a mention, which leaves the claims in it as they are.
    pub lists_claims: bool,
    /// The normalized MAC addresses of a sighting.
    pub seen_macs: Vec<String>,
    /// The file and the line.
    pub at: String,
}

/// What a resource of a Terraform state has besides the fields of its request.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TerraformResource {
    /// Identifies its state through all versions.
    pub lineage: Option<String>,
    /// The version of its state.
    pub serial: Option<u64>,
    /// When its pool or tenant was created.
    pub created_at: Option<Time>,
    /// How its claim got a pool.
    pub node_block: Option<NodeBlock>,
}

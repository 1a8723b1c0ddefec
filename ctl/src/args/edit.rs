//! Arguments of edits. A field without an argument stays as it is; `none` resets it.

use allocator::name::Name;
use clap::Args;

use super::network_config::NetworkConfigEdit;
use super::shared::{DryRun, ReclaimPolicy, Strategy, name, pair};

/// What an object says of itself.
#[derive(Debug, Args)]
pub(crate) struct AboutEdit {
    /// Set a label; may be repeated
    #[arg(long = "label", value_parser = pair, value_name = "KEY=VALUE")]
    pub(crate) labels: Vec<(String, String)>,
    /// Remove a label; may be repeated
    #[arg(long = "remove-label", value_name = "KEY")]
    pub(crate) labels_removed: Vec<String>,
    /// Set an annotation; may be repeated
    #[arg(long = "annotation", value_parser = pair, value_name = "KEY=VALUE")]
    pub(crate) annotations: Vec<(String, String)>,
    /// Remove an annotation; may be repeated
    #[arg(long = "remove-annotation", value_name = "KEY")]
    pub(crate) annotations_removed: Vec<String>,
    /// Description
    #[arg(long, value_name = "TEXT")]
    pub(crate) description: Option<String>,
    /// Open it in the editor of VISUAL or EDITOR
    #[arg(long)]
    pub(crate) editor: bool,
}

/// `tenant edit`
#[derive(Debug, Args)]
pub(crate) struct TenantEdit {
    /// Maximum number of pools; none removes the limit
    #[arg(long, value_parser = bound, value_name = "COUNT|none")]
    pub(crate) quota_pools: Option<Bound>,
    /// Maximum number of claims
    #[arg(long, value_parser = bound, value_name = "COUNT|none")]
    pub(crate) quota_claims: Option<Bound>,
    /// Maximum number of IPv4 addresses in claims
    #[arg(long, value_parser = bound, value_name = "COUNT|none")]
    pub(crate) quota_ipv4_addresses: Option<Bound>,
    /// Maximum size of IPv6 claims, in units of a /64
    #[arg(long = "quota-ipv6-prefixes64", value_parser = bound, value_name = "COUNT|none")]
    pub(crate) quota_ipv6_prefixes_64: Option<Bound>,
    #[command(flatten)]
    pub(crate) about: AboutEdit,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// `pool edit`
#[derive(Debug, Args)]
pub(crate) struct PoolEdit {
    /// Its name
    #[arg(value_parser = name)]
    pub(crate) name: Name,
    /// Only if the pool still has this revision
    #[arg(long, value_name = "REVISION")]
    pub(crate) if_revision: Option<u64>,
    /// Smallest prefix length (largest block) that may be claimed; none: that of the largest CIDR
    #[arg(long, value_parser = bound, value_name = "LENGTH|none")]
    pub(crate) min_length: Option<Bound>,
    /// Largest prefix length (smallest block) that may be claimed; none: a single address
    #[arg(long, value_parser = bound, value_name = "LENGTH|none")]
    pub(crate) max_length: Option<Bound>,
    /// Prefix length of claims that state none
    #[arg(long, value_parser = bound, value_name = "LENGTH|none")]
    pub(crate) default_length: Option<Bound>,
    /// Which free block a claim gets
    #[arg(long, value_enum)]
    pub(crate) strategy: Option<Strategy>,
    /// Reserve the addresses that no host can use
    #[arg(long, value_name = "BOOL")]
    pub(crate) usable_only: Option<bool>,
    /// Refuse CIDRs that are not private
    #[arg(long, value_name = "BOOL")]
    pub(crate) private_only: Option<bool>,
    /// A tenant that may use the pool, or * for all; may be repeated; replaces the present list
    #[arg(long, conflicts_with = "share_with_nobody", value_name = "TENANT")]
    pub(crate) share_with: Vec<String>,
    /// Stop sharing the pool
    #[arg(long)]
    pub(crate) share_with_nobody: bool,
    /// Rank among pools that match a selector, the lowest first
    #[arg(long, value_parser = bound, value_name = "0..1000|none")]
    pub(crate) priority: Option<Bound>,
    /// Never allocate this CIDR, address or range FIRST-LAST; may be repeated; replaces the present list
    #[arg(long, conflicts_with = "exclude_nothing", value_name = "ADDRESSES")]
    pub(crate) exclude: Vec<String>,
    /// Exclude nothing any more
    #[arg(long)]
    pub(crate) exclude_nothing: bool,
    /// On-link prefix that holders configure; none: the CIDR itself
    #[arg(long, value_name = "CIDR|none")]
    pub(crate) subnet: Option<String>,
    /// Gateway that holders configure: first, last, an address or none
    #[arg(long, value_name = "GATEWAY|none")]
    pub(crate) gateway: Option<String>,
    #[command(flatten)]
    pub(crate) network_config: NetworkConfigEdit,
    /// Seconds for which a released block is kept for its holder, from now on
    #[arg(long, value_parser = bound, value_name = "SECONDS|none")]
    pub(crate) grace: Option<Bound>,
    /// What happens to a released block after that
    #[arg(long, value_enum)]
    pub(crate) reclaim_policy: Option<ReclaimPolicy>,
    /// Longest --grace that a claim may state; none: the pool's own
    #[arg(long, value_parser = bound, value_name = "SECONDS|none")]
    pub(crate) max_grace: Option<Bound>,
    /// Whether claims may state --reclaim-policy Retain
    #[arg(long, value_name = "BOOL")]
    pub(crate) allow_retain: Option<bool>,
    /// Longest lease; none: claims need no lease
    #[arg(long, value_parser = bound, value_name = "SECONDS|none")]
    pub(crate) max_ttl: Option<Bound>,
    #[command(flatten)]
    pub(crate) about: AboutEdit,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// `claim edit`
#[derive(Debug, Args)]
pub(crate) struct ClaimEdit {
    /// Its name
    #[arg(value_parser = name)]
    pub(crate) name: Name,
    /// Length of a new lease, starting now; none ends the lease
    #[arg(long, value_parser = bound, value_name = "SECONDS|none")]
    pub(crate) ttl: Option<Bound>,
    /// Seconds for which the released block is kept for its owner; none: the pool's
    #[arg(long, value_parser = bound, value_name = "SECONDS|none")]
    pub(crate) grace: Option<Bound>,
    /// What happens to the block after that
    #[arg(long, value_enum)]
    pub(crate) reclaim_policy: Option<ReclaimPolicy>,
    #[command(flatten)]
    pub(crate) about: AboutEdit,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// `pool resize`
#[derive(Debug, Args)]
#[group(id = "resize", required = true, multiple = true, args = ["add", "remove"])]
pub(crate) struct PoolResize {
    /// Its name
    #[arg(value_parser = name)]
    pub(crate) name: Name,
    /// A CIDR to add; may be repeated
    #[arg(long, value_name = "CIDR")]
    pub(crate) add: Vec<String>,
    /// A CIDR to remove; may be repeated
    #[arg(long, value_name = "CIDR")]
    pub(crate) remove: Vec<String>,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// A number, or none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Bound(pub(crate) Option<u64>);

fn bound(text: &str) -> Result<Bound, String> {
    match text {
        "none" => Ok(Bound(None)),
        text => text
            .parse()
            .map(|number| Bound(Some(number)))
            .map_err(|_| "neither a number nor none".to_owned()),
    }
}

//! Arguments of the `edit` and `resize` commands. An omitted flag leaves its field unchanged; the value `none` resets it.

use clap::Args;
use ctl_core::args::{ConfirmFlags, DryRun, ReclaimPolicy, name, pair, some_selector};
use ctl_core::values::{duration, prefix_length};
use ipam_types::name::Name;
use serde_json::{Map, Value, json};

use super::host::HostFlags;
use super::manager::{OptionalManager, parse_optional_manager};

/// Flags that edit labels, annotations and the description.
#[derive(Debug, Args)]
pub(crate) struct MetadataEditFlags {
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
    /// Open the object in $VISUAL or $EDITOR
    #[arg(long)]
    pub(crate) editor: bool,
}

/// `tenant edit`
#[derive(Debug, Args)]
pub(crate) struct TenantEdit {
    /// Maximum number of pools; none removes the limit
    #[arg(long, value_parser = parse_optional_limit, value_name = "COUNT|none")]
    pub(crate) quota_pools: Option<OptionalLimit>,
    /// Maximum number of claims
    #[arg(long, value_parser = parse_optional_limit, value_name = "COUNT|none")]
    pub(crate) quota_claims: Option<OptionalLimit>,
    /// Maximum number of IPv4 addresses in claims
    #[arg(long, value_parser = parse_optional_limit, value_name = "COUNT|none")]
    pub(crate) quota_ipv4_addresses: Option<OptionalLimit>,
    /// Maximum size of IPv6 claims, in units of a /64
    #[arg(long = "quota-ipv6-prefixes64", value_parser = parse_optional_limit, value_name = "COUNT|none")]
    pub(crate) quota_ipv6_prefixes_64: Option<OptionalLimit>,
    #[command(flatten)]
    pub(crate) about: MetadataEditFlags,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// `claim edit`
#[derive(Debug, Args)]
pub(crate) struct ClaimEdit {
    /// Claim name
    #[arg(value_parser = name, required_unless_present = "selector")]
    pub(crate) name: Option<Name>,
    /// Edit all claims with these labels
    #[arg(long, short = 'l', value_parser = some_selector, value_name = "SELECTOR", conflicts_with_all = ["name", "editor", "dns_name", "mac"])]
    pub(crate) selector: Option<String>,
    /// A new lease that starts now, such as 1h or 7d; none removes the lease
    #[arg(long, value_parser = parse_optional_duration, value_name = "DURATION|none")]
    pub(crate) ttl: Option<OptionalLimit>,
    /// Grace period: how long the released block stays reserved for its owner; none: the pool's
    #[arg(long, value_parser = parse_optional_duration, value_name = "DURATION|none")]
    pub(crate) grace: Option<OptionalLimit>,
    /// Whether the released block is freed after its grace period, or kept until it is reclaimed
    #[arg(long, value_enum)]
    pub(crate) reclaim_policy: Option<ReclaimPolicy>,
    /// Whether the holder is the router at a gateway or next hop
    #[arg(long, value_name = "BOOL")]
    pub(crate) router: Option<bool>,
    /// Whether the holder is a fixed host in a DHCP range; true confirms that no other client leases the address
    #[arg(long, value_name = "BOOL")]
    pub(crate) in_dhcp_range: Option<bool>,
    /// The program that manages the claim: CNI, Kubernetes, LoadBalancers, NodeCIDRs or Terraform; none also removes
    /// that program's label or annotation
    #[arg(long, value_parser = parse_optional_manager, value_name = "MANAGER|none")]
    pub(crate) manager: Option<OptionalManager>,
    #[command(flatten)]
    pub(crate) host: HostFlags,
    #[command(flatten)]
    pub(crate) about: MetadataEditFlags,
    #[command(flatten)]
    pub(crate) confirm: ConfirmFlags,
}

/// The value of a flag that takes a number or the word `none`, which becomes `None`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OptionalLimit(pub(crate) Option<u64>);

pub(super) fn parse_optional_limit(text: &str) -> Result<OptionalLimit, String> {
    parse_limit_or_none(text, |text| {
        text.parse().map_err(|_| "expected a number".to_owned())
    })
}

pub(super) fn parse_optional_duration(text: &str) -> Result<OptionalLimit, String> {
    parse_limit_or_none(text, duration)
}

pub(super) fn parse_optional_length(text: &str) -> Result<OptionalLimit, String> {
    parse_limit_or_none(text, |text| prefix_length(text).map(u64::from))
}

pub(super) fn parse_text_or_none(text: &str) -> Option<&str> {
    (text != "none").then_some(text)
}

fn parse_limit_or_none(
    text: &str,
    parse: fn(&str) -> Result<u64, String>,
) -> Result<OptionalLimit, String> {
    let number = (text != "none").then(|| parse(text)).transpose();
    number
        .map(OptionalLimit)
        .map_err(|reason| format!("{reason}; none is also allowed"))
}

/// The merge patch for labels, annotations and description.
pub(crate) fn metadata_patch(edit: &MetadataEditFlags) -> Map<String, Value> {
    let mut patch = Map::new();
    for (field, set, removed) in [
        ("labels", &edit.labels, &edit.labels_removed),
        ("annotations", &edit.annotations, &edit.annotations_removed),
    ] {
        add_map_patch(&mut patch, field, set.iter().cloned(), removed);
    }
    insert_if_some(&mut patch, "description", edit.description.as_deref());
    patch
}

/// Adds the changes of the map `field` to a merge patch: the keys to `set`, and `null` for the `removed` keys.
pub(super) fn add_map_patch(
    patch: &mut Map<String, Value>,
    field: &str,
    set: impl IntoIterator<Item = (String, String)>,
    removed: &[String],
) {
    let set = set.into_iter().map(|(key, value)| (key, json!(value)));
    let removed = removed.iter().map(|key| (key.clone(), Value::Null));
    let keys: Map<String, Value> = set.chain(removed).collect();
    if !keys.is_empty() {
        patch.insert(field.to_owned(), keys.into());
    }
}

pub(crate) fn insert_if_some(
    patch: &mut Map<String, Value>,
    field: &str,
    value: Option<impl serde::Serialize>,
) {
    if let Some(value) = value {
        patch.insert(field.to_owned(), json!(value));
    }
}

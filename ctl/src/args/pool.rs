//! The flags of `pool create` and `pool edit`, and the request and merge patch that they make.
//!
//! A pool field without a flag fails the build (`create`) or the test below (`edit`).

use api::fields::{Ignored, PoolRef};
use api::requests;
use clap::Args;
use clap::builder::{NonEmptyStringValueParser, TypedValueParser};
use ctl_core::args::{
    DryRun, Family, MetadataFlags, ReclaimPolicy, Strategy, name, pair, pool_ref, to_api_enum, word,
};
use ctl_core::failure::CliError;
use ctl_core::output;
use ctl_core::values::{duration, prefix_length};
use ipam_types::name::Name;
use serde_json::{Map, Value, json};

use super::class::{ReserveEditFlags, ReserveFlags, parse_scope_flags};
use super::controllers::ControllerEditFlags;
use super::edit::{
    MetadataEditFlags, OptionalLimit, add_map_patch, insert_if_some, metadata_patch,
    parse_optional_duration, parse_optional_length, parse_optional_limit, parse_text_or_none,
};
use super::manager::{OptionalManager, parse_manager, parse_optional_manager};
use super::network_config::{NetworkConfigEdit, NetworkConfigFlags};
use super::vlan::{VlanEditFlags, VlanFlags};

/// Whether a pool allocates addresses that no host can use, such as the network and broadcast addresses.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct UsableAddressFlags {
    /// Reserve the addresses that no host can use
    #[arg(long)]
    pub(crate) usable_only: bool,
    /// Allocate all addresses of a pool with a gateway, including the network and broadcast addresses
    #[arg(long, conflicts_with = "usable_only")]
    pub(crate) all_addresses: bool,
}

/// `pool create`
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags")]
pub(crate) struct PoolCreate {
    /// Pool name
    pub(crate) name: String,
    /// A CIDR of a root pool, or an exact block of a child pool; may be repeated
    #[arg(long, value_name = "CIDR")]
    pub(crate) cidr: Vec<String>,
    /// The parent of a child pool: NAME or TENANT/NAME
    #[arg(long, value_parser = pool_ref, value_name = "POOL")]
    pub(crate) parent: Option<PoolRef>,
    /// Prefix length of a child pool, which gets the next free block
    #[arg(
        long,
        requires = "parent",
        conflicts_with = "cidr",
        value_parser = prefix_length,
        value_name = "LENGTH"
    )]
    pub(crate) length: Option<u8>,
    /// The routing domain of a root pool [default: default]
    #[arg(long, conflicts_with = "parent", value_name = "NAME")]
    pub(crate) space: Option<String>,
    /// Fail unless the pool has this address family
    #[arg(long, value_enum)]
    pub(crate) family: Option<Family>,
    /// Owner of a child pool
    #[arg(long, requires = "parent", value_name = "OWNER")]
    pub(crate) owner: Option<String>,
    /// Smallest prefix length (largest block) that may be claimed
    #[arg(long, value_parser = prefix_length, value_name = "LENGTH")]
    pub(crate) min_length: Option<u8>,
    /// Largest prefix length (smallest block) that may be claimed
    #[arg(long, value_parser = prefix_length, value_name = "LENGTH")]
    pub(crate) max_length: Option<u8>,
    /// Prefix length for claims that do not specify one
    #[arg(long, value_parser = prefix_length, value_name = "LENGTH")]
    pub(crate) default_length: Option<u8>,
    /// How a free block is chosen for a claim [default: the lowest]
    #[arg(long, value_enum)]
    pub(crate) strategy: Option<Strategy>,
    /// Spread the blocks over the pool, so that each can grow in place
    #[arg(long)]
    pub(crate) sparse: bool,
    #[command(flatten)]
    pub(crate) hosts: UsableAddressFlags,
    /// Refuse CIDRs that are not private
    #[arg(long)]
    pub(crate) private_only: bool,
    /// Create the pool drained, so that it allocates no blocks yet
    #[arg(long)]
    pub(crate) drain: bool,
    /// A tenant that may use the pool, or * for all; may be repeated
    #[arg(long, value_name = "TENANT")]
    pub(crate) share_with: Vec<String>,
    /// Rank among pools that match a selector: 0 to 1000, the lowest first
    #[arg(long)]
    pub(crate) priority: Option<u16>,
    /// Never allocate this CIDR, address or range FIRST-LAST; may be repeated
    #[arg(long, value_name = "ADDRESSES")]
    pub(crate) exclude: Vec<String>,
    /// Leave this CIDR or range FIRST-LAST to a DHCP server; may be repeated
    #[arg(long = "dhcp-range", value_parser = dhcp_range_parser(), value_name = "ADDRESSES")]
    pub(crate) dhcp_ranges: Vec<String>,
    /// On-link prefix that holders configure
    #[arg(long, value_name = "CIDR")]
    pub(crate) subnet: Option<String>,
    /// Gateway that holders configure: first, last, off or an address
    #[arg(long, value_name = "GATEWAY")]
    pub(crate) gateway: Option<String>,
    #[command(flatten)]
    pub(crate) network_config: NetworkConfigFlags,
    #[command(flatten)]
    pub(crate) vlan: VlanFlags,
    /// Grace period: how long a released block stays reserved for its last holder
    #[arg(long, value_parser = duration::<u32>, value_name = "DURATION")]
    pub(crate) grace: Option<u32>,
    /// Return a block in its grace period only to a claim of the same name and owner
    #[arg(long)]
    pub(crate) return_by_name: bool,
    /// Whether a released block is freed after its grace period, or kept until it is reclaimed
    #[arg(long, value_enum, value_name = "POLICY")]
    pub(crate) reclaim_policy: Option<ReclaimPolicy>,
    /// Longest --grace that a claim may request
    #[arg(long, value_parser = duration::<u32>, value_name = "DURATION")]
    pub(crate) max_grace: Option<u32>,
    /// Whether claims may request --reclaim-policy Retain
    #[arg(long, value_name = "BOOL")]
    pub(crate) allow_retain: Option<bool>,
    /// Longest lease; if set, every claim has a lease
    #[arg(long, value_parser = duration::<u32>, value_name = "DURATION")]
    pub(crate) max_ttl: Option<u32>,
    /// Return a child pool to its parent after it has been empty for this long
    #[arg(long, requires = "parent", value_parser = duration::<u32>, value_name = "DURATION")]
    pub(crate) keep_empty: Option<u32>,
    /// A class that the pool offers; may be repeated
    #[arg(long = "class", value_delimiter = ',', value_name = "CLASS")]
    pub(crate) classes: Vec<String>,
    /// Serve only claims of a class with this scope, such as location=fra; may be repeated
    #[arg(long, value_parser = pair, value_delimiter = ',', value_name = "ROLE=VALUE")]
    pub(crate) scope: Vec<(String, String)>,
    /// Make the child pool this class's pool for --scope, instead of letting the first claim carve one
    #[arg(long, requires = "parent", value_name = "CLASS")]
    pub(crate) carved_for: Option<String>,
    #[command(flatten)]
    pub(crate) reserve: ReserveFlags,
    /// Free a block after it has been kept for this long under the policy Retain
    #[arg(long, value_parser = duration::<u32>, value_name = "DURATION")]
    pub(crate) max_retention: Option<u32>,
    /// A load balancer controller that may claim from the pool; may be repeated
    #[arg(long = "controller", value_delimiter = ',', value_name = "NAME")]
    pub(crate) controllers: Vec<String>,
    /// Allocate nothing until the controllers have recorded their addresses, and `pool drain --end` opens the pool
    #[arg(long, requires = "controllers", conflicts_with_all = ["length", "keep_empty"])]
    pub(crate) closed: bool,
    /// The program that manages the pool: CNI, Kubernetes, LoadBalancers, NodeCIDRs or Terraform
    #[arg(long, value_parser = parse_manager, value_name = "MANAGER")]
    pub(crate) manager: Option<String>,
    #[command(flatten)]
    pub(crate) about: MetadataFlags,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// `pool edit`
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent flags")]
pub(crate) struct PoolEdit {
    /// Pool name
    #[arg(value_parser = name)]
    pub(crate) name: Name,
    /// Only if the pool still has this revision
    #[arg(long, value_name = "REVISION")]
    pub(crate) if_revision: Option<u64>,
    /// Smallest prefix length (largest block) that may be claimed; none: that of the largest CIDR
    #[arg(long, value_parser = parse_optional_length, value_name = "LENGTH|none")]
    pub(crate) min_length: Option<OptionalLimit>,
    /// Largest prefix length (smallest block) that may be claimed; none: a single address
    #[arg(long, value_parser = parse_optional_length, value_name = "LENGTH|none")]
    pub(crate) max_length: Option<OptionalLimit>,
    /// Prefix length for claims that do not specify one
    #[arg(long, value_parser = parse_optional_length, value_name = "LENGTH|none")]
    pub(crate) default_length: Option<OptionalLimit>,
    /// How a free block is chosen for a claim
    #[arg(long, value_enum)]
    pub(crate) strategy: Option<Strategy>,
    /// Spread new blocks over the pool, so that each can grow in place
    #[arg(long, value_name = "BOOL")]
    pub(crate) sparse: Option<bool>,
    /// Allocate all addresses of a pool with a gateway, including the network and broadcast addresses
    #[arg(long, value_name = "BOOL")]
    pub(crate) all_addresses: Option<bool>,
    /// Reserve the addresses that no host can use
    #[arg(long, value_name = "BOOL")]
    pub(crate) usable_only: Option<bool>,
    /// Refuse CIDRs that are not private
    #[arg(long, value_name = "BOOL")]
    pub(crate) private_only: Option<bool>,
    /// A tenant that may use the pool, or * for all; may be repeated; replaces the current list
    #[arg(long, conflicts_with = "share_with_nobody", value_name = "TENANT")]
    pub(crate) share_with: Vec<String>,
    /// Stop sharing the pool
    #[arg(long)]
    pub(crate) share_with_nobody: bool,
    /// Rank among pools that match a selector, the lowest first
    #[arg(long, value_parser = parse_optional_limit, value_name = "0..1000|none")]
    pub(crate) priority: Option<OptionalLimit>,
    /// Never allocate this CIDR, address or range FIRST-LAST; may be repeated; replaces the current list
    #[arg(long, conflicts_with = "exclude_nothing", value_name = "ADDRESSES")]
    pub(crate) exclude: Vec<String>,
    /// Remove all exclusions, which also frees former gateway, network and broadcast addresses
    #[arg(long)]
    pub(crate) exclude_nothing: bool,
    /// Leave this CIDR or range FIRST-LAST to a DHCP server; may be repeated; replaces the current list
    #[arg(long = "dhcp-range", value_parser = dhcp_range_parser(), group = "dhcp", value_name = "ADDRESSES")]
    pub(crate) dhcp_ranges: Vec<String>,
    /// Remove all DHCP ranges
    #[arg(long, group = "dhcp")]
    pub(crate) no_dhcp_ranges: bool,
    /// How long the addresses that leave a DHCP range stay reserved; use the longest lease [default: until --reclaim]
    #[arg(long, requires = "dhcp", value_parser = duration::<u32>, value_name = "DURATION")]
    pub(crate) dhcp_grace: Option<u32>,
    /// Free the former DHCP, gateway, network and broadcast addresses in this CIDR, address or range FIRST-LAST; may be repeated
    #[arg(long, value_name = "ADDRESSES")]
    pub(crate) reclaim: Vec<String>,
    /// On-link prefix that holders configure; none: the CIDR itself
    #[arg(long, value_name = "CIDR|none")]
    pub(crate) subnet: Option<String>,
    /// Gateway that holders configure: first, last, an address, or off for no gateway; none removes the pool's setting
    #[arg(long, value_name = "GATEWAY|none")]
    pub(crate) gateway: Option<String>,
    #[command(flatten)]
    pub(crate) network_config: NetworkConfigEdit,
    #[command(flatten)]
    pub(crate) vlan: VlanEditFlags,
    /// Grace period: how long a released block stays reserved for its last holder. Applies to later releases
    #[arg(long, value_parser = parse_optional_duration, value_name = "DURATION|none")]
    pub(crate) grace: Option<OptionalLimit>,
    /// Return a block in its grace period only to a claim of the same name and owner
    #[arg(long, value_name = "BOOL")]
    pub(crate) return_by_name: Option<bool>,
    /// Whether a released block is freed after its grace period, or kept until it is reclaimed
    #[arg(long, value_enum)]
    pub(crate) reclaim_policy: Option<ReclaimPolicy>,
    /// Longest --grace that a claim may request; none: the pool's grace period
    #[arg(long, value_parser = parse_optional_duration, value_name = "DURATION|none")]
    pub(crate) max_grace: Option<OptionalLimit>,
    /// Whether claims may request --reclaim-policy Retain
    #[arg(long, value_name = "BOOL")]
    pub(crate) allow_retain: Option<bool>,
    /// Longest lease; none: claims need no lease
    #[arg(long, value_parser = parse_optional_duration, value_name = "DURATION|none")]
    pub(crate) max_ttl: Option<OptionalLimit>,
    /// Return a child pool to its parent after it has been empty for this long; none: never
    #[arg(long, value_parser = parse_optional_duration, value_name = "DURATION|none")]
    pub(crate) keep_empty: Option<OptionalLimit>,
    /// A class that the pool offers; may be repeated; replaces the current list
    #[arg(
        long = "class",
        value_delimiter = ',',
        conflicts_with = "no_classes",
        value_name = "CLASS"
    )]
    pub(crate) classes: Vec<String>,
    /// Stop offering classes
    #[arg(long)]
    pub(crate) no_classes: bool,
    /// Set a role of the pool's scope; may be repeated
    #[arg(long, value_parser = pair, value_delimiter = ',', value_name = "ROLE=VALUE")]
    pub(crate) scope: Vec<(String, String)>,
    /// Remove a role from the pool's scope; may be repeated
    #[arg(long = "remove-scope", value_name = "ROLE")]
    pub(crate) scope_removed: Vec<String>,
    #[command(flatten)]
    pub(crate) reserve: ReserveEditFlags,
    /// Free a block after it has been kept for this long under the policy Retain; none: never. Applies to later releases
    #[arg(long, value_parser = parse_optional_duration, value_name = "DURATION|none")]
    pub(crate) max_retention: Option<OptionalLimit>,
    #[command(flatten)]
    pub(crate) controllers: ControllerEditFlags,
    /// The program that manages the pool: CNI, Kubernetes, LoadBalancers, NodeCIDRs or Terraform; none also removes
    /// that program's label or annotation
    #[arg(long, value_parser = parse_optional_manager, value_name = "MANAGER|none")]
    pub(crate) manager: Option<OptionalManager>,
    #[command(flatten)]
    pub(crate) about: MetadataEditFlags,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// The request that `pool create` sends. With `--parent`, `--cidr` is the child's own block.
pub(crate) fn pool_request(create: &PoolCreate) -> Result<requests::PoolCreate, CliError> {
    let (cidr, cidrs) = match (&create.parent, create.cidr.as_slice()) {
        (Some(_), [cidr]) => (Some(cidr.clone()), Vec::new()),
        (_, cidrs) => (
            None,
            cidrs.iter().map(|cidr| cidr.as_str().into()).collect(),
        ),
    };
    Ok(requests::PoolCreate {
        name: create.name.clone(),
        space: create.space.clone(),
        cidrs,
        family: to_api_enum(create.family),
        parent: create.parent.clone(),
        prefix_length: create.length,
        cidr,
        owner: create.owner.clone(),
        min_prefix_length: create.min_length,
        max_prefix_length: create.max_length,
        default_prefix_length: create.default_length,
        strategy: to_api_enum(create.strategy),
        usable_only: create.hosts.usable_only || allocates_hosts(create),
        private_only: create.private_only,
        drain: create.drain,
        shared_with: create.share_with.clone(),
        priority: create.priority,
        exclude: create
            .exclude
            .iter()
            .map(|addresses| addresses.as_str().into())
            .collect(),
        subnet: create.subnet.clone(),
        gateway: create.gateway.clone(),
        routes: create.network_config.routes(),
        dns: create.network_config.dns(),
        mtu: create.network_config.mtu,
        parameters: create.network_config.parameters(),
        grace_seconds: create.grace,
        reclaim_policy: to_api_enum(create.reclaim_policy),
        max_grace_seconds: create.max_grace,
        allow_retain: create.allow_retain,
        max_ttl_seconds: create.max_ttl,
        labels: create.about.labels(),
        annotations: create.about.annotations(),
        description: create.about.description.clone(),
        keep_empty_seconds: create.keep_empty,
        sparse: create.sparse,
        all_addresses: create.hosts.all_addresses,
        resolved_cidrs: Vec::new(),
        aliases: Vec::new(),
        classes: create.classes.clone(),
        scope: parse_scope_flags(&create.scope)?,
        carved_for: create.carved_for.clone(),
        reservations: create.reserve.reservations(),
        max_retention_seconds: create.max_retention,
        dhcp_ranges: create.dhcp_ranges.clone(),
        return_by_name: create.return_by_name,
        manager: create.manager.clone(),
        dhcp_grace_seconds: None,
        reclaim: Vec::new(),
        former_addresses: None,
        taken_from: Vec::new(),
        controllers: create.controllers.clone(),
        vlan: create.vlan.vlan.clone(),
        vlan_domain: create.vlan.domain.clone(),
        vlan_ranges: create.vlan.ranges.clone(),
        status: Ignored,
    })
}

/// Whether the new pool is a network of hosts: it has a gateway and allocates single addresses, and `--all-addresses`
/// is not given. `usableOnly` is then set, with a note, so that the first host does not get the network address.
fn allocates_hosts(create: &PoolCreate) -> bool {
    let is_single = |length: Option<u8>| length.is_none_or(|length| matches!(length, 32 | 128));
    let hosts = create.gateway.as_ref().is_some_and(|rule| rule != "off")
        && !create.hosts.all_addresses
        && is_single(create.default_length)
        && is_single(create.max_length);
    if hosts && !create.hosts.usable_only {
        output::note(
            "addresses that no host can use are reserved (usableOnly); --all-addresses allocates them too",
        );
    }
    hosts
}

/// The merge patch that `pool edit` sends.
pub(crate) fn pool_patch(edit: &PoolEdit) -> Result<Map<String, Value>, CliError> {
    let mut patch = metadata_patch(&edit.about);
    let lengths = [
        ("minPrefixLength", edit.min_length),
        ("maxPrefixLength", edit.max_length),
        ("defaultPrefixLength", edit.default_length),
    ];
    for (field, length) in lengths {
        insert_if_some(&mut patch, field, length.map(|length| length.0));
    }
    insert_if_some(&mut patch, "strategy", word(edit.strategy));
    insert_if_some(&mut patch, "sparse", edit.sparse);
    insert_if_some(&mut patch, "allAddresses", edit.all_addresses);
    insert_if_some(&mut patch, "usableOnly", edit.usable_only);
    insert_if_some(&mut patch, "privateOnly", edit.private_only);
    if edit.share_with_nobody || !edit.share_with.is_empty() {
        patch.insert("sharedWith".to_owned(), json!(edit.share_with));
    }
    insert_if_some(&mut patch, "priority", edit.priority.map(|place| place.0));
    if edit.exclude_nothing || !edit.exclude.is_empty() {
        patch.insert("exclude".to_owned(), json!(edit.exclude));
    }
    if edit.no_dhcp_ranges || !edit.dhcp_ranges.is_empty() {
        patch.insert("dhcpRanges".to_owned(), json!(edit.dhcp_ranges));
    }
    insert_if_some(&mut patch, "dhcpGraceSeconds", edit.dhcp_grace);
    if !edit.reclaim.is_empty() {
        patch.insert("reclaim".to_owned(), json!(edit.reclaim));
    }
    insert_if_some(
        &mut patch,
        "subnet",
        edit.subnet.as_deref().map(parse_text_or_none),
    );
    insert_if_some(
        &mut patch,
        "gateway",
        edit.gateway.as_deref().map(parse_text_or_none),
    );
    add_network_config_patch(&mut patch, &edit.network_config)?;
    let times = [
        ("graceSeconds", edit.grace),
        ("maxGraceSeconds", edit.max_grace),
        ("maxRetentionSeconds", edit.max_retention),
        ("maxTtlSeconds", edit.max_ttl),
        ("keepEmptySeconds", edit.keep_empty),
    ];
    for (field, seconds) in times {
        insert_if_some(&mut patch, field, seconds.map(|seconds| seconds.0));
    }
    insert_if_some(&mut patch, "reclaimPolicy", word(edit.reclaim_policy));
    insert_if_some(&mut patch, "allowRetain", edit.allow_retain);
    insert_if_some(&mut patch, "returnByName", edit.return_by_name);
    insert_if_some(&mut patch, "manager", edit.manager.as_ref().map(|it| &it.0));
    if edit.no_classes || !edit.classes.is_empty() {
        patch.insert("classes".to_owned(), json!(edit.classes));
    }
    add_map_patch(
        &mut patch,
        "scope",
        parse_scope_flags(&edit.scope)?.0,
        &edit.scope_removed,
    );
    insert_if_some(&mut patch, "controllers", edit.controllers.replacement());
    edit.vlan.add_to_patch(&mut patch);
    edit.reserve.add_to_patch(&mut patch);
    Ok(patch)
}

/// Adds a pool's network configuration to a merge patch. Each part is set to a value, or to `null` to inherit it from
/// the parent.
fn add_network_config_patch(
    patch: &mut Map<String, Value>,
    edit: &NetworkConfigEdit,
) -> Result<(), CliError> {
    insert_if_some(patch, "routes", edit.own.routes());
    insert_if_some(patch, "dns", edit.own.dns());
    insert_if_some(patch, "mtu", edit.own.mtu);
    add_map_patch(
        patch,
        "parameters",
        edit.own.parameters().unwrap_or_default().0,
        &edit.parameters_removed,
    );
    for part in &edit.inherit {
        let field = part.field();
        if patch.get(field).is_some_and(|stated| !stated.is_null()) {
            let reason = format!("--inherit {field} cannot be combined with a value for {field}");
            return Err(CliError::Usage(reason));
        }
        patch.insert(field.to_owned(), Value::Null);
    }
    Ok(())
}

/// The parser of `--dhcp-range`. It also accepts Kea's notation with spaces, `FIRST - LAST`.
fn dhcp_range_parser() -> impl TypedValueParser<Value = String> {
    NonEmptyStringValueParser::new().map(|text| text.replace(" - ", "-"))
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches};

    use super::*;

    /// Every flag of `pool edit` that sets a field.
    const EDIT_WITH_ALL_FLAGS: &str = "edit p --min-length 1 --max-length 1 --default-length 1 --strategy FirstFit --usable-only true
        --private-only true --share-with t --priority 1 --exclude 10.0.0.1 --subnet none --gateway none --no-routes
        --nameserver 10.0.0.1 --mtu 1500 --parameter a=b --grace 1 --reclaim-policy Retain --max-grace 1 --allow-retain true
        --controller c --class c --scope a=b --reserve-leading 1 --max-retention 1 --vlan 1 --vlan-domain d --vlan-range 1
        --dhcp-range 10.0.0.8/29 --dhcp-grace 1 --reclaim 10.0.0.2 --return-by-name true --manager none
        --max-ttl 1 --label a=b --annotation a=b --description d --keep-empty 1 --sparse true --all-addresses true";
    const IMMUTABLE_POOL_FIELDS: &[&str] = &[
        "name",
        "space",
        "family",
        "parent",
        "prefixLength",
        "cidr",
        "owner",
        "carvedFor",
        "resolvedCidrs",
    ];
    /// `pool resize`, `pool drain`, `pool unalias` and `cluster recover` edit these.
    const FIELDS_OF_OTHER_COMMANDS: &[&str] =
        &["cidrs", "drain", "aliases", "formerAddresses", "takenFrom"];

    #[test]
    fn every_mutable_field_has_a_flag_in_pool_edit() {
        let matches = PoolEdit::augment_args(Command::new("edit"))
            .get_matches_from(EDIT_WITH_ALL_FLAGS.split_whitespace());
        let patch = pool_patch(&PoolEdit::from_arg_matches(&matches).unwrap()).unwrap();
        let mut missing = requests::PoolCreate::field_types();
        missing.retain(|field, _| {
            !patch.contains_key(field)
                && !IMMUTABLE_POOL_FIELDS.contains(&field.as_str())
                && !FIELDS_OF_OTHER_COMMANDS.contains(&field.as_str())
        });
        assert!(missing.is_empty(), "no flag sets {missing:?}");
    }
}

//! Arguments that several commands share.

use allocator::name::Name;
use allocator::prefix::Prefix;
use api::fields::{Labels, PoolRef};
use api::pool_selector::PoolSelector;
use api::requests::path;
use clap::{Args, ValueEnum};
use client::Filter;
use serde::de::DeserializeOwned;

/// Flags that set labels, annotations and the description.
#[derive(Debug, Args)]
pub(crate) struct MetadataFlags {
    /// A label; may be repeated
    #[arg(long = "label", value_parser = pair, value_name = "KEY=VALUE")]
    pub(crate) labels: Vec<(String, String)>,
    /// An annotation; may be repeated
    #[arg(long = "annotation", value_parser = pair, value_name = "KEY=VALUE")]
    pub(crate) annotations: Vec<(String, String)>,
    /// Description
    #[arg(
        long,
        default_value = "",
        hide_default_value = true,
        value_name = "TEXT"
    )]
    pub(crate) description: String,
}

/// Filter flags of lists.
#[derive(Debug, Args)]
pub(crate) struct ListFilter {
    /// Label selector, such as app=web,tier!=db,zone in (a,b),!old
    #[arg(long, short = 'l', value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    /// Only in this routing domain
    #[arg(long, value_parser = name, value_name = "NAME")]
    pub(crate) space: Option<Name>,
    /// Only this address family
    #[arg(long, value_enum)]
    pub(crate) family: Option<Family>,
    /// Only this exact owner
    #[arg(long, value_name = "OWNER")]
    pub(crate) owner: Option<String>,
    /// Only this owner and all under it: node-1 covers node-1/eth0
    #[arg(long, value_name = "OWNER")]
    pub(crate) owner_prefix: Option<String>,
    /// Only inside this CIDR
    #[arg(long, value_name = "CIDR")]
    pub(crate) within: Option<String>,
    /// Only the block that contains this address
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) contains: Option<String>,
}

impl MetadataFlags {
    pub(crate) fn labels(&self) -> Labels {
        Labels(self.labels.iter().cloned().collect())
    }

    pub(crate) fn annotations(&self) -> Labels {
        Labels(self.annotations.iter().cloned().collect())
    }
}

impl ListFilter {
    /// The API filter, with the list's own parameters added.
    pub(crate) fn filter<const N: usize>(
        &self,
        own: [(&'static str, Option<String>); N],
    ) -> Filter {
        let shared = [
            ("labelSelector", self.selector.clone()),
            ("space", self.space.as_ref().map(Name::to_string)),
            ("family", word(self.family)),
            ("owner", self.owner.clone()),
            ("ownerPrefix", self.owner_prefix.clone()),
            ("within", self.within.clone()),
            ("contains", self.contains.clone()),
        ];
        filter(shared.into_iter().chain(own))
    }
}

/// An API filter of the parameters that have a value.
pub(crate) fn filter(
    parameters: impl IntoIterator<Item = (&'static str, Option<String>)>,
) -> Filter {
    let parameters = parameters.into_iter();
    parameters.fold(Filter::new(), |filter, (name, value)| match value {
        Some(value) => filter.by(name, value),
        None => filter,
    })
}

/// The `--limit` flag.
#[derive(Debug, Args)]
pub(crate) struct Paging {
    /// Maximum number of items [default: all]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..), value_name = "COUNT")]
    pub(crate) limit: Option<u64>,
}

/// The `--dry-run` flag.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct DryRun {
    /// Show the exact result without changing anything
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// The confirmation flags of destructive commands.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct ConfirmFlags {
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

impl ConfirmFlags {
    /// Whether no prompt is needed, because of `--yes` or `--dry-run`.
    pub(crate) fn is_confirmed(self) -> bool {
        self.yes || self.dry_run.dry_run
    }
}

/// An address family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Family {
    /// 32-bit addresses
    #[value(name = "IPv4", alias = "ipv4")]
    IPv4,
    /// 128-bit addresses
    #[value(name = "IPv6", alias = "ipv6")]
    IPv6,
}

/// How a pool chooses a free block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub(crate) enum Strategy {
    /// The lowest address
    FirstFit,
    /// The smallest free block that fits
    BestFit,
    /// The next one after the last allocated block
    NextFit,
    /// The lowest address in the least used CIDR
    LeastUtilized,
}

/// The phase of an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub(crate) enum Phase {
    /// Allocated, not confirmed yet
    Allocated,
    /// Confirmed by its holder
    InUse,
    /// Released, and in its grace period or retained
    Released,
}

/// What happens to a released block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub(crate) enum ReclaimPolicy {
    /// Free it when the grace period ends
    #[value(alias = "delete")]
    Delete,
    /// Keep it until an operator reclaims it
    #[value(alias = "retain")]
    Retain,
}

/// The API's spelling of a flag value.
pub(crate) fn word(value: Option<impl ValueEnum>) -> Option<String> {
    let value = value?.to_possible_value()?;
    Some(value.get_name().to_owned())
}

/// Converts a flag value to the API's enum, which has the same spellings.
pub(crate) fn meant<T: DeserializeOwned>(value: Option<impl ValueEnum>) -> Option<T> {
    let word = word(value)?;
    Some(serde_json::from_value(word.into()).expect("the API has the words of the switches"))
}

/// Preconditions that identify one allocation of a claim: its owner and generation.
#[derive(Debug, Args)]
pub(crate) struct ClaimPrecondition {
    /// Owner of the claim, if it has one
    #[arg(long, value_name = "OWNER")]
    pub(crate) owner: Option<String>,
    /// Only if the claim still has this generation
    #[arg(long, value_name = "GENERATION")]
    pub(crate) generation: Option<u64>,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// A kind of object that has events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub(crate) enum WatchedKind {
    /// Claims
    #[value(alias = "claim")]
    Claim,
    /// Pools
    #[value(alias = "pool")]
    Pool,
    /// Tenants
    #[value(alias = "tenant")]
    Tenant,
    /// Classes
    #[value(alias = "class")]
    Class,
}

/// The purpose of an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub(crate) enum Purpose {
    /// Held by a claim
    Claim,
    /// Held by a child pool
    Child,
    /// Reserved
    Reservation,
}

pub(super) fn name(text: &str) -> Result<Name, String> {
    Name::new(text).map_err(|error| error.to_string())
}

pub(super) fn block(text: &str) -> Result<Prefix, String> {
    path::block(text).map_err(|problem| problem.detail)
}

pub(super) fn pool_ref(text: &str) -> Result<PoolRef, String> {
    let (tenant, pool) = match text.split_once('/') {
        Some((tenant, pool)) => (Some(name(tenant)?.to_string()), pool),
        None => (None, text),
    };
    Ok(PoolRef {
        tenant,
        name: name(pool)?.to_string(),
    })
}

pub(super) fn pool_selector(text: &str) -> Result<PoolSelector, String> {
    PoolSelector::of_text(text).map_err(|problem| problem.detail)
}

/// Parses the selector of a destructive command. An empty one is refused: it would match everything, and usually comes from an unset shell variable.
pub(super) fn some_selector(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err("an empty selector would match everything; specify a label".to_owned());
    }
    Ok(text.to_owned())
}

pub(super) fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("not of the form KEY=VALUE".to_owned()),
    }
}

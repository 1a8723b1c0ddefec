//! Arguments that several commands share.

use allocator::name::Name;
use allocator::prefix::Prefix;
use api::fields::{Labels, PoolRef};
use api::pool_selector::PoolSelector;
use api::requests::path;
use clap::{Args, ValueEnum};
use client::Filter;
use serde::de::DeserializeOwned;

/// What an object is for.
#[derive(Debug, Args)]
pub(crate) struct About {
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

/// What a list is narrowed to.
#[derive(Debug, Args)]
pub(crate) struct ListFilter {
    /// Only with these labels: app=web,tier!=db,zone in (a,b),!old
    #[arg(long, short = 'l', value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    /// Only of this routing domain
    #[arg(long, value_parser = name, value_name = "NAME")]
    pub(crate) space: Option<Name>,
    /// Only of this address family
    #[arg(long, value_enum)]
    pub(crate) family: Option<Family>,
    /// Only of exactly this owner
    #[arg(long, value_name = "OWNER")]
    pub(crate) owner: Option<String>,
    /// Only of this owner and all under it: node-1 covers node-1/eth0
    #[arg(long, value_name = "OWNER")]
    pub(crate) owner_prefix: Option<String>,
    /// Only inside this CIDR
    #[arg(long, value_name = "CIDR")]
    pub(crate) within: Option<String>,
    /// Only the block with this address
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) contains: Option<String>,
}

impl About {
    pub(crate) fn labels(&self) -> Labels {
        Labels(self.labels.iter().cloned().collect())
    }

    pub(crate) fn annotations(&self) -> Labels {
        Labels(self.annotations.iter().cloned().collect())
    }
}

impl ListFilter {
    /// The filter of a list, with parameters of its own.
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

/// The filter of those parameters that have a value.
pub(crate) fn filter(
    parameters: impl IntoIterator<Item = (&'static str, Option<String>)>,
) -> Filter {
    let parameters = parameters.into_iter();
    parameters.fold(Filter::new(), |filter, (name, value)| match value {
        Some(value) => filter.by(name, value),
        None => filter,
    })
}

/// How much of a list.
#[derive(Debug, Args)]
pub(crate) struct Paging {
    /// Maximum number of items [default: all]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..), value_name = "COUNT")]
    pub(crate) limit: Option<u64>,
}

/// Whether to do it.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct DryRun {
    /// Show the exact result without changing anything
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// Whether to destroy it.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Destroy {
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

impl Destroy {
    /// Nothing need be asked: it was said already, or nothing will happen.
    pub(crate) fn is_confirmed(self) -> bool {
        self.yes || self.dry_run.dry_run
    }
}

/// A family of addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Family {
    /// 32-bit addresses
    #[value(name = "IPv4", alias = "ipv4")]
    IPv4,
    /// 128-bit addresses
    #[value(name = "IPv6", alias = "ipv6")]
    IPv6,
}

/// Which free block a pool hands out.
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

/// Where a holding is in its life.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub(crate) enum Phase {
    /// Allocated, not confirmed yet
    Allocated,
    /// Confirmed by its holder
    InUse,
    /// Released, and kept for its holder
    Released,
}

/// What becomes of a released block.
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

/// The API's word for a value of a switch.
pub(crate) fn word(value: Option<impl ValueEnum>) -> Option<String> {
    let value = value?.to_possible_value()?;
    Some(value.get_name().to_owned())
}

/// The API's value for one of a switch: both have the same words.
pub(crate) fn meant<T: DeserializeOwned>(value: Option<impl ValueEnum>) -> Option<T> {
    let word = word(value)?;
    Some(serde_json::from_value(word.into()).expect("the API has the words of the switches"))
}

/// Which holding is meant, and by whom.
#[derive(Debug, Args)]
pub(crate) struct Holding {
    /// Owner of the claim, if it has one
    #[arg(long, value_name = "OWNER")]
    pub(crate) owner: Option<String>,
    /// Only if the claim still has this generation
    #[arg(long, value_name = "GENERATION")]
    pub(crate) generation: Option<u64>,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// A kind of object that something happens to.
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
}

/// Why a block is held.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub(crate) enum Purpose {
    /// A claim uses it
    Claim,
    /// A child pool has it
    Child,
    /// It is reserved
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

/// A selector for what is destroyed: an empty one lets everything pass, which is what a variable that is
/// not set says.
pub(super) fn some_selector(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err("it is empty, which would be everything; a label is needed".to_owned());
    }
    Ok(text.to_owned())
}

pub(super) fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("not of the form KEY=VALUE".to_owned()),
    }
}

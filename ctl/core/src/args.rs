//! Arguments that several commands share.

use std::path::PathBuf;

use api::fields::{Labels, PoolRef};
use api::pool_selector::PoolSelector;
use api::proxy::hide_credentials;
use api::requests::path;
use clap::{Args, ValueEnum};
use client::Filter;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde::de::DeserializeOwned;

use crate::values::duration;

/// Flags that every command accepts.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Global flags")]
pub struct Global {
    /// The URLs of the nodes, in the order in which they are tried.
    #[arg(
        help = "URL of a node; may be repeated [env: IPAMCTL_ENDPOINTS] [default: http://127.0.0.1:7400]",
        long,
        global = true,
        value_delimiter = ',',
        value_name = "URL"
    )]
    pub endpoint: Vec<String>,
    /// The tenant in which the command acts
    #[arg(help = "The tenant [env: IPAMCTL_TENANT]", long, short, global = true, value_parser = name, value_name = "NAME")]
    pub tenant: Option<Name>,
    /// File with a bearer token
    #[arg(
        help = "File with a bearer token [env: IPAMCTL_TOKEN_FILE]",
        long,
        global = true,
        value_name = "FILE"
    )]
    pub token_file: Option<PathBuf>,
    /// The name of the cluster to use, among those in the configuration file
    #[arg(
        help = "Cluster in the configuration file to use [env: IPAMCTL_CONTEXT] [default: set by `ipamctl config use`]",
        long,
        global = true,
        value_name = "NAME"
    )]
    pub context: Option<String>,
    /// CA certificate file
    #[arg(
        help = "CA certificate file for verifying https nodes [env: IPAMCTL_CA_FILE] [default: the system's CAs]",
        long,
        global = true,
        value_name = "FILE"
    )]
    pub ca_file: Option<PathBuf>,
    /// Client certificate
    #[arg(
        help = "Client certificate: a directory with tls.crt and tls.key, or a file with both [env: IPAMCTL_CERT]",
        long,
        global = true,
        value_name = "PATH"
    )]
    pub cert: Option<PathBuf>,
    /// HTTP proxy
    #[arg(
        help = "HTTP proxy: its URL, `env` for HTTPS_PROXY, HTTP_PROXY and NO_PROXY, or `none` [env: IPAMCTL_PROXY] [default: none]",
        long,
        global = true,
        value_name = "URL"
    )]
    pub proxy: Option<String>,
    /// Request timeout, including retries
    #[arg(long, global = true, default_value_t = 15, value_parser = parse_timeout, value_name = "DURATION")]
    pub timeout: u64,
    /// Format
    #[arg(long, short, global = true, value_enum, default_value_t)]
    pub output: Format,
}

impl Global {
    /// Returns the connection flags of this invocation, so that a command suggested to the user reaches the same
    /// cluster. Each flag has a leading space and is quoted for a shell.
    pub fn connection_flags(&self) -> String {
        let path = |it: &Option<PathBuf>| it.as_ref().map(|it| it.display().to_string());
        let flags = [
            ("context", self.context.clone()),
            (
                "endpoint",
                Some(self.endpoint.join(",")).filter(|it| !it.is_empty()),
            ),
            ("token-file", path(&self.token_file)),
            ("ca-file", path(&self.ca_file)),
            ("cert", path(&self.cert)),
            ("proxy", self.proxy.as_deref().map(hide_credentials)),
        ];
        let quoted = |(flag, value): (_, Option<String>)| {
            Some(format!(" --{flag}='{}'", value?.replace('\'', r"'\''")))
        };
        flags.into_iter().filter_map(quoted).collect()
    }
}

/// The output format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A table
    #[default]
    Table,
    /// A table with more columns
    Wide,
    /// API objects as JSON
    Json,
    /// API objects as YAML
    Yaml,
    /// Only names, one per line
    Name,
}

/// Flags that set labels, annotations and the description.
#[derive(Debug, Args)]
pub struct MetadataFlags {
    /// A label; may be repeated
    #[arg(long = "label", value_parser = pair, value_name = "KEY=VALUE")]
    pub labels: Vec<(String, String)>,
    /// An annotation; may be repeated
    #[arg(long = "annotation", value_parser = pair, value_name = "KEY=VALUE")]
    pub annotations: Vec<(String, String)>,
    /// Description
    #[arg(
        long,
        default_value = "",
        hide_default_value = true,
        value_name = "TEXT"
    )]
    pub description: String,
}

/// The filter flags that the list commands share.
#[derive(Debug, Args)]
pub struct ListFilter {
    /// Label selector, such as app=web,tier!=db,zone in (a,b),!old
    #[arg(long, short = 'l', value_name = "SELECTOR")]
    pub selector: Option<String>,
    /// Only in this routing domain
    #[arg(long, value_parser = name, value_name = "NAME")]
    pub space: Option<Name>,
    /// Only this address family
    #[arg(long, value_enum)]
    pub family: Option<Family>,
    /// Only this exact owner
    #[arg(long, value_name = "OWNER")]
    pub owner: Option<String>,
    /// Only this owner and all under it: node-1 covers node-1/eth0
    #[arg(long, value_name = "OWNER")]
    pub owner_prefix: Option<String>,
    /// Only inside this CIDR
    #[arg(long, value_name = "CIDR")]
    pub within: Option<String>,
    /// Only the block that contains this address
    #[arg(long, value_name = "ADDRESS")]
    pub contains: Option<String>,
}

impl MetadataFlags {
    /// The labels of `--label`.
    pub fn labels(&self) -> Labels {
        Labels(self.labels.iter().cloned().collect())
    }

    /// The annotations of `--annotation`.
    pub fn annotations(&self) -> Labels {
        Labels(self.annotations.iter().cloned().collect())
    }
}

impl ListFilter {
    /// Builds the API filter from these flags and from `own`, the parameters that only this list has.
    pub fn filter<const N: usize>(&self, own: [(&'static str, Option<String>); N]) -> Filter {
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

/// Builds an API filter from the parameters that have a value.
pub fn filter(parameters: impl IntoIterator<Item = (&'static str, Option<String>)>) -> Filter {
    let parameters = parameters.into_iter();
    parameters.fold(Filter::new(), |filter, (name, value)| match value {
        Some(value) => filter.by(name, value),
        None => filter,
    })
}

/// The `--limit` flag.
#[derive(Debug, Args)]
pub struct Paging {
    /// Maximum number of items [default: all]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..), value_name = "COUNT")]
    pub limit: Option<u64>,
}

/// The `--dry-run` flag.
#[derive(Debug, Clone, Copy, Args)]
pub struct DryRun {
    /// Show the exact result without changing anything
    #[arg(long)]
    pub dry_run: bool,
}

/// The confirmation flags of destructive commands.
#[derive(Debug, Clone, Copy, Args)]
pub struct ConfirmFlags {
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub yes: bool,
    /// The `--dry-run` flag.
    #[command(flatten)]
    pub dry_run: DryRun,
}

impl ConfirmFlags {
    /// Whether no prompt is needed, because of `--yes` or `--dry-run`.
    pub fn is_confirmed(self) -> bool {
        self.yes || self.dry_run.dry_run
    }
}

/// An address family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Family {
    /// 32-bit addresses
    #[value(name = "IPv4")]
    IPv4,
    /// 128-bit addresses
    #[value(name = "IPv6")]
    IPv6,
}

/// How a pool chooses a free block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub enum Strategy {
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
pub enum Phase {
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
pub enum ReclaimPolicy {
    /// Free the block when the grace period ends
    Delete,
    /// Keep the block until an operator reclaims it
    Retain,
}

/// The API's spelling of a flag value.
pub fn word(value: Option<impl ValueEnum>) -> Option<String> {
    let value = value?.to_possible_value()?;
    Some(value.get_name().to_owned())
}

/// Converts a flag value to the API's enum, which has the same spellings.
pub fn to_api_enum<T: DeserializeOwned>(value: Option<impl ValueEnum>) -> Option<T> {
    let word = word(value)?;
    Some(serde_json::from_value(word.into()).expect("the API uses the same spellings as the flags"))
}

/// Preconditions that identify one allocation of a claim: its owner and generation.
#[derive(Debug, Args)]
pub struct ClaimPrecondition {
    /// Owner of the claim, if it has one
    #[arg(long, value_name = "OWNER")]
    pub owner: Option<String>,
    /// Only if the claim still has this generation
    #[arg(long, value_name = "GENERATION")]
    pub generation: Option<u64>,
    /// The `--dry-run` flag.
    #[command(flatten)]
    pub dry_run: DryRun,
}

/// A kind of object that has events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub enum WatchedKind {
    /// Claims
    Claim,
    /// Pools
    Pool,
    /// Tenants
    Tenant,
    /// Classes
    Class,
}

/// The purpose of an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub enum Purpose {
    /// Held by a claim
    Claim,
    /// Held by a child pool
    Child,
    /// Reserved
    Reservation,
}

fn parse_timeout(text: &str) -> Result<u64, String> {
    match duration(text)? {
        seconds @ 1..=3_600 => Ok(seconds),
        _ => Err("a timeout must be from 1s to 1h".to_owned()),
    }
}

/// Parses a name.
pub fn name(text: &str) -> Result<Name, String> {
    Name::new(text).map_err(|error| error.to_string())
}

/// Parses an address or a CIDR.
pub fn block(text: &str) -> Result<Prefix, String> {
    path::block(text).map_err(|problem| problem.detail)
}

/// Parses `NAME` or `TENANT/NAME`.
pub fn pool_ref(text: &str) -> Result<PoolRef, String> {
    let (tenant, pool) = match text.split_once('/') {
        Some((tenant, pool)) => (Some(name(tenant)?.to_string()), pool),
        None => (None, text),
    };
    Ok(PoolRef {
        tenant,
        name: name(pool)?.to_string(),
    })
}

/// Parses a label selector for pools.
pub fn pool_selector(text: &str) -> Result<PoolSelector, String> {
    PoolSelector::of_text(text).map_err(|problem| problem.detail)
}

/// Parses the selector of a destructive command. Refuses an empty selector, which would match everything and usually
/// comes from an unset shell variable.
pub fn some_selector(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err("an empty selector would match everything; specify a label".to_owned());
    }
    Ok(text.to_owned())
}

/// Parses `KEY=VALUE`.
pub fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("not of the form KEY=VALUE".to_owned()),
    }
}

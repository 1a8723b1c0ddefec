//! Arguments of `history`, `claim log`, `pool log`, `archive`, `watch` and `cluster settings`.

use std::num::ParseIntError;
use std::path::PathBuf;

use clap::Args;
use ctl_core::args::{ConfirmFlags, Paging, WatchedKind, block, name};
use ctl_core::values::duration;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

/// `history`
#[derive(Debug, Args)]
pub(crate) struct HistoryArguments {
    /// Include all tenants
    #[arg(long, short = 'A')]
    pub(crate) all_tenants: bool,
    /// Only blocks that overlap this address or CIDR
    #[arg(value_parser = block, value_name = "CIDR")]
    pub(crate) cidr: Option<Prefix>,
    /// Only in this routing domain
    #[arg(long, value_parser = name, value_name = "NAME")]
    pub(crate) space: Option<Name>,
    /// Only claims with this name
    #[arg(long, value_parser = name, value_name = "CLAIM")]
    pub(crate) claim: Option<Name>,
    /// Only from pools with this name
    #[arg(long, value_parser = name, value_name = "POOL")]
    pub(crate) pool: Option<Name>,
    /// Only allocations of this owner
    #[arg(long, value_name = "OWNER")]
    pub(crate) owner: Option<String>,
    /// Read this archive instead of querying the cluster
    #[arg(long, value_name = "DIR")]
    pub(crate) archive: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) paging: Paging,
}

/// `claim log` and `pool log`
#[derive(Debug, Args)]
pub(crate) struct ChangeLogArguments {
    /// Current or former name
    #[arg(value_parser = name)]
    pub(crate) name: Name,
    #[command(flatten)]
    pub(crate) paging: Paging,
}

/// `archive`
#[derive(Debug, Args)]
pub(crate) struct ArchiveArguments {
    /// Archive directory; created if necessary
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Keep running, and archive new events every second
    #[arg(long)]
    pub(crate) follow: bool,
}

/// `watch`
#[derive(Debug, Args)]
pub(crate) struct WatchArguments {
    /// Include all tenants
    #[arg(long, short = 'A')]
    pub(crate) all_tenants: bool,
    /// Start after this revision, or resume after the event with this id [default: only new events]
    #[arg(long, value_parser = watch_start, value_name = "REVISION|ID")]
    pub(crate) from_revision: Option<(u64, Option<u32>)>,
    /// Only events of this kind of object
    #[arg(long, value_enum)]
    pub(crate) kind: Option<WatchedKind>,
    /// Only events of this pool and its claims
    #[arg(long, value_parser = name, value_name = "POOL")]
    pub(crate) pool: Option<Name>,
    /// Only events of this owner
    #[arg(long, value_name = "OWNER")]
    pub(crate) owner: Option<String>,
    /// Only events of objects with these labels: app=web,tier!=db,zone in (a,b),!old
    #[arg(long, short = 'l', value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    /// Stop after this many events
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..), value_name = "COUNT")]
    pub(crate) count: Option<u64>,
}

/// Parses a revision, or an event's id: its revision, a dot and its position in that revision.
fn watch_start(text: &str) -> Result<(u64, Option<u32>), ParseIntError> {
    match text.split_once('.') {
        None => Ok((text.parse()?, None)),
        Some((revision, ordinal)) => Ok((revision.parse()?, Some(ordinal.parse()?))),
    }
}

/// `cluster settings`
#[derive(Debug, Args)]
pub(crate) struct ClusterSettingsFlags {
    /// Maximum age of events, such as 30d
    #[arg(long, value_parser = duration::<u64>, value_name = "DURATION")]
    pub(crate) events_max_age: Option<u64>,
    /// Maximum number of events
    #[arg(long, value_name = "COUNT")]
    pub(crate) events_max_count: Option<u64>,
    /// Maximum size of all events in bytes
    #[arg(long, value_name = "BYTES")]
    pub(crate) events_max_bytes: Option<u64>,
    #[command(flatten)]
    pub(crate) destroy: ConfirmFlags,
}

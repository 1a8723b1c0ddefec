//! Arguments of commands that read and write files.

use std::path::PathBuf;

use allocator::name::Name;
use api::fields::PoolRef;
use clap::{Args, ValueEnum};
use encoding_rs::Encoding;

use super::shared::{DryRun, ListFilter, name, pair, pool_ref, some_selector};

/// `apply`
#[derive(Debug, Args)]
pub(crate) struct Apply {
    #[command(flatten)]
    pub(crate) manifests: Manifests,
    /// Do not ask for confirmation
    #[arg(long, short, requires = "prune")]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// The manifest flags that `apply` and `plan` share.
#[derive(Debug, Args)]
pub(crate) struct Manifests {
    /// YAML or JSON file, directory of such files, or - for stdin; may be repeated
    #[arg(long = "filename", short = 'f', required = true, num_args = 1.., value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Delete pools and claims that match --selector and are not in the files
    #[arg(long, requires = "selector")]
    pub(crate) prune: bool,
    /// Label selector for the objects that --prune may delete
    #[arg(long, short = 'l', requires = "prune", value_parser = some_selector, value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
}

/// `export`
#[derive(Debug, Args)]
pub(crate) struct Export {
    /// What to export
    #[arg(value_enum)]
    pub(crate) what: Exported,
    /// File format [default: csv; json with -o json]
    #[arg(long, value_enum)]
    pub(crate) format: Option<ExportFormat>,
    /// Only from this pool
    #[arg(long, value_parser = name, value_name = "POOL")]
    pub(crate) pool: Option<Name>,
    #[command(flatten)]
    pub(crate) narrow: ListFilter,
}

/// A list that can be exported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Exported {
    /// Claims with their blocks
    Claims,
    /// All allocated blocks: claims, child pools and reservations
    Allocations,
    /// Pools
    Pools,
    /// Classes, always as JSON
    Classes,
}

/// The file format of an export.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ExportFormat {
    /// CSV with a header row
    Csv,
    /// API objects, one per line (JSON Lines)
    Json,
}

/// `import`
#[derive(Debug, Args)]
pub(crate) struct Import {
    /// CSV, Excel, OpenDocument, JSON or YAML files, lease files, hosts files; - for stdin
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Read another IPAM system's data: the output of 'kubectl get ... -o json', or a host-local directory
    #[arg(long, value_enum, value_name = "SYSTEM")]
    pub(crate) from: Option<Source>,
    /// Node name for --from host-local [default: this host's name]
    #[arg(long, requires = "from", value_name = "NODE")]
    pub(crate) node: Option<String>,
    /// Claim all blocks from this pool: NAME or TENANT/NAME [default: the pool in the row, else the smallest pool that contains the block]
    #[arg(long, value_parser = pool_ref, value_name = "POOL")]
    pub(crate) pool: Option<PoolRef>,
    /// Routing domain in which to find the pool
    #[arg(long, value_parser = name, default_value = "default", conflicts_with = "pool", value_name = "SPACE")]
    pub(crate) space: Name,
    /// Meaning of a column; may be repeated. FIELD is cidr, network, mask, first or last (of a range), reserved, gateway, name, owner, description, state, space, label:KEY or ignore
    #[arg(long = "column", value_parser = pair, value_name = "HEADING=FIELD")]
    pub(crate) columns: Vec<(String, String)>,
    /// Read only this sheet of a workbook; may be repeated [default: every sheet with addresses]
    #[arg(long = "sheet", conflicts_with = "from", value_name = "NAME")]
    pub(crate) sheets: Vec<String>,
    /// Text encoding, such as windows-1251 or gbk [default: UTF-8, else windows-1252]
    #[arg(long, value_parser = encoding, value_name = "NAME")]
    pub(crate) encoding: Option<&'static Encoding>,
    /// Update existing claims that differ from their rows
    #[arg(long)]
    pub(crate) update: bool,
    /// Write the rows that were not imported to this CSV file
    #[arg(long, value_name = "FILE")]
    pub(crate) report: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

fn encoding(name: &str) -> Result<&'static Encoding, String> {
    let known = Encoding::for_label(name.as_bytes());
    known.ok_or_else(|| "unknown encoding; examples are windows-1251, iso-8859-2, gbk, big5, shift_jis and euc-kr".to_owned())
}

/// A system to import from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Source {
    /// Output of kubectl get ipclaims -A -o json (-o yaml works for all systems)
    Milo,
    /// kubectl get sliceipams -A -o json
    Kubeslice,
    /// kubectl get ipamblocks.crd.projectcalico.org -o json
    Calico,
    /// kubectl get ippools.whereabouts.cni.cncf.io -A -o json
    Whereabouts,
    /// /var/lib/cni/networks of a node
    HostLocal,
}

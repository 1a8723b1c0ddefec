//! Arguments of `apply` and `plan`.

use std::path::PathBuf;

use clap::Args;
use ctl_core::args::{DryRun, some_selector};

/// `apply`
#[derive(Debug, Args)]
pub(crate) struct ApplyArguments {
    #[command(flatten)]
    pub(crate) manifests: ManifestFlags,
    /// Do not ask for confirmation
    #[arg(long, short, requires = "prune")]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// The manifest flags that `apply` and `plan` share.
#[derive(Debug, Args)]
pub(crate) struct ManifestFlags {
    /// YAML or JSON file, directory of such files, or - for stdin; may be repeated
    #[arg(long = "filename", short = 'f', required = true, num_args = 1.., value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Delete pools and claims that match --selector and are not in the files; without --selector, release the clusters
    /// that have left a slice
    #[arg(long)]
    pub(crate) prune: bool,
    /// Label selector for the objects that --prune may delete
    #[arg(long, short = 'l', requires = "prune", value_parser = some_selector, value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
}

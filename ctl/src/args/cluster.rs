//! `cluster …`

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::events::ClusterSettings;
use super::files::Import;
use super::shared::{Destroy, DryRun};

/// `cluster …`
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show the members, the leader and their replication state
    Status,
    /// Show or edit the settings of the cluster
    Settings(ClusterSettings),
    /// Add a node as a learner
    Add(MemberAdd),
    /// Replace a member that has lost its disk, or whose machine is gone: remove it, add the new node and wait until it votes
    Replace(MemberReplace),
    /// Make another member the leader
    Transfer {
        /// Its id [default: the one that has most of the log]
        id: Option<u64>,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Back up the state of the whole cluster, while it runs
    Backup {
        /// File to write, a folder that gets one named by the time, or - for standard output
        file: PathBuf,
        /// In the folder, delete all but so many of the newest backups
        #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
        keep: Option<u16>,
    },
    /// After a restore: record what is really in use, from files that import reads, and open those pools
    #[command(
        mut_arg("files", |files| files.required(false).required_unless_present_any(["status", "end"])),
        mut_arg("update", |flag| flag.hide(true)),
        mut_arg("report", |flag| flag.hide(true))
    )]
    Recover {
        #[command(flatten)]
        import: Box<Import>,
        /// Release the backup's claims that the files do not list, in the files' pools
        #[arg(long, conflicts_with_all = ["status", "end"])]
        release_unlisted: bool,
        /// Do not open the pools
        #[arg(long, conflicts_with_all = ["status", "end"])]
        keep_closed: bool,
        /// Show the closed pools and the reports of the hosts, in all tenants
        #[arg(long, conflicts_with_all = ["files", "end"])]
        status: bool,
        /// Open all closed pools of all tenants, and end the recovery
        #[arg(long, conflicts_with = "files")]
        end: bool,
        /// With --end: do not ask for confirmation
        #[arg(long, short, conflicts_with_all = ["files", "status"])]
        yes: bool,
    },
    /// Turn a learner that has caught up into a voter
    Promote {
        /// Its id
        id: u64,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Remove a member
    Remove {
        /// Its id
        id: u64,
        #[command(flatten)]
        destroy: Destroy,
    },
    /// Switch on the newest state version, after all nodes were upgraded; there is no way back
    Upgrade {
        #[command(flatten)]
        destroy: Destroy,
    },
    /// Set the cluster's time back to that of the hosts' clocks, and redate the history
    CorrectTime {
        #[command(flatten)]
        destroy: Destroy,
    },
    /// Rebuild the damaged state of a member from the leader's, and keep its previous state as a backup file
    Rebuild {
        /// Its id
        id: u64,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Compare the state of all nodes at one revision
    Digest {
        /// The revision [default: the present one]
        #[arg(long, value_name = "REVISION")]
        revision: Option<u64>,
    },
}

/// `cluster add`
#[derive(Debug, Args)]
pub(crate) struct MemberAdd {
    /// Its id
    pub(crate) id: u64,
    /// Peer address of the node
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) address: String,
    /// URL of the node for clients
    #[arg(long, value_name = "URL")]
    pub(crate) http_url: Option<String>,
    /// Wait for the node to start and to catch up, and make it a voter
    #[arg(long)]
    pub(crate) voter: bool,
    #[command(flatten)]
    pub(crate) patience: WaitFlags,
    #[command(flatten)]
    pub(crate) dry_run: DryRun,
}

/// `cluster replace`
#[derive(Debug, Args)]
pub(crate) struct MemberReplace {
    /// Its id
    pub(crate) id: u64,
    /// Peer address of the new node [default: that of the old one]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) address: Option<String>,
    /// URL of the new node for clients
    #[arg(long, value_name = "URL")]
    pub(crate) http_url: Option<String>,
    #[command(flatten)]
    pub(crate) patience: WaitFlags,
    #[command(flatten)]
    pub(crate) destroy: Destroy,
}

/// How long a command waits for a node.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct WaitFlags {
    /// How long to wait for the node
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    pub(crate) wait: u64,
}

//! Arguments of `ipamctl cluster`: membership, backup, recovery and upgrades.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use ctl_core::args::{ConfirmFlags, DryRun};
use ctl_core::values::duration;
use ctl_import::Import;

use super::events::ClusterSettingsFlags;

/// `cluster …`
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show the members, the leader and their replication state
    Status,
    /// Show or edit the settings of the cluster
    Settings(ClusterSettingsFlags),
    /// Add a node as a learner
    Add(MemberAdd),
    /// Replace a member that has lost its disk or host
    ///
    /// Removes the member, adds the new node and waits until it is a voter.
    Replace(MemberReplace),
    /// Transfer leadership to another member
    Transfer {
        /// Node ID [default: the voter with the most complete log]
        id: Option<u64>,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Back up the state of the running cluster
    Backup {
        /// File to write, directory for a file named by the current time, or - for stdout
        file: PathBuf,
        /// Keep only this many of the newest backups in the directory
        #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
        keep: Option<u16>,
        /// Keep a continuous backup in the directory, until the command is stopped
        #[arg(long, conflicts_with = "keep")]
        follow: bool,
        /// With --follow: how far back a restore can go
        #[arg(long, value_parser = duration::<u64>, value_name = "DURATION", default_value = "7d", requires = "follow", conflicts_with = "keep")]
        keep_for: u64,
    },
    /// After a restore: show how far the state reaches, and open the pools
    ///
    /// If the backup lacks addresses, record them from any files that import reads, such as exports, tables, DHCP leases and Terraform states.
    #[command(
        mut_arg("files", |files| files.required(false).required_unless_present_any(["status", "end"])),
        mut_arg("dry_run", |flag| flag.help("Show the differences without changing anything")),
        mut_arg("space", |flag| flag.help("Routing domain of the rows that name no pool or space [default: the only one that has the address]")),
        mut_arg("write_mapping", |flag| flag.hide(true)),
        mut_arg("grace", |flag| flag.hide(true)),
        mut_arg("update", |flag| flag.hide(true)),
        mut_arg("report", |flag| flag.hide(true))
    )]
    Recover {
        #[command(flatten)]
        import: Box<Import>,
        /// In the pools that the files cover, release restored claims that the files do not list
        #[arg(long, conflicts_with_all = ["status", "end"])]
        release_unlisted: bool,
        /// Do not open the pools
        #[arg(long, conflicts_with_all = ["status", "end"])]
        keep_closed: bool,
        /// Show up to when the state is complete, the closed pools and the hosts' reports
        #[arg(long, conflicts_with_all = ["files", "end"])]
        status: bool,
        /// Open all closed pools of all tenants, and end the recovery
        #[arg(long, conflicts_with = "files")]
        end: bool,
        /// With --end: whether the old cluster went on serving after the time that --status shows
        #[arg(long, value_name = "ANSWER", conflicts_with_all = ["files", "status"])]
        kept_serving: Option<KeptServing>,
        /// With --end: do not ask, even if hosts have not reported or have conflicts. Without --kept-serving, assumes
        /// the answer no
        #[arg(long, short, conflicts_with_all = ["files", "status"])]
        yes: bool,
    },
    /// Promote a learner that has caught up to a voter
    Promote {
        /// Node ID
        id: u64,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Remove a member
    Remove {
        /// Node ID
        id: u64,
        #[command(flatten)]
        destroy: ConfirmFlags,
    },
    /// Activate the newest state version once all nodes are upgraded; cannot be undone
    Upgrade {
        #[command(flatten)]
        destroy: ConfirmFlags,
    },
    /// Set the cluster's time back to the hosts' clocks, and correct the history's times
    CorrectTime {
        #[command(flatten)]
        destroy: ConfirmFlags,
    },
    /// Rebuild the damaged state of a member from the leader's
    ///
    /// Refuses if the member has intact claims that the leader lacks. The member keeps its previous state as a backup file.
    Rebuild {
        /// Node ID
        id: u64,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Compare the state of all nodes at one revision
    Digest {
        /// Revision to compare [default: the current one]
        #[arg(long, value_name = "REVISION")]
        revision: Option<u64>,
    },
}

/// Whether the old cluster went on serving after the restored state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum KeptServing {
    /// The old cluster stopped at that time: open the pools
    No,
    /// The old cluster went on serving: open no pool
    Yes,
    /// You do not know: open no pool
    Unknown,
    /// Agents or files have reported all that the old cluster allocated: open the pools
    Recorded,
}

/// `cluster add`
#[derive(Debug, Args)]
pub(crate) struct MemberAdd {
    /// Node ID
    pub(crate) id: u64,
    /// Peer address of the node
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) address: String,
    /// Client URL of the node
    #[arg(long, value_name = "URL")]
    pub(crate) http_url: Option<String>,
    /// Wait for the node to start and catch up, then promote it to a voter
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
    /// Node ID
    pub(crate) id: u64,
    /// Peer address of the new node [default: that of the old one]
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) address: Option<String>,
    /// Client URL of the new node
    #[arg(long, value_name = "URL")]
    pub(crate) http_url: Option<String>,
    #[command(flatten)]
    pub(crate) patience: WaitFlags,
    #[command(flatten)]
    pub(crate) destroy: ConfirmFlags,
}

/// How long a command waits for a node.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct WaitFlags {
    /// How long to wait for the node
    #[arg(long, value_parser = duration::<u64>, value_name = "DURATION", default_value_t = 600)]
    pub(crate) wait: u64,
}

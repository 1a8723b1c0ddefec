//! The offline subcommands `ipamd verify`, `ipamd backup` and `ipamd restore`, which work on backups and stopped nodes' data.

use std::fmt::Write as _;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use allocator::State;
use allocator::state::RestoreOptions;
use api::scalar::Time;
use clap::Args;
use raft_store::backup::{Backup, DirectoryError, Found};
use raft_store::env::{Env, RealEnv};
use raft_store::{IdentityError, SnapshotError};

/// The flags of `ipamd verify`.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct VerifyFlags {
    /// Data directory of a stopped node
    #[arg(long, env = "IPAMD_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Backup file, or - for standard input
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
}

/// `ipamd backup …`
#[derive(Debug, Args)]
pub(crate) struct BackupFlags {
    /// Data directory of the stopped node
    #[arg(long, env = "IPAMD_DATA_DIR", value_name = "DIR")]
    data_dir: PathBuf,
    /// File to write, or - for standard output
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
}

/// `ipamd restore …`
#[derive(Debug, Args)]
pub(crate) struct RestoreFlags {
    /// Backup file, a directory of backups (the newest is used), or - for standard input
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    /// Empty data directory of the node with the lowest id
    #[arg(long, env = "IPAMD_DATA_DIR", value_name = "DIR")]
    data_dir: PathBuf,
    /// Keep the old cluster's tokens valid in the new one
    #[arg(long)]
    keep_tokens: bool,
}

/// Why an offline command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OfflineCommandError {
    /// A file or stream.
    #[error("{action} {} failed", path.display())]
    Io {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// The directory has no backup.
    #[error("{} has no file whose name ends in .backup", .0.display())]
    NoBackup(PathBuf),
    /// The file is not a backup, or is corrupt.
    #[error("the backup cannot be used")]
    Backup(#[source] SnapshotError),
    /// A snapshot in a data directory.
    #[error(
        "a file of the data directory cannot be used (a node moves a damaged snapshot aside, and starts if its other files are complete)"
    )]
    Snapshot(#[source] SnapshotError),
    /// The directory.
    #[error("the data directory cannot be used")]
    Directory(#[source] DirectoryError),
    /// The target directory cannot be used.
    #[error(transparent)]
    Target(#[from] IdentityError),
    /// The records contradict each other.
    #[error(
        "the state is inconsistent: {0}; restore an older backup, or rebuild the node from another one"
    )]
    Invalid(String),
}

fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> OfflineCommandError {
    let path = path.to_owned();
    move |source| OfflineCommandError::Io {
        action,
        path,
        source,
    }
}

/// Reads and checks all data, and returns a report.
pub(crate) async fn run_verify_command(what: VerifyFlags) -> Result<String, OfflineCommandError> {
    let env: Arc<dyn Env> = Arc::new(RealEnv::new());
    let (backup, mut report) = match (what.data_dir, what.from) {
        (Some(dir), _) => {
            // Opening the directory would move a damaged snapshot aside.
            let checked = Backup::check_snapshots(env.fs().as_ref(), &dir);
            checked.map_err(OfflineCommandError::Snapshot)?;
            let found = Backup::of_directory(&env, &dir).await;
            let found = found.map_err(OfflineCommandError::Directory)?;
            let report = format_data_dir_report(&found);
            (found.backup, report)
        }
        (None, from) => (
            read_backup(env.as_ref(), &from.unwrap_or_default())?,
            String::new(),
        ),
    };
    report.push_str(&format_state_report(&backup));
    let audited = backup.state().verify();
    audited.map_err(|failure| OfflineCommandError::Invalid(failure.to_string()))?;
    report.push_str("All data was read and is consistent.\n");
    Ok(report)
}

/// Writes a backup of a stopped node's data.
pub(crate) async fn write_offline_backup(save: BackupFlags) -> Result<String, OfflineCommandError> {
    let env: Arc<dyn Env> = Arc::new(RealEnv::new());
    let found = Backup::of_directory(&env, &save.data_dir).await;
    let mut found = found.map_err(OfflineCommandError::Directory)?;
    let mut report = format_data_dir_report(&found);
    report.push_str(&format_state_report(&found.backup));
    // Write to a temporary name until complete. A stream needs one too, since its size is not known in advance.
    let (target, is_stream) = (&save.to, save.to == Path::new("-"));
    let dir = if is_stream {
        std::env::temp_dir()
    } else {
        parent_dir(target)
    };
    let temporary = tempfile::NamedTempFile::new_in(&dir);
    let mut temporary = temporary.map_err(io_error("writing to", &dir))?;
    let path = temporary.path().to_owned();
    let file = env.fs().open(&path).map_err(io_error("writing", &path))?;
    let written = found.backup.write(&file);
    written.map_err(io_error("writing", &path))?;
    if is_stream {
        let copied = io::copy(temporary.as_file_mut(), &mut io::stdout().lock());
        copied.map_err(io_error("writing to", target))?;
    } else {
        let kept = temporary.persist(target).map_err(|error| error.error);
        kept.map_err(io_error("writing", target))?;
    }
    Ok(report)
}

/// Restores a backup into a data directory, from which a new cluster forms.
pub(crate) fn run_restore_command(restore: RestoreFlags) -> Result<String, OfflineCommandError> {
    let env = RealEnv::new();
    let from = newest_backup_path(restore.from)?;
    let mut backup = read_backup(&env, &from)?;
    let mut report = format!(
        "Backup:    {}\n{}",
        from.display(),
        format_state_report(&backup)
    );
    let restored = backup.state_mut().restore(RestoreOptions {
        keep_tokens: restore.keep_tokens,
        random: env.random_u64(),
        wall_ms: env.wall_ms(),
    });
    backup.restore_into(&env, &restore.data_dir)?;
    let mut tell = |line: String| report.push_str(&(line + "\n"));
    tell(format!(
        "All pools ({}) are closed: addresses may have been reallocated after the backup. `ipamctl cluster recover` records what is in use and opens them.",
        restored.closed
    ));
    if backup.state().awaits_first_token() {
        tell(format!(
            "{} tokens were dropped. Access control stays on: start the nodes with --bootstrap-token-file.",
            restored.tokens_dropped
        ));
    }
    if !restored.bindings.is_empty() {
        let names: Vec<&str> = restored
            .bindings
            .iter()
            .map(allocator::name::Name::as_str)
            .collect();
        tell(format!(
            "Warning: these role bindings are valid again, even if they were deleted after the backup: {}. Review them with `ipamctl binding list`.",
            names.join(", ")
        ));
    }
    tell("Now start this node, and the others with empty directories: they form a new cluster with this state.".to_owned());
    Ok(report)
}

fn parent_dir(path: &Path) -> PathBuf {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent.to_owned(),
        _ => PathBuf::from("."),
    }
}

/// The newest backup of a folder, by the names that `ipamctl cluster backup` gives them; a file is itself.
fn newest_backup_path(from: PathBuf) -> Result<PathBuf, OfflineCommandError> {
    if !from.is_dir() {
        return Ok(from);
    }
    let names = std::fs::read_dir(&from).and_then(|entries| {
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        names.collect::<io::Result<Vec<String>>>()
    });
    let names = names.map_err(io_error("reading", &from))?;
    let backups = names.into_iter().filter(|name| name.ends_with(".backup"));
    let newest = backups.max();
    newest
        .map(|name| from.join(name))
        .ok_or(OfflineCommandError::NoBackup(from))
}

/// A backup from a file or from standard input.
fn read_backup(env: &dyn Env, from: &Path) -> Result<Backup, OfflineCommandError> {
    if from != Path::new("-") {
        return Backup::read(env.fs().as_ref(), from).map_err(OfflineCommandError::Backup);
    }
    let copy = tempfile::NamedTempFile::new();
    let copy = copy.map_err(io_error("writing to", &std::env::temp_dir()))?;
    let copied = File::options()
        .write(true)
        .open(copy.path())
        .and_then(|mut file| io::copy(&mut io::stdin().lock(), &mut file));
    copied.map_err(io_error("reading", from))?;
    Backup::read(env.fs().as_ref(), copy.path()).map_err(OfflineCommandError::Backup)
}

fn format_data_dir_report(found: &Found) -> String {
    let Found {
        identity,
        log,
        copy_damaged,
        ..
    } = found;
    let mut report = format!("Node:      {}", identity.node);
    match identity.cluster {
        Some(cluster) => writeln!(report, " of the cluster {cluster:032x}"),
        None => writeln!(report, ", not in a cluster yet"),
    }
    .expect("writing to a string does not fail");
    let unsure = log.last.saturating_sub(log.committed);
    writeln!(
        report,
        "Log:       up to entry {}; the last {unsure} are not known to be committed",
        log.last
    )
    .expect("writing to a string does not fail");
    if let Some(damaged) = copy_damaged {
        writeln!(report, "Warning:   the checkpoint in `applied` is {damaged}; the state was rebuilt from a snapshot and the log, as it would be at startup")
            .expect("writing to a string does not fail");
    }
    report
}

fn format_state_report(backup: &Backup) -> String {
    let state: &State = backup.state();
    let members: Vec<String> = backup.members().iter().map(u64::to_string).collect();
    format!(
        "State:     revision {} of {}, entry {}, state version {}\nMembers:   {}\nHolds:     {} claims\n",
        state.revision(),
        Time(state.clock().wall_ms()),
        backup.last_index(),
        state.version(),
        members.join(", "),
        state.claims_total(),
    )
}

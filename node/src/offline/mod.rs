//! The offline subcommands `ipamd verify`, `ipamd backup` and `ipamd restore`, which work on backups and stopped nodes' data.

mod choice;
mod error;
mod nightly;
mod replay;
mod report;
mod source;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use allocator::state::RestoreOptions;
use api::scalar::Time;
use clap::{ArgGroup, Args};
use raft_store::backup::{Backup, is_data_dir};
use raft_store::env::{Env, RealEnv};

use self::choice::{Chosen, choose_source};
use self::error::{OfflineCommandError, io_error};
use self::report::{complete_until, format_data_dir_report, format_state_report};
use self::source::SourceKind;

/// What `ipamd verify` and `ipamd backup` read.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("source").required(true)))]
pub(crate) struct SourceFlags {
    /// Data directory of a stopped node
    #[arg(long, env = "IPAMD_DATA_DIR", value_name = "DIR", group = "source")]
    data_dir: Option<PathBuf>,
    /// Directory of backups, backup file, stopped node's data directory, or - for standard input
    ///
    /// Repeat the flag for several sources. The one that reaches furthest is used.
    #[arg(long, value_name = "PATH", group = "source")]
    from: Vec<PathBuf>,
    /// Replay a continuous backup only up to this time, such as 2026-12-01T14:30:00Z
    #[arg(long, value_name = "TIME", conflicts_with = "data_dir")]
    until: Option<Time>,
}

/// `ipamd backup …`
#[derive(Debug, Args)]
pub(crate) struct BackupFlags {
    #[command(flatten)]
    source: SourceFlags,
    /// File to write, or - for standard output
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
}

/// `ipamd restore …`
#[derive(Debug, Args)]
pub(crate) struct RestoreFlags {
    /// Directory of backups, backup file, stopped node's data directory, or - for standard input
    ///
    /// Repeat the flag for several sources. The one that reaches furthest is used.
    #[arg(long, value_name = "PATH", required = true)]
    from: Vec<PathBuf>,
    /// Replay a continuous backup only up to this time, such as 2026-12-01T14:30:00Z
    #[arg(long, value_name = "TIME")]
    until: Option<Time>,
    /// Empty data directory of the node with the lowest id
    #[arg(long, env = "IPAMD_DATA_DIR", value_name = "DIR")]
    data_dir: PathBuf,
    /// Keep the old cluster's tokens valid in the new one
    #[arg(long)]
    keep_tokens: bool,
}

/// Reads and checks all data, and returns a report.
pub(crate) async fn run_verify_command(what: SourceFlags) -> Result<String, OfflineCommandError> {
    let env: Arc<dyn Env> = Arc::new(RealEnv::new());
    let has_several_paths = what.from.len() > 1;
    let data_dir = what.data_dir.or_else(|| match &what.from[..] {
        [path] if what.until.is_none() && is_data_dir(env.fs().as_ref(), path) => {
            Some(path.clone())
        }
        _ => None,
    });
    let (backup, mut report) = if let Some(dir) = data_dir {
        // Check the snapshots first, because opening the directory would move a damaged snapshot aside.
        let checked = Backup::check_snapshots(env.fs().as_ref(), &dir);
        checked.map_err(OfflineCommandError::Snapshot)?;
        load_data_dir(&env, &dir).await?
    } else {
        let chosen = choose_source(&env, &what.from, what.until).await?;
        let line = match what.until.is_none().then(|| check_other_files(&chosen)) {
            // With several sources, turn the error into a warning, so that the operator still sees the report that
            // lists the sources.
            Some(Err(error)) if has_several_paths => format!("Warning:   {error}\n"),
            checked => checked.transpose()?.unwrap_or_default(),
        };
        (chosen.backup, chosen.report + &line)
    };
    report.push_str(&format_state_report(&backup));
    let audited = backup.state().verify();
    audited.map_err(|failure| OfflineCommandError::Invalid(failure.to_string()))?;
    report.push_str(if has_several_paths {
        "The chosen state is consistent.\n"
    } else {
        "All data was read and is consistent.\n"
    });
    Ok(report)
}

/// Checks the backup files that the newest state does not need. Returns the report's line about the oldest full backup.
fn check_other_files(chosen: &Chosen) -> Result<String, OfflineCommandError> {
    let files = if matches!(chosen.source.kind, SourceKind::Continuous) {
        backup_dir::list_files(&chosen.source.path)?
    } else {
        Vec::new()
    };
    let mut damage =
        backup_dir::find_damage(&files, chosen.backup.state().cluster_id().unwrap_or(0))?;
    damage.extend_from_slice(&chosen.damage);
    if !damage.is_empty() {
        return Err(OfflineCommandError::OtherFilesDamaged(
            damage,
            complete_until(&chosen.backup),
        ));
    }
    let earliest = replay::earliest_time(&files);
    Ok(earliest.map_or_else(String::new, |time| {
        format!("Oldest:    the full backup of {time}\n")
    }))
}

async fn load_data_dir(
    env: &Arc<dyn Env>,
    dir: &Path,
) -> Result<(Backup, String), OfflineCommandError> {
    let found = Backup::of_directory(env, dir).await;
    let found = found.map_err(OfflineCommandError::Directory)?;
    let report = format_data_dir_report(&found);
    Ok((found.backup, report))
}

/// Writes a backup file of a stopped node's data, or of a continuous backup.
pub(crate) async fn write_offline_backup(save: BackupFlags) -> Result<String, OfflineCommandError> {
    let env: Arc<dyn Env> = Arc::new(RealEnv::new());
    let SourceFlags {
        data_dir,
        from,
        until,
    } = save.source;
    let (mut backup, mut report) = if let Some(dir) = data_dir {
        load_data_dir(&env, &dir).await?
    } else {
        let chosen = choose_source(&env, &from, until).await?;
        (chosen.backup, chosen.report)
    };
    report.push_str(&format_state_report(&backup));
    // Write to a temporary file until the backup is complete. Standard output needs such a file too, because the
    // backup's size is not known in advance.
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
    let written = backup.write(&file);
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
pub(crate) async fn run_restore_command(
    restore: RestoreFlags,
) -> Result<String, OfflineCommandError> {
    let env: Arc<dyn Env> = Arc::new(RealEnv::new());
    let chosen = choose_source(&env, &restore.from, restore.until).await?;
    let mut report = chosen.report + &format_state_report(&chosen.backup);
    let mut backup = chosen.backup;
    let options = RestoreOptions {
        keep_tokens: restore.keep_tokens,
        random: env.random_u64(),
        wall_ms: env.wall_ms(),
    };
    let restored = match backup.completeness.take() {
        Some(completeness) => backup.state_mut().restore_replayed(options, completeness),
        None => backup.state_mut().restore(options),
    };
    backup.restore_into(env.as_ref(), &restore.data_dir)?;
    let mut tell = |line: String| report.push_str(&(line + "\n"));
    tell(format!(
        "All pools ({}) are closed until `ipamctl cluster recover --end`, since the old cluster may have allocated more.",
        restored.closed
    ));
    if backup.state().awaits_first_token() {
        tell(format!(
            "{} tokens were dropped. Access control stays on: start the nodes with --bootstrap-token-file.",
            restored.tokens_dropped
        ));
    }
    if restore.keep_tokens && backup.state().access_since().is_some() {
        tell("The tokens stay valid. A node with --bootstrap-token-file still needs that file to start on a new data directory.".to_owned());
    }
    if !restored.bindings.is_empty() {
        let names: Vec<&str> = restored
            .bindings
            .iter()
            .map(ipam_types::name::Name::as_str)
            .collect();
        tell(format!(
            "Warning: these role bindings are valid again, even if they were deleted after the backup: {}. Review them with `ipamctl binding list`.",
            names.join(", ")
        ));
    }
    tell("The node with the lowest ID must start on this directory, and the others on empty ones: they form a new cluster with this state.".to_owned());
    Ok(report)
}

fn parent_dir(path: &Path) -> PathBuf {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent.to_owned(),
        _ => PathBuf::from("."),
    }
}

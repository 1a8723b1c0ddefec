//! `ipam-kube volume`: file operations for `deploy/kubernetes/restore-backup`, and for a reinstallation.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::log;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum VolumeCommand {
    /// Do nothing until the pod is deleted
    Wait,
    /// Write the newest backup in a directory to standard output
    Newest {
        /// The directory to which `ipamctl cluster backup` writes
        directory: PathBuf,
    },
    /// Rename a data directory to DIRECTORY.before-restore-N, if it exists
    SetAside {
        /// The data directory of a stopped node
        directory: PathBuf,
    },
    /// Make a token an administrator's token of the node that runs in this pod
    AcceptToken {
        /// The node's data directory
        #[arg(long, value_name = "DIR", env = "IPAMD_DATA_DIR")]
        data_dir: PathBuf,
        /// The file with the token
        #[arg(long, value_name = "FILE", env = "IPAMD_BOOTSTRAP_TOKEN_FILE")]
        token: PathBuf,
    },
}

pub(crate) async fn run_volume_command(command: &VolumeCommand) -> Result<()> {
    match command {
        VolumeCommand::Wait => std::future::pending().await,
        VolumeCommand::Newest { directory } => {
            let path = newest_backup(directory)?;
            log::log_to_stderr(&format!("the newest backup is {}", path.display()));
            io::copy(&mut File::open(path)?, &mut io::stdout().lock())?;
        }
        VolumeCommand::SetAside { directory } if directory.try_exists()? => {
            let names = (1..u32::MAX).map(|n| format!("before-restore-{n}"));
            let mut paths = names.map(|name| directory.with_added_extension(name));
            let aside = paths.find(|path| !path.exists()).unwrap_or_default();
            fs::rename(directory, &aside)?;
            log::log_to_stderr(&format!("the old data is kept in {}", aside.display()));
        }
        VolumeCommand::SetAside { .. } => {}
        VolumeCommand::AcceptToken { data_dir, token } => {
            let token = crate::files::read_trimmed_file(token)?;
            let path = data_dir.join("new-admin-token");
            let mut options = File::options();
            let file = options
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&path);
            let written = file.and_then(|mut file| file.write_all(token.as_bytes()));
            written.with_context(|| format!("cannot write {}", path.display()))?;
            log::log_to_stderr("ipamd accepts the token within seconds; its log confirms that");
        }
    }
    Ok(())
}

/// Returns the newest `.backup` file in a directory. That is the last by name, because the names of backups sort by
/// time.
fn newest_backup(directory: &Path) -> Result<PathBuf> {
    let entries = fs::read_dir(directory);
    let entries = entries.with_context(|| format!("cannot read {}", directory.display()))?;
    let paths = entries.map(|entry| Ok(entry?.path()));
    let paths = paths.collect::<Result<Vec<PathBuf>>>()?.into_iter();
    let backups = paths.filter(|path| path.extension().is_some_and(|end| end == "backup"));
    let newest = backups.max();
    newest.with_context(|| format!("{} has no backup", directory.display()))
}

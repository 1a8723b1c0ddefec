//! Why an output, or a part of it, is not published.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use api::plural::counted;
use ctl_servers::source::Location;
use ipam_types::name::Name;

use crate::command::HookError;
use crate::hold::Holds;

/// Why an output, or a part of it, is not published. Each message includes its cause, so no variant has a `source`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PublishError {
    #[error("no pool of the space {0} is selected, so the files stay")]
    NothingSelected(Name),
    #[error("pool {0} is closed until its recovery ends, so the files stay")]
    Closed(Name),
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{0} was not written by ipamctl publish; --force replaces it")]
    Foreign(PathBuf),
    #[error(
        "{file} would lose {removed} of {count} records, so the files stay; if that is intended, publish once with --force"
    )]
    MassRemoval {
        file: PathBuf,
        removed: usize,
        count: usize,
    },
    #[error("{} with --strict, so the files stay; correct the cause, or use --accept", counted(*.0, "warning"))]
    Warnings(usize),
    /// Some subnets keep their old data. This is the only error after which the rest of the output is published.
    #[error("these addresses stay as they are served, and the others are published:{0}")]
    Held(Holds),
    #[error("the files stay, because these addresses have no published state to keep:{0}")]
    NothingToHold(Holds),
    #[error("the check failed, so the files stay: {0}")]
    Check(HookError),
    #[error("the reload failed: {0}")]
    Reload(ServerError),
    #[error("{file} is written, but not served: {cause}")]
    NotServed { file: PathBuf, cause: ServerError },
}

/// A file that cannot be read, understood or written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileError {
    /// The message of a reader in `ctl_servers`, which already names the file and the line.
    #[error("{0}")]
    Unreadable(String),
    #[error("{path}: {reason}")]
    InvalidKea { path: PathBuf, reason: String },
    #[error("{0} is a published file, not a static or original one")]
    Published(PathBuf),
    #[error("{0}: there is no SOA record")]
    NoSoa(PathBuf),
    #[error("{0}: a zone has one SOA record, at its own name")]
    MisplacedSoa(Location),
    #[error("{at}: {line} is not a PTR record of the zone, with full names")]
    InvalidOmission { at: Location, line: String },
    #[error("{path} is damaged: {cause}; delete it, which ends the warnings about earlier edits")]
    DamagedBaseline {
        path: PathBuf,
        cause: serde_json::Error,
    },
    #[error("cannot {action} {path}: {cause}")]
    Io {
        action: &'static str,
        path: PathBuf,
        cause: io::Error,
    },
}

/// Why a DNS or DHCP server does not load or serve a published file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServerError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Hook(#[from] HookError),
    #[error("cannot get the serial of {zone} from {server}: {cause}")]
    NoSerial {
        zone: String,
        server: SocketAddr,
        cause: io::Error,
    },
    #[error("{server} serves {zone} with the serial {served}, not {written}")]
    OtherSerial {
        zone: String,
        server: SocketAddr,
        served: u32,
        written: u32,
    },
    #[error("{command} failed at {socket}: {cause}")]
    KeaCommand {
        command: &'static str,
        socket: PathBuf,
        cause: io::Error,
    },
    #[error("Kea has not reloaded since the file was written")]
    KeaNotReloaded,
    #[error("Kea has other subnets, pools or reservations than the file")]
    KeaHasOtherRecords,
    #[error("Kea has another {key} for {record} than the file")]
    KeaHasOtherValue { key: String, record: String },
}

impl FileError {
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |cause| Self::Io {
            action,
            path: path.to_owned(),
            cause,
        }
    }

    pub(crate) fn invalid_kea(path: &Path) -> impl FnOnce(String) -> Self {
        move |reason| Self::InvalidKea {
            path: path.to_owned(),
            reason,
        }
    }
}

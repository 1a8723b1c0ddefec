//! Why a step of a migration fails.

use std::path::PathBuf;

use api::plural::counted;
use ctl_core::failure::CliError;
use ctl_servers::source::Location;

use crate::error::{FileError, PublishError};
use crate::hold::Holds;

#[derive(Debug, thiserror::Error)]
pub(crate) enum MigrationError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Publish(#[from] PublishError),
    #[error(transparent)]
    Output(#[from] CliError),
    #[error("these subnets cannot be published:{0}")]
    Conflicts(Holds),
    #[error("static_file is missing")]
    NoStaticFile,
    #[error("{0} is named twice; each original needs a static_file of its own")]
    NamedTwice(PathBuf),
    #[error("{0} exists with other content; delete it first")]
    Exists(PathBuf),
    #[error("{0}: it has no Dhcp4; name Kea's main configuration file")]
    NotMainFile(PathBuf),
    #[error("{0}: a new serial would break the signatures; use the unsigned zone file")]
    Signed(Location),
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    OtherTtls(Vec<OtherTtl>),
    #[error("{} would be lost or changed", counted(*.0, "record"))]
    Differs(usize),
}

#[derive(Debug, thiserror::Error)]
#[error(
    "zone {zone}: most hosts have a TTL of {usual} s, not {configured} s; give the zone ttl_seconds = {usual}"
)]
pub(crate) struct OtherTtl {
    pub(super) zone: String,
    pub(super) usual: u32,
    pub(super) configured: u32,
}

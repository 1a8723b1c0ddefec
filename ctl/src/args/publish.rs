//! Arguments of `publish`.

use std::path::PathBuf;

use clap::Args;
use ctl_publish::Mode;

/// `publish`
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(crate) struct PublishArguments {
    /// The TOML file that names the outputs
    #[arg(value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Keep running, and publish every change
    #[arg(long, group = "mode")]
    follow: bool,
    /// Publish even if most records, or subnets and hosts that ipamd still has, would vanish, and replace files that something else wrote
    #[arg(long, group = "mode")]
    force: bool,
    /// Write each static file from its original file, without what ipamd publishes; publish nothing
    #[arg(long, group = "mode")]
    write_static: bool,
    /// Compare what would be published with the original files, and fail if anything would be lost or changed
    #[arg(long, group = "mode")]
    compare: bool,
}

impl PublishArguments {
    pub(crate) fn mode(&self) -> Mode {
        match self {
            Self { follow: true, .. } => Mode::Follow,
            Self { force: true, .. } => Mode::Forced,
            Self {
                write_static: true, ..
            } => Mode::WriteStatic,
            Self { compare: true, .. } => Mode::Compare,
            _ => Mode::Once,
        }
    }
}

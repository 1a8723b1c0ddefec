//! Arguments of `publish`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use ctl_publish::{Mode, Policy};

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
    #[arg(long, conflicts_with = "mode")]
    force: bool,
    /// Fail, and keep an output's files, if it has a warning
    #[arg(long, conflicts_with = "mode")]
    strict: bool,
    /// Accept the present warnings that contain this text, so that they are not repeated; may be repeated
    #[arg(long, value_name = "TEXT", conflicts_with = "mode", value_parser = NonEmptyStringValueParser::new())]
    accept: Vec<String>,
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
            Self {
                write_static: true, ..
            } => Mode::WriteStatic,
            Self { compare: true, .. } => Mode::Compare,
            _ => Mode::Once(Policy {
                is_forced: self.force,
                is_strict: self.strict,
                accept: self.accept.clone(),
            }),
        }
    }
}

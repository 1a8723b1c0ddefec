//! Reads and checks the TOML file that names the outputs.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use allocator::name::Name;
use api::pool_selector::PoolSelector;
use ctl_core::args;
use ctl_core::failure::CliError;
use serde::Deserialize;

use crate::command::HookCommand;
use crate::names::{parse_domain, reverse_zone};

const TTL_SECONDS_DEFAULT: u32 = 300;
/// RFC 2181 §8.
const TTL_SECONDS_MAX: u32 = (1 << 31) - 1;
const LEASE_SECONDS_DEFAULT: u32 = 3_600;
/// dnsmasq grants no shorter lease.
const LEASE_SECONDS_MIN: u32 = 120;
const REMOVED_PERCENT_MAX_DEFAULT: u8 = 50;

/// The files of one server, which are checked and replaced together.
#[derive(Debug)]
pub(crate) struct OutputConfig {
    /// What messages call it, such as `dns output 1`.
    pub(crate) title: String,
    pub(crate) tenant: Name,
    pub(crate) space: Name,
    pub(crate) pools: PoolSelector,
    pub(crate) check: HookCommand,
    pub(crate) reload: HookCommand,
    pub(crate) removed_percent_max: u8,
    pub(crate) format: ServerFormat,
}

/// What an output writes. All paths are absolute.
#[derive(Debug)]
pub(crate) enum ServerFormat {
    Dns {
        zones: Vec<ZoneConfig>,
        ttl_seconds: u32,
    },
    Kea {
        file: PathBuf,
        lease_seconds: u32,
    },
    Dnsmasq {
        file: PathBuf,
        options_file: PathBuf,
        lease_seconds: u32,
    },
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ZoneConfig {
    pub(crate) name: String,
    /// The operator's records.
    pub(crate) static_file: PathBuf,
    pub(crate) file: PathBuf,
}

#[derive(Deserialize, Default)]
#[serde(default, deny_unknown_fields)]
struct ConfigFile {
    dns: Vec<RawOutputConfig>,
    kea: Vec<RawOutputConfig>,
    dnsmasq: Vec<RawOutputConfig>,
}

/// The keys of all three formats, since serde cannot both flatten a struct and refuse unknown keys.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawOutputConfig {
    tenant: String,
    space: Option<String>,
    pools: Option<String>,
    check: Vec<String>,
    #[serde(default)]
    reload: Vec<String>,
    max_removed_percent: Option<u8>,
    zones: Option<Vec<ZoneConfig>>,
    ttl_seconds: Option<u32>,
    file: Option<PathBuf>,
    options_file: Option<PathBuf>,
    lease_seconds: Option<u32>,
}

/// The outputs of the file at an absolute path.
pub(crate) fn load_publish_config(path: &Path) -> Result<Vec<OutputConfig>, CliError> {
    let text = std::fs::read_to_string(path).map_err(|source| CliError::Local {
        what: format!("cannot read {}", path.display()),
        source,
    })?;
    parse_publish_config(&text, path.parent().unwrap_or(path))
        .map_err(|reason| CliError::File(format!("{}: {reason}", path.display())))
}

fn parse_publish_config(text: &str, directory: &Path) -> Result<Vec<OutputConfig>, String> {
    let ConfigFile { dns, kea, dnsmasq } =
        toml::from_str(text).map_err(|error| error.to_string())?;
    let mut outputs = Vec::new();
    for (kind, tables) in [("dns", dns), ("kea", kea), ("dnsmasq", dnsmasq)] {
        for (index, table) in tables.into_iter().enumerate() {
            let title = format!("{kind} output {}", index + 1);
            let output = table.into_output(kind, &title, directory);
            outputs.push(output.map_err(|reason| format!("{title}: {reason}"))?);
        }
    }
    if outputs.is_empty() {
        return Err("there is no [[dns]], [[kea]] or [[dnsmasq]] table".to_owned());
    }
    let formats = || outputs.iter().map(|output| &output.format);
    let mut paths: BTreeSet<&Path> = formats().flat_map(ServerFormat::static_files).collect();
    if let Some(path) = formats()
        .flat_map(ServerFormat::generated_files)
        .find(|path| !paths.insert(path))
    {
        let path = path.display();
        return Err(format!("{path} is written twice, or is also a static_file"));
    }
    Ok(outputs)
}

impl RawOutputConfig {
    fn into_output(
        mut self,
        kind: &str,
        title: &str,
        directory: &Path,
    ) -> Result<OutputConfig, String> {
        let format = self.take_format(kind, directory)?;
        let removed_percent_max = self
            .max_removed_percent
            .unwrap_or(REMOVED_PERCENT_MAX_DEFAULT);
        if removed_percent_max > 100 {
            return Err("max_removed_percent must be at most 100".to_owned());
        }
        let of = |key: &'static str| move |reason: String| format!("{key}: {reason}");
        let has_zones = matches!(format, ServerFormat::Dns { .. });
        Ok(OutputConfig {
            title: title.to_owned(),
            tenant: args::name(&self.tenant).map_err(of("tenant"))?,
            space: args::name(self.space.as_deref().unwrap_or("default")).map_err(of("space"))?,
            pools: args::pool_selector(&self.pools.unwrap_or_default()).map_err(of("pools"))?,
            check: HookCommand::parse(self.check, directory, has_zones).map_err(of("check"))?,
            reload: HookCommand::parse(self.reload, directory, has_zones).map_err(of("reload"))?,
            removed_percent_max,
            format,
        })
    }

    fn take_format(&mut self, kind: &str, directory: &Path) -> Result<ServerFormat, String> {
        let take_path = |path: &mut Option<PathBuf>, key: &str| {
            let path = path.take().ok_or_else(|| format!("{key} is missing"));
            path.map(|path| directory.join(path))
        };
        let mut take_lease = || match self.lease_seconds.take().unwrap_or(LEASE_SECONDS_DEFAULT) {
            ..LEASE_SECONDS_MIN => Err(format!(
                "lease_seconds must be at least {LEASE_SECONDS_MIN}"
            )),
            seconds => Ok(seconds),
        };
        let format = match kind {
            "kea" => ServerFormat::Kea {
                file: take_path(&mut self.file, "file")?,
                lease_seconds: take_lease()?,
            },
            "dnsmasq" => ServerFormat::Dnsmasq {
                file: take_path(&mut self.file, "file")?,
                options_file: take_path(&mut self.options_file, "options_file")?,
                lease_seconds: take_lease()?,
            },
            _ => ServerFormat::Dns {
                zones: parse_zones(self.zones.take().unwrap_or_default(), directory)?,
                ttl_seconds: match self.ttl_seconds.take().unwrap_or(TTL_SECONDS_DEFAULT) {
                    seconds @ ..=TTL_SECONDS_MAX => seconds,
                    _ => return Err(format!("ttl_seconds must be at most {TTL_SECONDS_MAX}")),
                },
            },
        };
        let left_over = [
            ("zones", self.zones.is_some()),
            ("ttl_seconds", self.ttl_seconds.is_some()),
            ("file", self.file.is_some()),
            ("options_file", self.options_file.is_some()),
            ("lease_seconds", self.lease_seconds.is_some()),
        ];
        match left_over.iter().find(|(_, is_set)| *is_set) {
            Some((key, _)) => Err(format!("[[{kind}]] has no key {key}")),
            None => Ok(format),
        }
    }
}

fn parse_zones(mut zones: Vec<ZoneConfig>, directory: &Path) -> Result<Vec<ZoneConfig>, String> {
    let mut names = BTreeSet::new();
    for zone in &mut zones {
        let name = if zone.name.contains('/') {
            let misaligned = "a reverse zone needs a multiple of 8 bits in IPv4, or of 4 in IPv6";
            args::block(&zone.name).and_then(|block| reverse_zone(block).ok_or(misaligned.into()))
        } else {
            parse_domain(&zone.name)
        };
        zone.name = name.map_err(|reason| format!("zone {:?}: {reason}", zone.name))?;
        zone.static_file = directory.join(&zone.static_file);
        zone.file = directory.join(&zone.file);
        if !names.insert(zone.name.clone()) {
            return Err(format!("zone {} is listed twice", zone.name));
        }
    }
    if zones.is_empty() {
        return Err("zones is missing or empty".to_owned());
    }
    Ok(zones)
}

impl ServerFormat {
    /// The files that it writes.
    pub(crate) fn generated_files(&self) -> Vec<&Path> {
        match self {
            Self::Dns { zones, .. } => zones.iter().map(|zone| zone.file.as_path()).collect(),
            Self::Kea { file, .. } => vec![file],
            Self::Dnsmasq {
                file, options_file, ..
            } => vec![file, options_file],
        }
    }

    /// The files that it reads.
    pub(crate) fn static_files(&self) -> Vec<&Path> {
        match self {
            Self::Dns { zones, .. } => zones.iter().map(|zone| &*zone.static_file).collect(),
            Self::Kea { .. } | Self::Dnsmasq { .. } => Vec::new(),
        }
    }
}

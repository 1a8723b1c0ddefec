//! Reads and checks the TOML file that names the outputs.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use api::pool_selector::PoolSelector;
use ctl_core::args;
use ctl_core::failure::CliError;
use ctl_servers::names::parse_zone_name;
use ipam_types::name::Name;
use serde::Deserialize;

use crate::command::{HookCommand, InvalidHook};

const DNS_PORT: u16 = 53;
const TTL_SECONDS_DEFAULT: u32 = 300;
/// The largest TTL that DNS allows (RFC 2181 §8).
const TTL_SECONDS_MAX: u32 = (1 << 31) - 1;
pub(crate) const LEASE_SECONDS_DEFAULT: u32 = 3_600;
/// The shortest DHCP lease time that an output may set. dnsmasq grants no shorter lease.
const LEASE_SECONDS_MIN: u32 = 120;
const REMOVED_PERCENT_MAX_DEFAULT: u8 = 50;

/// The content of the configuration file.
#[derive(Debug)]
pub(crate) struct PublishConfig {
    pub(crate) outputs: Vec<OutputConfig>,
    /// The file to which `ipamctl publish --follow` writes its metrics.
    pub(crate) metrics_file: Option<PathBuf>,
}

/// The settings of one *output*: the files of one DNS or DHCP server, which are checked and replaced together.
#[derive(Debug)]
pub(crate) struct OutputConfig {
    /// The output's name in messages, such as `dns output 1`.
    pub(crate) title: String,
    pub(crate) tenant: Name,
    pub(crate) space: Name,
    pub(crate) pools: PoolSelector,
    pub(crate) check: HookCommand,
    pub(crate) reload: HookCommand,
    pub(crate) removed_percent_max: u8,
    pub(crate) format: ServerFormat,
    pub(crate) server: Option<ServerEndpoint>,
}

/// The address at which `publish` asks the running DNS or DHCP server whether it has loaded the files.
#[derive(Debug)]
pub(crate) enum ServerEndpoint {
    Dns(SocketAddr),
    /// The path of Kea's Unix control socket.
    Kea(PathBuf),
}

/// The kind of server for which an output writes files, with the files' paths and settings. All paths are absolute.
#[derive(Debug)]
pub(crate) enum ServerFormat {
    Dns(Vec<ZoneConfig>),
    Kea(KeaConfig),
    Dnsmasq(DnsmasqConfig),
}

#[derive(Debug)]
pub(crate) struct ZoneConfig {
    pub(crate) name: String,
    /// The file with the records that the operator maintains by hand.
    pub(crate) static_file: PathBuf,
    pub(crate) file: PathBuf,
    /// The file that the server read before the migration.
    pub(crate) original_file: Option<PathBuf>,
    pub(crate) ttl_seconds: u32,
}

#[derive(Debug)]
pub(crate) struct KeaConfig {
    pub(crate) static_file: Option<PathBuf>,
    pub(crate) file: PathBuf,
    pub(crate) original_file: Option<PathBuf>,
    /// The DHCP lease time. With `None`, the lease time in the static file applies, or else the default.
    pub(crate) lease_seconds: Option<u32>,
}

#[derive(Debug)]
pub(crate) struct DnsmasqConfig {
    pub(crate) file: PathBuf,
    pub(crate) options_file: PathBuf,
    pub(crate) lease_seconds: u32,
    /// Whether a host gets its own pool's options through a dnsmasq tag, if they differ from its subnet's. Off by
    /// default: dnsmasq 2.90 aborts on SIGHUP once it has served a host that sets a tag.
    pub(crate) has_host_tags: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawZoneConfig {
    name: String,
    static_file: PathBuf,
    file: PathBuf,
    original_file: Option<PathBuf>,
    ttl_seconds: Option<u32>,
}

#[derive(Deserialize, Default)]
#[serde(default, deny_unknown_fields)]
struct ConfigFile {
    metrics_file: Option<PathBuf>,
    dns: Vec<RawOutputConfig>,
    kea: Vec<RawOutputConfig>,
    dnsmasq: Vec<RawOutputConfig>,
}

/// A `[[dns]]`, `[[kea]]` or `[[dnsmasq]]` table as written. One struct has the keys of all three, since serde cannot
/// both flatten a struct and refuse unknown keys.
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
    zones: Option<Vec<RawZoneConfig>>,
    ttl_seconds: Option<u32>,
    file: Option<PathBuf>,
    options_file: Option<PathBuf>,
    static_file: Option<PathBuf>,
    original_file: Option<PathBuf>,
    server: Option<String>,
    control_socket: Option<PathBuf>,
    host_tags: Option<bool>,
    lease_seconds: Option<u32>,
}

#[derive(Debug, thiserror::Error)]
enum ConfigError {
    #[error(transparent)]
    Syntax(#[from] toml::de::Error),
    #[error("{0}: {1}")]
    Output(String, InvalidOutput),
    #[error("there is no [[dns]], [[kea]] or [[dnsmasq]] table")]
    NoOutput,
    #[error("{0} is written twice, or is also a static_file or an original_file")]
    WrittenTwice(PathBuf),
    #[error("metrics_file must end in .prom, or the node exporter does not read it")]
    MetricsExtension,
}

#[derive(Debug, thiserror::Error)]
enum InvalidOutput {
    #[error("{0} is missing")]
    Missing(&'static str),
    #[error("[[{kind}]] has no key {key}")]
    ForeignKey { kind: String, key: &'static str },
    #[error("{0} must be at most {1}")]
    TooLarge(&'static str, u32),
    #[error("lease_seconds must be at least {LEASE_SECONDS_MIN}")]
    ShortLease,
    #[error("{key}: {reason}")]
    Value { key: &'static str, reason: String },
    #[error("{0}: {1}")]
    Hook(&'static str, InvalidHook),
    #[error("server: {0:?} is not an IP address with an optional port")]
    Server(String),
    #[error("zone {name:?}: {reason}")]
    ZoneName { name: String, reason: String },
    #[error("zone {0} is listed twice")]
    ZoneTwice(String),
    #[error("zones is missing or empty")]
    NoZones,
}

/// Reads and checks the configuration file. `path` must be absolute.
pub(crate) fn load_publish_config(path: &Path) -> Result<PublishConfig, CliError> {
    let text = std::fs::read_to_string(path).map_err(|source| CliError::Local {
        what: format!("cannot read {}", path.display()),
        source,
    })?;
    parse_publish_config(&text, path.parent().unwrap_or(path))
        .map_err(|reason| CliError::File(format!("{}: {reason}", path.display())))
}

fn parse_publish_config(text: &str, directory: &Path) -> Result<PublishConfig, ConfigError> {
    let ConfigFile {
        metrics_file,
        dns,
        kea,
        dnsmasq,
    } = toml::from_str(text)?;
    let metrics_file = metrics_file.map(|path| directory.join(path));
    if metrics_file
        .as_ref()
        .is_some_and(|it| it.extension().is_none_or(|it| it != "prom"))
    {
        return Err(ConfigError::MetricsExtension);
    }
    let mut outputs = Vec::new();
    for (kind, tables) in [("dns", dns), ("kea", kea), ("dnsmasq", dnsmasq)] {
        for (index, table) in tables.into_iter().enumerate() {
            let title = format!("{kind} output {}", index + 1);
            let output = table.into_output(kind, &title, directory);
            outputs.push(output.map_err(|reason| ConfigError::Output(title, reason))?);
        }
    }
    if outputs.is_empty() {
        return Err(ConfigError::NoOutput);
    }
    let formats = || outputs.iter().map(|output| &output.format);
    let mut paths: BTreeSet<&Path> = formats().flat_map(ServerFormat::static_files).collect();
    paths.extend(formats().flat_map(ServerFormat::original_files).flatten());
    if let Some(path) = formats()
        .flat_map(ServerFormat::generated_files)
        .chain(metrics_file.as_deref())
        .find(|path| !paths.insert(path))
    {
        return Err(ConfigError::WrittenTwice(path.to_owned()));
    }
    Ok(PublishConfig {
        outputs,
        metrics_file,
    })
}

impl RawOutputConfig {
    fn into_output(
        mut self,
        kind: &str,
        title: &str,
        directory: &Path,
    ) -> Result<OutputConfig, InvalidOutput> {
        let server = match kind {
            "dns" => self
                .server
                .take()
                .as_deref()
                .map(parse_dns_server)
                .transpose()?,
            "kea" => self
                .control_socket
                .take()
                .map(|it| ServerEndpoint::Kea(directory.join(it))),
            _ => None,
        };
        let format = self.take_format(kind, directory)?;
        let removed_percent_max = self
            .max_removed_percent
            .unwrap_or(REMOVED_PERCENT_MAX_DEFAULT);
        if removed_percent_max > 100 {
            return Err(InvalidOutput::TooLarge("max_removed_percent", 100));
        }
        let of = |key: &'static str| move |reason| InvalidOutput::Value { key, reason };
        let has_zones = matches!(format, ServerFormat::Dns(_));
        Ok(OutputConfig {
            title: title.to_owned(),
            tenant: args::name(&self.tenant).map_err(of("tenant"))?,
            space: args::name(self.space.as_deref().unwrap_or("default")).map_err(of("space"))?,
            pools: args::pool_selector(&self.pools.unwrap_or_default()).map_err(of("pools"))?,
            check: HookCommand::parse(self.check, directory, has_zones)
                .map_err(|it| InvalidOutput::Hook("check", it))?,
            reload: HookCommand::parse(self.reload, directory, has_zones)
                .map_err(|it| InvalidOutput::Hook("reload", it))?,
            removed_percent_max,
            format,
            server,
        })
    }

    fn take_format(&mut self, kind: &str, directory: &Path) -> Result<ServerFormat, InvalidOutput> {
        let optional = |path: &mut Option<PathBuf>| path.take().map(|path| directory.join(path));
        let required = |path, key| optional(path).ok_or(InvalidOutput::Missing(key));
        let mut take_lease = || match self.lease_seconds.take() {
            Some(..LEASE_SECONDS_MIN) => Err(InvalidOutput::ShortLease),
            seconds => Ok(seconds),
        };
        let format = match kind {
            "kea" => ServerFormat::Kea(KeaConfig {
                static_file: optional(&mut self.static_file),
                file: required(&mut self.file, "file")?,
                original_file: optional(&mut self.original_file),
                lease_seconds: take_lease()?,
            }),
            "dnsmasq" => ServerFormat::Dnsmasq(DnsmasqConfig {
                file: required(&mut self.file, "file")?,
                options_file: required(&mut self.options_file, "options_file")?,
                lease_seconds: take_lease()?.unwrap_or(LEASE_SECONDS_DEFAULT),
                has_host_tags: self.host_tags.take().unwrap_or(false),
            }),
            _ => ServerFormat::Dns(parse_zones(
                self.zones.take().unwrap_or_default(),
                self.ttl_seconds.take().unwrap_or(TTL_SECONDS_DEFAULT),
                directory,
            )?),
        };
        let left_over = [
            ("zones", self.zones.is_some()),
            ("ttl_seconds", self.ttl_seconds.is_some()),
            ("file", self.file.is_some()),
            ("options_file", self.options_file.is_some()),
            ("lease_seconds", self.lease_seconds.is_some()),
            ("static_file", self.static_file.is_some()),
            ("original_file", self.original_file.is_some()),
            ("server", self.server.is_some()),
            ("control_socket", self.control_socket.is_some()),
            ("host_tags", self.host_tags.is_some()),
        ];
        match left_over.iter().find(|(_, is_set)| *is_set) {
            Some((key, _)) => Err(InvalidOutput::ForeignKey {
                kind: kind.to_owned(),
                key,
            }),
            None => Ok(format),
        }
    }
}

fn parse_dns_server(text: &str) -> Result<ServerEndpoint, InvalidOutput> {
    let address = text
        .parse()
        .or_else(|_| text.parse().map(|it| SocketAddr::new(it, DNS_PORT)));
    address
        .map(ServerEndpoint::Dns)
        .map_err(|_| InvalidOutput::Server(text.to_owned()))
}

fn parse_zones(
    tables: Vec<RawZoneConfig>,
    ttl_seconds: u32,
    directory: &Path,
) -> Result<Vec<ZoneConfig>, InvalidOutput> {
    let mut zones: Vec<ZoneConfig> = Vec::new();
    for table in tables {
        let zone = ZoneConfig {
            name: parse_zone_name(&table.name).map_err(|reason| InvalidOutput::ZoneName {
                name: table.name,
                reason,
            })?,
            static_file: directory.join(table.static_file),
            file: directory.join(table.file),
            original_file: table.original_file.map(|path| directory.join(path)),
            ttl_seconds: table.ttl_seconds.unwrap_or(ttl_seconds),
        };
        if zone.ttl_seconds > TTL_SECONDS_MAX {
            return Err(InvalidOutput::TooLarge("ttl_seconds", TTL_SECONDS_MAX));
        }
        if zones.iter().any(|it| it.name == zone.name) {
            return Err(InvalidOutput::ZoneTwice(zone.name));
        }
        zones.push(zone);
    }
    if zones.is_empty() {
        return Err(InvalidOutput::NoZones);
    }
    Ok(zones)
}

impl OutputConfig {
    /// The path of Kea's control socket, if the output has one.
    pub(crate) fn kea_socket(&self) -> Option<&Path> {
        match &self.server {
            Some(ServerEndpoint::Kea(socket)) => Some(socket),
            _ => None,
        }
    }

    /// How messages describe the output after a successful run: "up to date" if its server was asked to confirm that,
    /// otherwise "written".
    pub(crate) fn success_word(&self) -> &'static str {
        if self.server.is_some() {
            "up to date"
        } else {
            "written"
        }
    }
}

impl ServerFormat {
    /// The files that the output writes.
    pub(crate) fn generated_files(&self) -> Vec<&Path> {
        match self {
            Self::Dns(zones) => zones.iter().map(|zone| zone.file.as_path()).collect(),
            Self::Kea(config) => vec![&config.file],
            Self::Dnsmasq(config) => vec![&config.file, &config.options_file],
        }
    }

    /// The operator's static files, which the output reads.
    pub(crate) fn static_files(&self) -> Vec<&Path> {
        match self {
            Self::Dns(zones) => zones.iter().map(|zone| &*zone.static_file).collect(),
            Self::Kea(config) => config.static_file.as_deref().into_iter().collect(),
            Self::Dnsmasq(_) => Vec::new(),
        }
    }

    /// The `original_file` of each file in `generated_files`, in the same order. `None` for a file without an original.
    pub(crate) fn original_files(&self) -> Vec<Option<&Path>> {
        match self {
            Self::Dns(zones) => zones
                .iter()
                .map(|zone| zone.original_file.as_deref())
                .collect(),
            Self::Kea(config) => vec![config.original_file.as_deref()],
            Self::Dnsmasq(_) => vec![None, None],
        }
    }
}

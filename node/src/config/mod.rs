//! Node configuration: merges flags, environment variables and a TOML file into validated [`Settings`].
//!
//! 1. Every flag of `ipamd serve` is also a key of the TOML file (the flag without its leading dashes) and an environment variable
//!    (`IPAMD_` and the flag in capitals). A flag overrides the environment, which overrides the file.
//! 2. An unknown key is an error that names it; it is never ignored.
//! 3. A node refuses to listen on a non-loopback address unless `insecure` is set or the port is protected: HTTP by TLS and tokens,
//!    the peer port by mutual TLS.
//! 4. The resulting settings are complete: no other module reads the environment or applies a default.

mod error;
mod flags;
mod listen;
mod members;
mod node_identity;
mod service;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use bytesize::ByteSize;
use ipam_types::name::{NAME_ALLOWED, Name};

pub use error::ConfigError;
pub(crate) use flags::IssuerParser;
pub use flags::{Profile, ServeFlags};
pub(crate) use listen::ListenFlags;
pub use members::{InvalidMembers, Members};
pub use service::{HeadlessService, InvalidService};

use self::error::{env_var_for_flag, out_of_bounds_error, require_flag};
use self::node_identity::{NodeIdentity, host_name};
use crate::http::{Issuer, Limits};
use crate::kube::{Aggregated, FrontProxy};
use crate::logging::LogFormat;
use crate::memory;
use crate::tls::Files;

/// The default log filter, which silences noisy dependencies. openraft logs an unreachable member about forty times a
/// second. sled does not sync its settings file, so after a power loss it reports the file as corrupt and rewrites it.
const LOG_FILTER_DEFAULT: &str = "info,openraft=off,sled::config=error";

/// The default for how long a stopping node waits until the cluster can do without it. It is long enough for a liveness
/// probe or a watchdog to restart a member that hangs.
const STOP_WAIT_DEFAULT_MS: u64 = 60_000;
const STOP_WAIT_MS_MAX: u64 = 3_600_000;

/// Upper bound for the flags that limit concurrent requests or connections. Each such limit sizes a semaphore, which
/// panics on far larger values.
const CONCURRENCY_LIMIT_MAX: usize = 1_000_000;

/// A node's settings, complete and checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Id of this node in the cluster; never 0.
    pub node_id: u64,
    /// The data directory.
    pub data_dir: PathBuf,
    /// The address on which the node serves HTTP.
    pub listen: SocketAddr,
    /// The address of the peer listener.
    pub peer_listen: SocketAddr,
    /// The members that form the cluster.
    pub cluster: Members,
    /// URL at which clients reach this node's HTTP.
    pub advertise: String,
    /// Certificate files of the HTTP port, if it serves HTTPS.
    pub tls: Option<Files>,
    /// Certificate files for mutual TLS between nodes, if it is enabled.
    pub peer_tls: Option<Files>,
    /// File with the first administrator's token.
    pub bootstrap_token_file: Option<PathBuf>,
    /// The issuers whose JWTs are accepted.
    pub jwt_issuers: Vec<Issuer>,
    /// The settings of the port that serves a kube-apiserver as an aggregated API; `None` if that port is off.
    pub aggregated: Option<Aggregated>,
    /// How long this node may go without contact with the leader before it refuses local reads; `None` if there is no
    /// limit.
    pub read_staleness_ms_max: Option<u64>,
    /// Whether TLS ports also accept plaintext.
    pub allow_plain: bool,
    /// The Raft timing profile.
    pub profile: Profile,
    /// The log format.
    pub log_format: LogFormat,
    /// Which log lines are kept, in the syntax of `tracing`'s filter.
    pub log_filter: String,
    /// How long a stopping node waits for the shutdown lock, which lets members stop only one at a time.
    pub stop_wait: Duration,
    /// The HTTP server's limits, such as timeouts and the maximum number of connections.
    pub limits: Limits,
    /// The value of `--memory-limit`; `None` if the flag is not set.
    pub memory_limit_bytes: Option<u64>,
    /// The ID of a parent process: this process exits when that process does. `ipamd dev` sets it for the nodes that it
    /// starts.
    pub exit_with_parent: Option<u32>,
    /// Overrides the interval of the state checks.
    pub state_check_interval: Option<Duration>,
}

impl Settings {
    /// Merges flags and environment variables with the configuration file and the defaults, and validates the result.
    ///
    /// # Errors
    /// [`ConfigError`]: an unusable file, a missing or invalid value, or an unprotected listener that other hosts can reach.
    pub fn resolve(flags: ServeFlags) -> Result<Self, ConfigError> {
        let flags = match &flags.config {
            None => flags,
            Some(path) => {
                let file = ServeFlags::from_file(path)?;
                flags.with_fallback(file)
            }
        };
        Self::from_merged_flags(flags, &host_name())
    }

    fn from_merged_flags(flags: ServeFlags, host_name: &str) -> Result<Self, ConfigError> {
        let NodeIdentity {
            node_id,
            cluster,
            host,
        } = NodeIdentity::from_flags(&flags, host_name)?;
        let listen = require_flag(flags.listen, "listen")?;
        let peer_listen = require_flag(flags.peer_listen, "peer-listen")?;
        let test_clock = flags.test_clock.unwrap_or(false);
        let (tls, peer_tls) = tls_files_from_flags(&flags)?;
        let aggregated = aggregated_api_settings(&flags, tls.as_ref())?;
        let allow_plain = flags.allow_plain.unwrap_or(false);
        if allow_plain && tls.is_none() && peer_tls.is_none() {
            return Err(ConfigError::Contradiction(
                "allow-plain is set without certificates; it only makes TLS ports accept plaintext too",
            ));
        }
        if !flags.insecure.unwrap_or(false) {
            if test_clock {
                return Err(ConfigError::TestClock);
            }
            let clients_are_known =
                tls.is_some() && !allow_plain && flags.bootstrap_token_file.is_some();
            let peers_are_known = peer_tls.is_some() && !allow_plain;
            for (flag, address, is_safe) in [
                ("listen", listen, clients_are_known),
                ("peer-listen", peer_listen, peers_are_known),
            ] {
                if !is_safe && !address.ip().is_loopback() {
                    return Err(ConfigError::Insecure { flag, address });
                }
            }
        }
        let advertise = match flags.advertise {
            Some(url) if url.starts_with("http://") || url.starts_with("https://") => {
                url.trim_end_matches('/').to_owned()
            }
            Some(url) => {
                return Err(out_of_bounds_error(
                    "advertise",
                    &url,
                    "a URL that starts with http:// or https://",
                ));
            }
            None => default_advertise_url(tls.is_some(), listen, host.as_deref()),
        };
        let rate = |name, flags| match flags {
            Some(0) => Err(out_of_bounds_error(name, &0, "1 or more")),
            rate => Ok(rate),
        };
        let tenant_rate_max = rate("tenant-rate-max", flags.tenant_rate_max)?;
        let token_rate_max = rate("token-rate-max", flags.token_rate_max)?;
        let memory_limit_bytes = validate_memory_limit(flags.memory_limit)?;
        let bounds = apply_limit_flags(
            Limits::within_memory(memory::Limit::find(memory_limit_bytes).bytes),
            flags.request_timeout_ms,
            flags.requests_in_flight_max,
            flags.connections_max,
            flags.watches_max,
        )?;
        Ok(Self {
            node_id,
            data_dir: require_flag(
                flags.data_dir.filter(|path| !path.as_os_str().is_empty()),
                "data-dir",
            )?,
            listen,
            peer_listen,
            cluster,
            advertise,
            tls,
            peer_tls,
            bootstrap_token_file: flags.bootstrap_token_file,
            jwt_issuers: flags.jwt_issuer.unwrap_or_default(),
            aggregated,
            read_staleness_ms_max: flags.read_staleness_ms_max,
            allow_plain,
            profile: flags.profile.unwrap_or_default(),
            log_format: flags.log_format.unwrap_or_default(),
            log_filter: flags
                .log_filter
                .unwrap_or_else(|| LOG_FILTER_DEFAULT.to_owned()),
            stop_wait: validate_stop_wait(flags.stop_wait_ms)?,
            limits: Limits {
                tenant_rate_max,
                token_rate_max,
                test_clock,
                ..bounds
            },
            memory_limit_bytes,
            exit_with_parent: flags.exit_with_parent,
            state_check_interval: flags.state_check_ms.map(Duration::from_millis),
        })
    }
}

/// Returns the TLS files of the HTTP port and of the peer port, in that order. `None` means that the port has no TLS.
fn tls_files_from_flags(flags: &ServeFlags) -> Result<(Option<Files>, Option<Files>), ConfigError> {
    let missing = |flag| ConfigError::Missing {
        flag,
        variable: env_var_for_flag(flag),
    };
    let (tls_cert, tls_key) = (flags.tls_cert.as_deref(), flags.tls_key.as_deref());
    let client_ca = flags.client_ca.as_deref();
    let tls = Files::named(tls_cert, tls_key, client_ca, ["tls-cert", "tls-key"]);
    let (peer_cert, peer_key) = (flags.peer_cert.as_deref(), flags.peer_key.as_deref());
    let peer_ca = flags.peer_ca.as_deref();
    let peers = Files::named(peer_cert, peer_key, peer_ca, ["peer-cert", "peer-key"]);
    let peers = peers.map_err(missing)?.map(Files::or_sibling_ca);
    if peers
        .as_ref()
        .is_some_and(|peers| peers.authority.is_none())
    {
        return Err(missing("peer-ca"));
    }
    Ok((tls.map_err(missing)?, peers))
}

fn aggregated_api_settings(
    flags: &ServeFlags,
    tls: Option<&Files>,
) -> Result<Option<Aggregated>, ConfigError> {
    let texts = [&flags.aggregated_names, &flags.aggregated_tenant];
    if flags.aggregated_listen.is_none()
        && flags.aggregated_ca.is_none()
        && texts.iter().all(|text| text.is_none())
    {
        return Ok(None);
    }
    let listen = require_flag(flags.aggregated_listen, "aggregated-listen")?;
    let files = Files {
        authority: Some(require_flag(flags.aggregated_ca.clone(), "aggregated-ca")?),
        ..require_flag(tls, "tls-cert")?.clone()
    };
    let stated = require_flag(flags.aggregated_names.as_deref(), "aggregated-names")?;
    let names: Vec<String> = stated
        .split(',')
        .map(|name| name.trim().to_owned())
        .collect();
    if names.iter().any(String::is_empty) {
        return Err(out_of_bounds_error(
            "aggregated-names",
            &format!("{stated:?}"),
            "common names separated by commas, or *",
        ));
    }
    let tenant = flags.aggregated_tenant.as_deref().unwrap_or("default");
    let tenant = Name::new(tenant)
        .map_err(|_| out_of_bounds_error("aggregated-tenant", &tenant, NAME_ALLOWED))?;
    Ok(Some(Aggregated {
        listen,
        files,
        proxy: FrontProxy { names, tenant },
    }))
}

fn validate_memory_limit(size: Option<ByteSize>) -> Result<Option<u64>, ConfigError> {
    match size {
        Some(size) if size.0 < memory::LIMIT_BYTES_MIN => {
            Err(out_of_bounds_error("memory-limit", &size, "128MiB or more"))
        }
        size => Ok(size.map(|size| size.0)),
    }
}

fn validate_stop_wait(ms: Option<u64>) -> Result<Duration, ConfigError> {
    let ms = ms.unwrap_or(STOP_WAIT_DEFAULT_MS);
    if ms > STOP_WAIT_MS_MAX {
        return Err(out_of_bounds_error("stop-wait-ms", &ms, "0 to 3600000"));
    }
    Ok(Duration::from_millis(ms))
}

fn apply_limit_flags(
    mut limits: Limits,
    request_timeout_ms: Option<u64>,
    requests_in_flight_max: Option<usize>,
    connections_max: Option<usize>,
    watches_max: Option<usize>,
) -> Result<Limits, ConfigError> {
    if let Some(ms) = request_timeout_ms {
        if !(10..=600_000).contains(&ms) {
            return Err(out_of_bounds_error(
                "request-timeout-ms",
                &ms,
                "10 to 600000",
            ));
        }
        limits.request_deadline = Duration::from_millis(ms);
    }
    if let Some(count) = requests_in_flight_max {
        if !(1..=CONCURRENCY_LIMIT_MAX).contains(&count) {
            return Err(out_of_bounds_error(
                "requests-in-flight-max",
                &count,
                "1 to 1000000",
            ));
        }
        limits.requests_in_flight_max = count;
    }
    if let Some(count) = connections_max {
        if !(1..=CONCURRENCY_LIMIT_MAX).contains(&count) {
            return Err(out_of_bounds_error(
                "connections-max",
                &count,
                "1 to 1000000",
            ));
        }
        limits.connections_max = count;
    }
    if let Some(count) = watches_max {
        if !(1..=CONCURRENCY_LIMIT_MAX).contains(&count) {
            return Err(out_of_bounds_error("watches-max", &count, "1 to 1000000"));
        }
        limits.watches_max = count;
    }
    Ok(limits)
}

/// The default for `--advertise`: the listener's address or, for `0.0.0.0` and `[::]`, the host that the other members use for this
/// node.
fn default_advertise_url(is_secure: bool, listen: SocketAddr, host: Option<&str>) -> String {
    let scheme = if is_secure { "https" } else { "http" };
    if listen.ip().is_unspecified()
        && let Some(host) = host
    {
        return format!("{scheme}://{host}:{}", listen.port());
    }
    format!("{scheme}://{listen}")
}

#[cfg(test)]
mod tests;

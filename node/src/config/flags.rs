//! The flags of `ipamd serve`. The same struct defines its environment variables and configuration file keys.

use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use api::proxy::hide_credentials;
use bytesize::ByteSize;
use clap::builder::{BoolishValueParser, StringValueParser, TypedValueParser};
use clap::error::ErrorKind;

use super::{ConfigError, HeadlessService, Members};
use crate::http::{InvalidIssuer, Issuer};
use crate::logging::LogFormat;
use crate::text_file;

/// The settings that the operator gave; `None` for those left unset.
///
/// Flags, environment variables and the file share this struct, so all three support the same settings.
#[derive(Debug, Clone, Default, PartialEq, clap::Args, serde::Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ServeFlags {
    /// TOML configuration file. Its keys are the names of the other flags without the leading dashes, such as `data-dir`
    #[arg(long, env = "IPAMD_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
    /// ID of this node, a number from 1 that is unique in the cluster [default with --cluster-dns: the pod's ordinal in the host
    /// name, plus 1]
    #[arg(long, env = "IPAMD_NODE_ID", value_name = "N")]
    pub node_id: Option<u64>,
    /// Directory in which this node stores its Raft log and state; created if it does not exist
    #[arg(long, env = "IPAMD_DATA_DIR", value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Address and port of the HTTP API
    #[arg(long, env = "IPAMD_LISTEN", value_name = "ADDR")]
    pub listen: Option<SocketAddr>,
    /// Address and port for connections from the other nodes
    #[arg(long, env = "IPAMD_PEER_LISTEN", value_name = "ADDR")]
    pub peer_listen: Option<SocketAddr>,
    /// ID and peer address of each initial member of the cluster, in the form 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT
    #[arg(long, env = "IPAMD_CLUSTER", value_name = "MEMBERS")]
    pub cluster: Option<Members>,
    /// In a Kubernetes `StatefulSet`, use this instead of --cluster: the DNS name of the headless Service, and the port of
    /// --peer-listen
    #[arg(long, env = "IPAMD_CLUSTER_DNS", value_name = "NAME:PORT")]
    pub cluster_dns: Option<HeadlessService>,
    /// With --cluster-dns: the number of pods that form the initial cluster. Any further pods wait until you add them with `ipamctl
    /// cluster add`
    #[arg(long, env = "IPAMD_REPLICAS", value_name = "N")]
    pub replicas: Option<u64>,
    /// With --cluster-dns: the ordinal of the `StatefulSet`'s first pod, if you have set `spec.ordinals.start` [default: 0]
    #[arg(long, env = "IPAMD_ORDINALS_START", value_name = "N")]
    pub ordinals_start: Option<u64>,
    /// URL at which clients reach this node [default: the address of --listen; if that is 0.0.0.0 or `[::]`, the host of this
    /// node's peer address]
    #[arg(long, env = "IPAMD_ADVERTISE", value_name = "URL")]
    pub advertise: Option<String>,
    /// Certificate chain with which to serve the API over HTTPS, or a directory that contains tls.crt and tls.key
    #[arg(long, env = "IPAMD_TLS_CERT", value_name = "FILE")]
    pub tls_cert: Option<PathBuf>,
    /// Private key for --tls-cert [default: tls.key in the directory of --tls-cert]
    #[arg(long, env = "IPAMD_TLS_KEY", value_name = "FILE")]
    pub tls_key: Option<PathBuf>,
    /// CA certificates for verifying client certificates; a certificate from any other CA is refused
    #[arg(long, env = "IPAMD_CLIENT_CA", value_name = "FILE")]
    pub client_ca: Option<PathBuf>,
    /// Certificate for mutual TLS between nodes, or a directory that contains tls.crt, tls.key and ca.crt. The certificate must
    /// include the host name or IP address at which the other nodes reach this node
    #[arg(long, env = "IPAMD_PEER_CERT", value_name = "FILE")]
    pub peer_cert: Option<PathBuf>,
    /// Private key for --peer-cert [default: tls.key in the directory of --peer-cert]
    #[arg(long, env = "IPAMD_PEER_KEY", value_name = "FILE")]
    pub peer_key: Option<PathBuf>,
    /// CA certificates for verifying the certificates of the other nodes [default: ca.crt in the directory of --peer-cert]
    #[arg(long, env = "IPAMD_PEER_CA", value_name = "FILE")]
    pub peer_ca: Option<PathBuf>,
    /// File that contains the first admin token. Permanently enables access control for the whole cluster
    #[arg(long, env = "IPAMD_BOOTSTRAP_TOKEN_FILE", value_name = "FILE")]
    pub bootstrap_token_file: Option<PathBuf>,
    /// Accept JWTs from this issuer, given as ISSUER,audience=AUDIENCE, or as ISSUER,client=ID for single sign-on in the console.
    /// Further comma-separated options are keys=FILE or keys=URL, ca=FILE, token=FILE, proxy=URL, groups=CLAIM and subject=CLAIM,
    /// and for single sign-on secret=FILE, auth=METHOD and scope=SCOPE. For several issuers, repeat the flag, or separate them with
    /// `;` in the environment variable
    #[arg(
        long,
        env = "IPAMD_JWT_ISSUER",
        value_name = "ISSUER",
        value_delimiter = ';',
        value_parser = IssuerParser(str::parse::<Issuer>),
        hide_env_values = true
    )]
    pub jwt_issuer: Option<Vec<Issuer>>,
    /// Address and port on which to serve ipamd's Kubernetes API, to which a kube-apiserver forwards requests (API aggregation).
    /// Uses the certificate of --tls-cert
    #[arg(long, env = "IPAMD_AGGREGATED_LISTEN", value_name = "ADDR")]
    pub aggregated_listen: Option<SocketAddr>,
    /// With --aggregated-listen: CA certificates for verifying the kube-apiserver's front proxy client certificate. Use the
    /// kube-apiserver's --requestheader-client-ca-file
    #[arg(long, env = "IPAMD_AGGREGATED_CA", value_name = "FILE")]
    pub aggregated_ca: Option<PathBuf>,
    /// With --aggregated-listen: the common names that the kube-apiserver's front proxy client certificate may have, separated by
    /// commas, or `*` for any
    #[arg(long, env = "IPAMD_AGGREGATED_NAMES", value_name = "NAMES")]
    pub aggregated_names: Option<String>,
    /// With --aggregated-listen: the tenant for requests from the kube-apiserver, unless a request names a project of the Milo
    /// control plane [default: default]
    #[arg(long, env = "IPAMD_AGGREGATED_TENANT", value_name = "NAME")]
    pub aggregated_tenant: Option<String>,
    /// Accept plaintext connections on TLS ports, and connect in plaintext to nodes that have no certificate yet. Use this flag
    /// while you migrate a cluster to TLS
    #[arg(long, env = "IPAMD_ALLOW_PLAIN", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub allow_plain: Option<bool>,
    /// Allow listening on non-loopback addresses without TLS and access control
    #[arg(long, env = "IPAMD_INSECURE", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub insecure: Option<bool>,
    /// For tests only: let requests advance the clock that expires claim leases and grace periods. Requires --insecure, and once
    /// the clock has been advanced, the cluster status shows that permanently
    #[arg(long, env = "IPAMD_TEST_CLOCK", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub test_clock: Option<bool>,
    /// Raft timing profile, chosen by disk speed
    #[arg(long, env = "IPAMD_PROFILE", value_name = "PROFILE")]
    pub profile: Option<Profile>,
    /// Format of the log on stderr
    #[arg(long, env = "IPAMD_LOG_FORMAT", value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
    /// Which messages to log: a level such as `info`, optionally with levels for single modules, as in `warn,node=debug` [default:
    /// `info,openraft=off,sled::config=error`]
    #[arg(long, env = "IPAMD_LOG_FILTER", value_name = "FILTER")]
    pub log_filter: Option<String>,
    /// Maximum time to delay a shutdown while another member is down or catching up, so that the cluster keeps its quorum [default:
    /// 60000]
    #[arg(long, env = "IPAMD_STOP_WAIT_MS", value_name = "MS")]
    pub stop_wait_ms: Option<u64>,
    /// Maximum time that a request waits for the cluster before it fails with 503 or 504 [default: 5000]
    #[arg(long, env = "IPAMD_REQUEST_TIMEOUT_MS", value_name = "MS")]
    pub request_timeout_ms: Option<u64>,
    /// Refuse local reads with 503 once this node has had no contact with the leader for this long. This limits how long a node
    /// that is cut off keeps accepting a revoked token [default: no limit]
    #[arg(long, env = "IPAMD_READ_STALENESS_MS_MAX", value_name = "MS")]
    pub read_staleness_ms_max: Option<u64>,
    /// Maximum number of requests that this node handles at once; further requests get 429 [default: 1024]
    #[arg(long, env = "IPAMD_REQUESTS_IN_FLIGHT_MAX", value_name = "COUNT")]
    pub requests_in_flight_max: Option<usize>,
    /// Maximum requests per second that this node accepts for each tenant; further requests get 429 [default: no limit]
    #[arg(long, env = "IPAMD_TENANT_RATE_MAX", value_name = "COUNT")]
    pub tenant_rate_max: Option<u32>,
    /// Maximum requests per second that this node accepts from each token, counted separately in each tenant; further requests get
    /// 429 [default: no limit]
    #[arg(long, env = "IPAMD_TOKEN_RATE_MAX", value_name = "COUNT")]
    pub token_rate_max: Option<u32>,
    /// Maximum number of open HTTP connections; further connections wait to be accepted [default: 16384, or fewer if the memory
    /// limit is below 1 GiB]
    #[arg(long, env = "IPAMD_CONNECTIONS_MAX", value_name = "COUNT")]
    pub connections_max: Option<usize>,
    /// Maximum number of open watches; further watch requests get 429 [default: 10000, or fewer if the memory limit is below 1 GiB]
    #[arg(long, env = "IPAMD_WATCHES_MAX", value_name = "COUNT")]
    pub watches_max: Option<usize>,
    /// Memory limit of this process, such as 1GiB; the minimum is 128MiB. The cluster refuses new objects before its state takes
    /// half of this limit [default and maximum: the smallest of the cgroup limit, the resource limits and physical memory]
    #[arg(long, env = "IPAMD_MEMORY_LIMIT", value_name = "SIZE")]
    pub memory_limit: Option<ByteSize>,
    /// Stop when the parent process with this id exits
    #[arg(long, hide = true, value_name = "PID")]
    #[serde(skip)]
    pub exit_with_parent: Option<u32>,
    /// Interval of the state checks, for tests
    #[arg(long, hide = true, value_name = "MS")]
    #[serde(skip)]
    pub state_check_ms: Option<u64>,
}

/// Parses `--jwt-issuer`. Unlike clap's own parsers, it does not repeat an invalid value, which may have a proxy's password.
#[derive(Debug, Clone)]
pub(crate) struct IssuerParser<T>(pub(crate) fn(&str) -> Result<T, InvalidIssuer>);

impl<T: Clone + Send + Sync + 'static> TypedValueParser for IssuerParser<T> {
    type Value = T;

    fn parse_ref(
        &self,
        command: &clap::Command,
        flag: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<T, clap::Error> {
        let text = StringValueParser::new().parse_ref(command, flag, value)?;
        (self.0)(&text).map_err(|error| {
            let message = format!("invalid value for '--jwt-issuer': {error}\n");
            clap::Error::raw(ErrorKind::ValueValidation, hide_credentials(&message))
        })
    }
}

impl ServeFlags {
    /// Reads the settings from a configuration file.
    pub(super) fn from_file(path: &Path) -> Result<Self, ConfigError> {
        let text = text_file::read_text(path);
        let text = text.map_err(|source| ConfigError::FileUnreadable {
            path: path.to_owned(),
            source,
        })?;
        Self::from_toml(&text).map_err(|reason| ConfigError::FileInvalid {
            path: path.to_owned(),
            reason,
        })
    }

    /// Reads a configuration file's text; the error names the key and the line.
    pub(super) fn from_toml(text: &str) -> Result<Self, String> {
        toml::from_str(text)
            .map_err(|error| api::confusables::explain(&error.to_string(), text, error.span()))
    }

    /// Fills the unset fields from `other`.
    #[must_use]
    pub(super) fn with_fallback(self, other: Self) -> Self {
        // No `..`, so that forgetting to merge a new flag is a compile error.
        let Self {
            config,
            node_id,
            data_dir,
            listen,
            peer_listen,
            cluster,
            cluster_dns,
            replicas,
            ordinals_start,
            advertise,
            tls_cert,
            tls_key,
            client_ca,
            peer_cert,
            peer_key,
            peer_ca,
            bootstrap_token_file,
            jwt_issuer,
            aggregated_listen,
            aggregated_ca,
            aggregated_names,
            aggregated_tenant,
            allow_plain,
            insecure,
            test_clock,
            profile,
            log_format,
            log_filter,
            stop_wait_ms,
            request_timeout_ms,
            read_staleness_ms_max,
            requests_in_flight_max,
            tenant_rate_max,
            token_rate_max,
            connections_max,
            watches_max,
            memory_limit,
            exit_with_parent,
            state_check_ms,
        } = other;
        Self {
            config: self.config.or(config),
            node_id: self.node_id.or(node_id),
            data_dir: self.data_dir.or(data_dir),
            listen: self.listen.or(listen),
            peer_listen: self.peer_listen.or(peer_listen),
            cluster: self.cluster.or(cluster),
            cluster_dns: self.cluster_dns.or(cluster_dns),
            replicas: self.replicas.or(replicas),
            ordinals_start: self.ordinals_start.or(ordinals_start),
            advertise: self.advertise.or(advertise),
            tls_cert: self.tls_cert.or(tls_cert),
            tls_key: self.tls_key.or(tls_key),
            client_ca: self.client_ca.or(client_ca),
            peer_cert: self.peer_cert.or(peer_cert),
            peer_key: self.peer_key.or(peer_key),
            peer_ca: self.peer_ca.or(peer_ca),
            bootstrap_token_file: self.bootstrap_token_file.or(bootstrap_token_file),
            jwt_issuer: self.jwt_issuer.or(jwt_issuer),
            aggregated_listen: self.aggregated_listen.or(aggregated_listen),
            aggregated_ca: self.aggregated_ca.or(aggregated_ca),
            aggregated_names: self.aggregated_names.or(aggregated_names),
            aggregated_tenant: self.aggregated_tenant.or(aggregated_tenant),
            allow_plain: self.allow_plain.or(allow_plain),
            insecure: self.insecure.or(insecure),
            test_clock: self.test_clock.or(test_clock),
            profile: self.profile.or(profile),
            log_format: self.log_format.or(log_format),
            log_filter: self.log_filter.or(log_filter),
            stop_wait_ms: self.stop_wait_ms.or(stop_wait_ms),
            request_timeout_ms: self.request_timeout_ms.or(request_timeout_ms),
            read_staleness_ms_max: self.read_staleness_ms_max.or(read_staleness_ms_max),
            requests_in_flight_max: self.requests_in_flight_max.or(requests_in_flight_max),
            tenant_rate_max: self.tenant_rate_max.or(tenant_rate_max),
            token_rate_max: self.token_rate_max.or(token_rate_max),
            connections_max: self.connections_max.or(connections_max),
            watches_max: self.watches_max.or(watches_max),
            memory_limit: self.memory_limit.or(memory_limit),
            exit_with_parent: self.exit_with_parent.or(exit_with_parent),
            state_check_ms: self.state_check_ms.or(state_check_ms),
        }
    }
}

/// Raft timing profile, chosen by disk speed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Profile {
    /// For disks that sync within a few milliseconds.
    #[default]
    Default,
    /// For disks that may take hundreds of milliseconds: longer heartbeat interval and election timeout.
    SlowDisk,
}

//! The switches of `ipamd serve`, which are the keys of its file and its variables too.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::builder::BoolishValueParser;

use super::{ConfigError, HeadlessService, Members, Profile};
use crate::http::Issuer;
use crate::logging::LogFormat;
use crate::memory::ByteSize;
use crate::text_file;

/// What the operator said; `None` where nothing was.
///
/// One struct for all three sources, so that none can have a switch that the others lack.
#[derive(Debug, Clone, Default, PartialEq, clap::Args, serde::Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ServeFlags {
    /// TOML file with the same keys as these switches
    #[arg(long, env = "IPAMD_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
    /// Id of this node, from 1 [default with --cluster-dns: the ordinal in the host name, plus 1]
    #[arg(long, env = "IPAMD_NODE_ID", value_name = "N")]
    pub node_id: Option<u64>,
    /// Directory for all that the node keeps; made if it is not there
    #[arg(long, env = "IPAMD_DATA_DIR", value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Address and port of the HTTP API
    #[arg(long, env = "IPAMD_LISTEN", value_name = "ADDR")]
    pub listen: Option<SocketAddr>,
    /// Address and port for the other nodes
    #[arg(long, env = "IPAMD_PEER_LISTEN", value_name = "ADDR")]
    pub peer_listen: Option<SocketAddr>,
    /// The members that form the cluster: 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT (peer addresses)
    #[arg(long, env = "IPAMD_CLUSTER", value_name = "MEMBERS")]
    pub cluster: Option<Members>,
    /// In place of --cluster: the headless service of the pods that form it, and their port for each other
    #[arg(long, env = "IPAMD_CLUSTER_DNS", value_name = "NAME:PORT")]
    pub cluster_dns: Option<HeadlessService>,
    /// With --cluster-dns: how many pods, from the first ordinal, form the cluster; those beyond wait to be added
    #[arg(long, env = "IPAMD_REPLICAS", value_name = "N")]
    pub replicas: Option<u64>,
    /// With --cluster-dns: the set's `spec.ordinals.start` [default: 0]
    #[arg(long, env = "IPAMD_ORDINALS_START", value_name = "N")]
    pub ordinals_start: Option<u64>,
    /// URL at which clients reach this node [default: http:// and the address of --listen]
    #[arg(long, env = "IPAMD_ADVERTISE", value_name = "URL")]
    pub advertise: Option<String>,
    /// Certificate of the HTTP port, with its chain, which then speaks HTTPS; or a folder with tls.crt and tls.key
    #[arg(long, env = "IPAMD_TLS_CERT", value_name = "FILE")]
    pub tls_cert: Option<PathBuf>,
    /// Its key [default: tls.key in the folder of --tls-cert]
    #[arg(long, env = "IPAMD_TLS_KEY", value_name = "FILE")]
    pub tls_key: Option<PathBuf>,
    /// Authorities of clients that show a certificate; one of another authority is refused
    #[arg(long, env = "IPAMD_CLIENT_CA", value_name = "FILE")]
    pub client_ca: Option<PathBuf>,
    /// Certificate that this node shows to the others, and they to it; it names the host at which they reach it. Or a
    /// folder with tls.crt, tls.key and ca.crt
    #[arg(long, env = "IPAMD_PEER_CERT", value_name = "FILE")]
    pub peer_cert: Option<PathBuf>,
    /// Its key [default: tls.key in the folder of --peer-cert]
    #[arg(long, env = "IPAMD_PEER_KEY", value_name = "FILE")]
    pub peer_key: Option<PathBuf>,
    /// Authorities of the nodes' certificates [default: ca.crt in the folder of --peer-cert]
    #[arg(long, env = "IPAMD_PEER_CA", value_name = "FILE")]
    pub peer_ca: Option<PathBuf>,
    /// File with the first administrator's token: switches access control on for the whole cluster, for good
    #[arg(long, env = "IPAMD_BOOTSTRAP_TOKEN_FILE", value_name = "FILE")]
    pub bootstrap_token_file: Option<PathBuf>,
    /// Issuer whose tokens (JWT) count, and for whom they are: ISSUER,audience=A and, after more commas, keys=FILE or keys=URL, ca=FILE, token=FILE or groups=CLAIM.
    /// May be repeated; in the variable `;` stands between two
    #[arg(
        long,
        env = "IPAMD_JWT_ISSUER",
        value_name = "ISSUER",
        value_delimiter = ';'
    )]
    pub jwt_issuer: Option<Vec<Issuer>>,
    /// On ports that have certificates, also let in who speaks without TLS, and speak so with nodes that have none yet: while
    /// a running cluster is being closed
    #[arg(long, env = "IPAMD_ALLOW_PLAIN", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub allow_plain: Option<bool>,
    /// Listen elsewhere than on loopback although nothing protects the API
    #[arg(long, env = "IPAMD_INSECURE", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub insecure: Option<bool>,
    /// Let requests move the log's clock, for tests: grace and leases end when they say. Needs
    /// --insecure; the cluster shows it for ever
    #[arg(long, env = "IPAMD_TEST_CLOCK", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub test_clock: Option<bool>,
    /// Timers: for a disk that syncs quickly, or for a slow one
    #[arg(long, env = "IPAMD_PROFILE", value_name = "PROFILE")]
    pub profile: Option<Profile>,
    /// Form of the log on stderr
    #[arg(long, env = "IPAMD_LOG_FORMAT", value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
    /// Which log lines are kept, such as info or warn,node=debug [default: `info,openraft=off,sled::config=error`]
    #[arg(long, env = "IPAMD_LOG_FILTER", value_name = "FILTER")]
    pub log_filter: Option<String>,
    /// How long a node that was told to stop waits until the others can do without it: while another one is away, or has not
    /// caught up [default: 60000]
    #[arg(long, env = "IPAMD_STOP_WAIT_MS", value_name = "MS")]
    pub stop_wait_ms: Option<u64>,
    /// Time after which a request that waits is given up [default: 5000]
    #[arg(long, env = "IPAMD_REQUEST_TIMEOUT_MS", value_name = "MS")]
    pub request_timeout_ms: Option<u64>,
    /// Answer local reads with 503 once this node has had no contact with the leader for this long.
    /// Bounds how long a revoked token can read from a node that is cut off [default: no limit]
    #[arg(long, env = "IPAMD_READ_STALENESS_MS_MAX", value_name = "MS")]
    pub read_staleness_ms_max: Option<u64>,
    /// Requests worked on at once; more are answered 429 [default: 1024]
    #[arg(long, env = "IPAMD_REQUESTS_IN_FLIGHT_MAX", value_name = "COUNT")]
    pub requests_in_flight_max: Option<usize>,
    /// Requests a second of one tenant, at each node; more are answered 429 [default: no bound]
    #[arg(long, env = "IPAMD_TENANT_RATE_MAX", value_name = "COUNT")]
    pub tenant_rate_max: Option<u32>,
    /// Requests a second of one token in one tenant, at each node; more are answered 429 [default: no bound]
    #[arg(long, env = "IPAMD_TOKEN_RATE_MAX", value_name = "COUNT")]
    pub token_rate_max: Option<u32>,
    /// HTTP connections open at once; more wait to be accepted [default: 16384]
    #[arg(long, env = "IPAMD_CONNECTIONS_MAX", value_name = "COUNT")]
    pub connections_max: Option<usize>,
    /// Watches open at once; more are answered 429 [default: 10000]
    #[arg(long, env = "IPAMD_WATCHES_MAX", value_name = "COUNT")]
    pub watches_max: Option<usize>,
    /// Memory that this process may use, such as 1GiB; the cluster refuses growth well before it runs out [default, and at
    /// most: the smallest of the cgroup's limit, the resource limits and physical memory]
    #[arg(long, env = "IPAMD_MEMORY_LIMIT", value_name = "SIZE")]
    pub memory_limit: Option<ByteSize>,
    /// Stop when the process with this id, the parent, ends
    #[arg(long, hide = true, value_name = "PID")]
    #[serde(skip)]
    pub exit_with_parent: Option<u32>,
}

impl ServeFlags {
    /// What a configuration file says.
    pub(super) fn of_file(path: &Path) -> Result<Self, ConfigError> {
        let text = text_file::read(path);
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

    /// What these say, and `other` where these say nothing.
    #[must_use]
    pub(super) fn or(self, other: Self) -> Self {
        // Without `..`, so that a new switch which is not merged does not compile.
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
        }
    }
}

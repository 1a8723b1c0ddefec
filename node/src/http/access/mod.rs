//! Access control for the HTTP API: authenticates each request and checks its permissions.
//!
//! 1. While access control is enabled, no request reaches a handler without a credential that permits the operation. The setting is
//!    part of the replicated state, so every node enforces it regardless of its flags.
//! 2. Objects that the caller may not see are reported as not found.
//! 3. The state machine checks each write's credential again, so no node applies a write whose credential was revoked.
//! 4. No secret appears in a log, an error, a metric or `Debug` output.

mod admit;
mod authenticate;
mod authorization;
mod binding_warnings;
mod first_token;
mod front_proxy;
mod identity;
mod issuer;
mod jwt;
mod key_cache;
mod key_source;
mod keys;
mod last_admin;
mod last_used;
mod node_reads;
mod recovery_token;
mod sign_in;
mod signature;
mod token_cache;
mod watch_auth;

use std::sync::Arc;

use allocator::State;
use ipam_types::access::TokenHash;
use raft_store::env::Env;
use tokio::sync::{Notify, Semaphore};

pub(super) use self::authenticate::ConnectionCredentials;
pub(crate) use self::authorization::RequestAuthorization;
use self::first_token::{BootstrapToken, hash_token};
pub use self::first_token::{BootstrapTokenError, bootstrap_token_if_needed};
pub(crate) use self::identity::{CallerIdentity, ProxiedUser};
pub use self::issuer::{InvalidIssuer, Issuer};
use self::jwt::JwtIssuers;
pub(super) use self::last_admin::last_admin_warning;
use self::last_used::PendingCredentialUses;
pub(crate) use self::node_reads::AccessRequest;
use self::sign_in::SignInProviders;
pub(super) use self::token_cache::TokenCache;
pub(crate) use self::watch_auth::WatchAuth;
use crate::replica::Replica;
use crate::tls::Keys;

/// The prefix of a generated API token, by which secret scanners recognize it. The prefix is followed by 64 hex digits.
const TOKEN_PREFIX: &str = "ipam_";
/// How many requests with an unknown credential may wait for this node to catch up. Waiting requests do not count as
/// requests in flight.
const CATCH_UP_WAITERS_MAX: usize = 256;

/// The access control configuration of a node.
#[derive(Debug, Clone, Default)]
pub struct AccessOptions {
    /// The issuers whose JWTs are accepted in addition to API tokens.
    pub issuers: Vec<Issuer>,
    /// The hash of the bootstrap token, the first admin token. Creating that token enables access control.
    pub first_token: Option<TokenHash>,
    /// The node's data directory, in which it looks for the file `new-admin-token`.
    pub data_dir: Option<std::path::PathBuf>,
    /// The certificates of the ports that have TLS.
    pub certificates: Vec<Arc<Keys>>,
    /// When this is notified, the node immediately reloads its certificates and the issuers' keys.
    pub reload: Arc<Notify>,
    /// How stale the state may be for any local read; unbounded by default.
    pub staleness_ms_max: Option<u64>,
}

/// Authenticates and authorizes requests.
#[derive(Debug)]
pub(crate) struct AccessControl {
    env: Arc<dyn Env>,
    replica: Replica,
    issuers: JwtIssuers,
    pub(super) sign_in: SignInProviders,
    first_token: BootstrapToken,
    uses: PendingCredentialUses,
    catching_up: Semaphore,
    data_dir: Option<std::path::PathBuf>,
    certificates: Vec<Arc<Keys>>,
    reload: Arc<Notify>,
    staleness_ms_max: Option<u64>,
}

impl AccessControl {
    pub(super) fn new(env: Arc<dyn Env>, replica: Replica, options: AccessOptions) -> Self {
        Self {
            sign_in: SignInProviders::new(&options.issuers),
            issuers: JwtIssuers::new(options.issuers, options.data_dir.as_deref()),
            first_token: BootstrapToken::new(options.first_token, options.data_dir.clone()),
            data_dir: options.data_dir,
            certificates: options.certificates,
            reload: options.reload,
            staleness_ms_max: options.staleness_ms_max,
            uses: PendingCredentialUses::default(),
            catching_up: Semaphore::new(CATCH_UP_WAITERS_MAX),
            env,
            replica,
        }
    }

    /// Refreshes issuers' keys, creates the bootstrap token and records token use. Never returns.
    pub(super) async fn run_background_tasks(&self) {
        let issuers = async {
            // Wait for the first applied entry before fetching keys. They are cached in the data directory, which must
            // stay empty until the node has joined the cluster.
            let mut applied = self.replica.applied().watch();
            drop(applied.wait_for(|at| at.index.is_some()).await);
            self.issuers.refresh_loop().await;
        };
        let recovery = async {
            if let Some(data_dir) = &self.data_dir {
                recovery_token::watch_recovery_token_file(&self.replica, data_dir).await;
            }
        };
        let reloads = async {
            // Reload the certificates once, so that their metrics are reported: they were first loaded before the node
            // recorded metrics.
            self.certificates
                .iter()
                .for_each(|keys| keys.request_reload());
            loop {
                self.reload.notified().await;
                self.certificates
                    .iter()
                    .for_each(|keys| keys.request_reload());
                self.issuers.request_reload();
                self.sign_in.request_reload();
            }
        };
        tokio::join!(
            issuers,
            self.sign_in.refresh_loop(),
            recovery,
            reloads,
            self.first_token.install_and_mark_secured(&self.replica),
            self.uses.flush_loop(&self.replica)
        );
    }

    /// Warnings for `/readyz`.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let certificates = self.certificates.iter().filter_map(|keys| keys.warning());
        certificates
            .chain(self.issuers.warnings())
            .chain(self.sign_in.warnings())
    }

    /// Whether anonymous requests are accepted.
    pub(super) fn allows_anonymous(&self) -> bool {
        !self.replica.applied().has_access_control()
    }

    /// Whether the cluster was restored without its tokens, and the bootstrap token is not created yet.
    pub(super) fn awaits_token_after_restore(&self) -> bool {
        let applied = self.replica.applied();
        self.first_token.is_configured() && applied.read(State::awaits_first_token)
    }

    /// Whether requests are refused until access control is enabled.
    pub(super) fn refuses_until_secured(&self) -> bool {
        self.allows_anonymous() && self.first_token.requires_access_control()
    }

    /// Generates a token, and returns it with its hash.
    pub(super) fn generate_token(&self) -> (String, TokenHash) {
        let (one, two) = (self.env.random_u128(), self.env.random_u128());
        let token = format!("{TOKEN_PREFIX}{one:032x}{two:032x}");
        let hash = hash_token(&token);
        (token, hash)
    }

    /// The current wall time, in milliseconds since the Unix epoch.
    pub(crate) fn wall_ms(&self) -> u64 {
        self.env.wall_ms()
    }
}

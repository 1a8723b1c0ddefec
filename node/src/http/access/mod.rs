//! Access control for the HTTP API: authenticates each request and checks its permissions.
//!
//! 1. While access control is enabled, no request reaches a handler without a credential that permits the operation. The setting is
//!    part of the replicated state, so every node enforces it regardless of its flags.
//! 2. Objects that the caller may not see are reported as not found.
//! 3. The state machine checks each write's credential again, so no node applies a write whose credential was revoked.
//! 4. No secret appears in a log, an error, a metric or `Debug` output.

mod authenticate;
mod authorization;
mod first_token;
mod front_proxy;
mod issuer;
mod jwt;
mod key_cache;
mod key_source;
mod keys;
mod last_admin;
mod last_used;
mod node_reads;
mod recovery_token;
mod signature;
mod token_cache;
mod watch_auth;

use std::collections::BTreeSet;
use std::sync::Arc;

use allocator::State;
use allocator::access::{Bearer, Grant, Permission, PresentedCredential, TokenHash};
use allocator::name::Name;
use allocator::state::Held;
use api::kube::FRONT_PROXY_ISSUER;
use api::problem::{Code, Problem};
use api::routes::Needs;
use hyper::HeaderMap;
use raft_store::env::Env;
use ring::digest;
use tokio::sync::{Notify, Semaphore};

use self::authenticate::bearer_token;
pub(crate) use self::authorization::Admitted;
use self::authorization::hidden;
use self::first_token::{AWAITS_UPGRADE, FirstToken};
pub use self::first_token::{FirstTokenError, first_token_if_needed};
pub(crate) use self::front_proxy::ProxiedUser;
pub use self::issuer::{InvalidIssuer, Issuer};
use self::jwt::Issuers;
pub(super) use self::last_admin::last_admin_warning;
use self::last_used::LastUsed;
pub(crate) use self::node_reads::Question;
pub(super) use self::token_cache::TokenCache;
pub(crate) use self::watch_auth::WatchAuth;
use crate::metrics::http::anonymous;
use crate::replica::Replica;
use crate::replica::active_tenants::Party;
use crate::tls::Keys;

/// The prefix of an API token, for secret scanners. It is followed by 64 hex digits.
const TOKEN_PREFIX: &str = "ipam_";
/// How many requests wait at once for this node to catch up. They have no place among the requests in flight.
const CATCHING_UP_MAX: usize = 256;
/// How stale the state may be for a read of tokens, bindings, the audit log or a backup. A node that
/// is cut off does not learn of revocations.
const ADMIN_STALENESS_MS_MAX: u64 = 3_000;

/// The access control configuration of a node.
#[derive(Debug, Clone, Default)]
pub struct AccessOptions {
    /// The issuers whose JWTs are accepted in addition to API tokens.
    pub issuers: Vec<Issuer>,
    /// The first administrator's token, with which access control begins.
    pub first_token: Option<TokenHash>,
    /// Where to look for `new-admin-token`.
    pub data_dir: Option<std::path::PathBuf>,
    /// The certificates of the ports that have TLS.
    pub certificates: Vec<Arc<Keys>>,
    /// Notified to have certificates and issuers' keys loaded again at once.
    pub reload: Arc<Notify>,
    /// How stale the state may be for any local read; unbounded by default.
    pub staleness_ms_max: Option<u64>,
}

/// Authenticates and authorizes requests.
#[derive(Debug)]
pub(crate) struct Access {
    env: Arc<dyn Env>,
    replica: Replica,
    issuers: Issuers,
    first_token: FirstToken,
    uses: LastUsed,
    catching_up: Semaphore,
    data_dir: Option<std::path::PathBuf>,
    certificates: Vec<Arc<Keys>>,
    reload: Arc<Notify>,
    staleness_ms_max: Option<u64>,
}

/// An authenticated caller.
#[derive(Debug, Clone)]
pub(crate) struct Identity {
    /// The caller's name in the history and the audit log.
    pub(super) actor: Box<str>,
    credentials: Vec<Held>,
    /// The host that the caller's token names.
    node: Option<Name>,
    /// When the caller's token or certificate expires, in wall time.
    pub(super) ends_at_ms: Option<u64>,
}

/// The client certificate of a request's connection.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Shown<'a> {
    /// The common name of its certificate.
    pub(super) certificate_name: Option<&'a str>,
    /// When that certificate expires, in wall time.
    pub(super) certificate_ends_at_ms: Option<u64>,
    pub(super) last_token: Option<&'a TokenCache>,
    /// The user for whom a verified front proxy asks. Its own certificate and token then do not count.
    pub(super) proxied: Option<&'a ProxiedUser>,
}

impl Identity {
    /// All of the caller's roles.
    pub(crate) fn grants(&self) -> impl Iterator<Item = &Grant> {
        self.credentials
            .iter()
            .flat_map(|credential| &credential.spec.grants)
    }

    /// The tenants that the caller may see; `None` for all.
    pub(super) fn tenants(&self) -> Option<BTreeSet<&Name>> {
        self.grants().map(Grant::tenant).collect()
    }

    /// Whether the caller has a role in that tenant.
    fn sees(&self, tenant: &Name) -> bool {
        let mut tenants = self.grants().map(Grant::tenant);
        tenants.any(|own| own.is_none_or(|own| own == tenant))
    }

    /// The key of the caller's share of concurrent requests. Each host of a service account has its own.
    pub(super) fn party(&self) -> Party {
        Party::of((&self.actor, self.node.as_ref().map(Name::as_str)))
    }

    fn shown(&self, credential: &Held) -> PresentedCredential {
        PresentedCredential {
            id: credential.id,
            node: self.node.clone(),
        }
    }
}

impl Access {
    pub(super) fn new(env: Arc<dyn Env>, replica: Replica, options: AccessOptions) -> Self {
        Self {
            issuers: Issuers::new(options.issuers, options.data_dir.as_deref()),
            first_token: FirstToken::new(options.first_token, options.data_dir.clone()),
            data_dir: options.data_dir,
            certificates: options.certificates,
            reload: options.reload,
            staleness_ms_max: options.staleness_ms_max,
            uses: LastUsed::default(),
            catching_up: Semaphore::new(CATCHING_UP_MAX),
            env,
            replica,
        }
    }

    /// Refreshes issuers' keys, creates the bootstrap token and records token use, for as long as it is polled.
    pub(super) async fn upkeep(&self) {
        let issuers = async {
            // Keys are saved in the data directory, which must stay empty until the node has joined.
            let mut applied = self.replica.applied().watch();
            drop(applied.wait_for(|at| at.index.is_some()).await);
            self.issuers.keep_up().await;
        };
        let recovery = async {
            if let Some(data_dir) = &self.data_dir {
                recovery_token::watch(&self.replica, data_dir).await;
            }
        };
        let reloads = async {
            // The certificates were loaded before metrics were recorded: have them reported again.
            self.certificates.iter().for_each(|keys| keys.reload());
            loop {
                self.reload.notified().await;
                self.certificates.iter().for_each(|keys| keys.reload());
                self.issuers.refresh();
            }
        };
        tokio::join!(
            issuers,
            recovery,
            reloads,
            self.first_token.make(&self.replica),
            self.uses.note(&self.replica)
        );
    }

    /// Warnings for `/readyz`.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let upgrade = self.awaits_upgrade().then(|| AWAITS_UPGRADE.to_owned());
        let certificates = self.certificates.iter().filter_map(|keys| keys.warning());
        upgrade
            .into_iter()
            .chain(certificates)
            .chain(self.issuers.warnings())
    }

    /// A warning if this node cannot authenticate anybody for a binding.
    pub(super) fn binding_warning(&self, bearer: &Bearer) -> Option<String> {
        let node = self.replica.status().node_id;
        let issuer = match bearer {
            Bearer::Subject(identity) | Bearer::Group(identity) => &identity.issuer,
            Bearer::Certificate(_)
                if !self.certificates.iter().any(|keys| keys.verifies_clients()) =>
            {
                return Some(format!(
                    "node {node} accepts no client certificates; start every node with --client-ca"
                ));
            }
            Bearer::Certificate(_) | Bearer::Token(_) => return None,
        };
        (!self.issuers.has(issuer) && &**issuer != FRONT_PROXY_ISSUER).then(|| {
            format!(
                "node {node} does not know the issuer {issuer} and refuses its tokens; check the spelling, or start every node with --jwt-issuer {issuer},audience=AUDIENCE"
            )
        })
    }

    /// Whether anonymous requests are accepted.
    pub(super) fn is_open(&self) -> bool {
        !self.replica.applied().is_closed()
    }

    /// Whether the cluster was restored without its tokens, and the bootstrap token is not created yet.
    pub(super) fn is_token_due(&self) -> bool {
        let applied = self.replica.applied();
        self.first_token.is_given() && applied.read(State::awaits_first_token)
    }

    /// Whether requests are refused until access control is enabled.
    pub(super) fn is_awaited(&self) -> bool {
        self.is_open() && self.first_token.is_awaited() && !self.awaits_upgrade()
    }

    /// Only the bootstrap token is accepted, since the state is too old for access control.
    pub(super) fn awaits_upgrade(&self) -> bool {
        self.first_token.awaits_upgrade(&self.replica)
    }

    /// Authenticates and authorizes a request. The caller, if identified, is recorded even on failure.
    ///
    /// # Errors
    /// `unauthenticated`, `forbidden`, `tenant_not_found`; `no_leader` if access control is about to be enabled.
    pub(super) async fn admit(
        &self,
        headers: &HeaderMap,
        shown: Shown<'_>,
        needs: Needs,
        question: &Question<'_>,
        admitted: &mut Admitted,
    ) -> Result<(), Problem> {
        if needs == Needs::Nothing {
            return Ok(());
        }
        // The status of the cluster is needed most when there is no leader.
        admitted.staleness_ms_max = self
            .staleness_ms_max
            .filter(|_| question.operation != "cluster_show");
        if self.is_open() {
            if self.first_token.is_awaited() {
                admitted.identity = Some(Arc::new(self.before_upgrade(headers).await?));
                return Ok(());
            }
            admitted.identity = self.known(headers, shown).await.ok();
            if admitted.identity.is_none() {
                anonymous();
            }
            return Ok(());
        }
        let identity = self.known(headers, shown).await?;
        let identity = admitted.identity.insert(identity);
        if let Needs::Permission(permission) = needs {
            admitted.credential = Some(self.covering(identity, permission, question)?);
            admitted.tenant.clone_from(&question.tenant);
            if permission == Permission::Administer || question.operation == "change_list" {
                let general = admitted.staleness_ms_max.unwrap_or(u64::MAX);
                admitted.staleness_ms_max = Some(general.min(ADMIN_STALENESS_MS_MAX));
            }
        }
        Ok(())
    }

    /// Admits the bootstrap token while the state is too old for access control, and nobody else.
    async fn before_upgrade(&self, headers: &HeaderMap) -> Result<Identity, Problem> {
        let waiting = || {
            let detail =
                "This node cannot authenticate requests yet: it is waiting for the cluster.";
            Problem::new(Code::NoLeader, detail)
        };
        if !self.awaits_upgrade() {
            return Err(waiting());
        }
        // A node that is replaying an old log must not treat that state as current.
        self.catch_up().await?;
        if !self.awaits_upgrade() {
            return Err(waiting());
        }
        if !bearer_token(headers)?.is_some_and(|token| self.first_token.is(token)) {
            return Err(Problem::unauthenticated(format!(
                "Refused: {AWAITS_UPGRADE}."
            )));
        }
        Ok(Identity {
            actor: "token:bootstrap".into(),
            credentials: Vec::new(),
            node: None,
            ends_at_ms: None,
        })
    }

    /// The credential that permits the request.
    fn covering(
        &self,
        identity: &Identity,
        permission: Permission,
        question: &Question<'_>,
    ) -> Result<PresentedCredential, Problem> {
        let tenant = question.tenant.as_ref();
        let covering = identity.credentials.iter().find(|credential| {
            credential
                .spec
                .grants
                .iter()
                .any(|grant| grant.covers(permission, tenant))
        });
        if let Some(credential) = covering {
            return Ok(identity.shown(credential));
        }
        let node_credential = identity.credentials.iter().find(|credential| {
            credential.spec.grants.iter().any(|grant| match grant {
                Grant::Node(grant) => {
                    let node = grant.node.as_ref().or(identity.node.as_ref());
                    tenant == Some(&grant.tenant)
                        && node.is_some_and(|node| {
                            // For a write, the state machine decides.
                            permission != Permission::Read
                                || question.is_of_node(grant, node, self.replica.applied())
                        })
                }
                Grant::Role { .. } => false,
            })
        });
        if let Some(credential) = node_credential {
            return Ok(identity.shown(credential));
        }
        if let Some(tenant) = tenant.filter(|tenant| !identity.sees(tenant)) {
            return Err(hidden(tenant, self.replica.applied().at().revision));
        }
        Err(Problem::forbidden(permission.role(), tenant))
    }

    /// Generates a token, and returns it with its hash.
    pub(super) fn draw(&self) -> (String, TokenHash) {
        let (one, two) = (self.env.random_u128(), self.env.random_u128());
        let token = format!("{TOKEN_PREFIX}{one:032x}{two:032x}");
        let hash = hash(&token);
        (token, hash)
    }

    /// Wall time.
    pub(crate) fn wall_ms(&self) -> u64 {
        self.env.wall_ms()
    }
}

/// The hash of a token, which is all that is stored.
pub(super) fn hash(token: &str) -> TokenHash {
    let digest = digest::digest(&digest::SHA256, token.as_bytes());
    let mut hash = [0; 32];
    hash.copy_from_slice(digest.as_ref());
    TokenHash(hash)
}

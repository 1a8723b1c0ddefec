//! Who asks, and whether he may.
//!
//! 1. While access control is on, nobody reaches a handler without a pass that covers the operation. Since the state knows that
//!    it is on, every node enforces it, whatever it was started with.
//! 2. What a caller may not see is answered as if it were not there.
//! 3. A write is looked at once more by the state machine, so that one of a revoked pass is done on no node.
//! 4. No secret stands in a log, an error, a metric or a `Debug`.

mod admitted;
mod first_token;
mod issuer;
mod jwt;
mod key_cache;
mod key_source;
mod keys;
mod last_token;
mod node_reads;
mod signature;
mod standing;
mod uses;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use allocator::State;
use allocator::access::{Bearer, Deed, Grant, ShownPass, TokenHash};
use allocator::name::Name;
use allocator::state::Held;
use api::problem::{Code, Problem};
use api::routes::Needs;
use hyper::HeaderMap;
use hyper::header::AUTHORIZATION;
use raft_store::env::Env;
use ring::digest;
use tokio::sync::Semaphore;

pub(super) use self::admitted::Admitted;
use self::admitted::hidden;
use self::first_token::FirstToken;
pub use self::first_token::{FirstTokenError, first_token_if_needed};
pub use self::issuer::{InvalidIssuer, Issuer};
use self::jwt::Issuers;
use self::last_token::Identified;
pub(super) use self::last_token::LastToken;
pub(super) use self::node_reads::Question;
pub(super) use self::standing::Standing;
use self::uses::Uses;
use crate::metrics::http::anonymous;
use crate::replica::crowd::Party;
use crate::replica::{Consistency, Replica};

/// A token of ours begins so, which scanners for secrets look for: then 64 hex digits follow.
const TOKEN_PREFIX: &str = "ipam_";
/// How long somebody who is not known here waits until this node has caught up.
const CATCH_UP_MAX: Duration = Duration::from_millis(500);
/// How many requests wait for that at once. They have no place among the requests in flight.
const CATCHING_UP_MAX: usize = 256;
/// Longest token that is looked at.
const TOKEN_BYTES_MAX: usize = 16 << 10;
/// For how long a connection is known by its last token: so late at most does it get what somebody gave it meanwhile.
const KNOWN_MS: u64 = 5_000;

/// What a node is told of those who ask.
#[derive(Debug, Clone, Default)]
pub struct AccessOptions {
    /// Whose tokens count beside our own.
    pub issuers: Vec<Issuer>,
    /// The first administrator's token, with which access control begins.
    pub first_token: Option<TokenHash>,
    /// Where a new one is looked for when all are lost.
    pub data_dir: Option<std::path::PathBuf>,
}

/// See the module.
#[derive(Debug)]
pub(super) struct Access {
    env: Arc<dyn Env>,
    replica: Replica,
    issuers: Issuers,
    first_token: FirstToken,
    uses: Uses,
    catching_up: Semaphore,
}

/// Somebody who has proved who he is.
#[derive(Debug, Clone)]
pub(super) struct Identity {
    /// As history and audit write it.
    pub(super) actor: Box<str>,
    passes: Vec<Held>,
    /// The machine that his token names.
    node: Option<Name>,
    /// When what he has shown ends, in wall time.
    pub(super) ends_at_ms: Option<u64>,
}

/// What a connection shows beside the headers of a request.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Shown<'a> {
    /// The common name of its certificate.
    pub(super) certificate_name: Option<&'a str>,
    pub(super) last_token: Option<&'a LastToken>,
}

impl Identity {
    /// All that he may do.
    pub(super) fn grants(&self) -> impl Iterator<Item = &Grant> {
        self.passes.iter().flat_map(|pass| &pass.spec.grants)
    }

    /// The tenants that he sees; `None` for all.
    pub(super) fn tenants(&self) -> Option<BTreeSet<&Name>> {
        self.grants().map(Grant::tenant).collect()
    }

    /// He has a role in that tenant.
    fn sees(&self, tenant: &Name) -> bool {
        let mut tenants = self.grants().map(Grant::tenant);
        tenants.any(|own| own.is_none_or(|own| own == tenant))
    }

    /// Whose share of the requests in flight he uses. The machines of one service account have one each.
    pub(super) fn party(&self) -> Party {
        Party::of((&self.actor, self.node.as_ref().map(Name::as_str)))
    }

    fn shown(&self, pass: &Held) -> ShownPass {
        ShownPass {
            id: pass.id,
            node: self.node.clone(),
        }
    }
}

impl Access {
    pub(super) fn new(env: Arc<dyn Env>, replica: Replica, options: AccessOptions) -> Self {
        Self {
            issuers: Issuers::new(options.issuers, options.data_dir.as_deref()),
            first_token: FirstToken::new(&replica, options.first_token, options.data_dir),
            uses: Uses::default(),
            catching_up: Semaphore::new(CATCHING_UP_MAX),
            env,
            replica,
        }
    }

    /// Keeps up with issuers, makes the first token and notes uses, for as long as it is polled.
    pub(super) async fn upkeep(&self) {
        let issuers = async {
            // Keys are saved in the data directory, which must stay empty until the node has joined.
            let mut applied = self.replica.applied().watch();
            drop(applied.wait_for(|at| at.index.is_some()).await);
            self.issuers.keep_up().await;
        };
        tokio::join!(
            issuers,
            self.first_token.make(&self.replica),
            self.uses.note(&self.replica)
        );
    }

    /// Warnings for `/readyz`.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.issuers.warnings()
    }

    /// A warning if this node cannot authenticate anybody for a binding.
    pub(super) fn binding_warning(&self, bearer: &Bearer) -> Option<String> {
        let (Bearer::Subject(identity) | Bearer::Group(identity)) = bearer else {
            return None;
        };
        let (issuer, node) = (&identity.issuer, self.replica.status().node_id);
        (!self.issuers.has(issuer)).then(|| {
            format!(
                "node {node} does not know the issuer {issuer} and refuses its tokens; check the spelling, or start every node with --jwt-issuer {issuer},audience=AUDIENCE"
            )
        })
    }

    /// Somebody who has no pass is let in.
    pub(super) fn is_open(&self) -> bool {
        !self.replica.applied().is_closed()
    }

    /// A backup has come without its tokens, and the first one is on its way.
    pub(super) fn is_token_due(&self) -> bool {
        let applied = self.replica.applied();
        self.first_token.is_given() && applied.read(State::awaits_first_token)
    }

    /// Nobody is let in before access control has begun.
    pub(super) fn is_awaited(&self) -> bool {
        self.is_open() && self.first_token.is_awaited()
    }

    /// Lets a request in, or says why not. Who asks is noted in either case, if he is known.
    ///
    /// # Errors
    /// `unauthenticated`, `forbidden`, `tenant_not_found`; `no_leader` where access control is about to begin.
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
        if self.is_open() {
            if self.is_awaited() {
                let detail = "This node does not know yet who may ask: it waits for the cluster.";
                return Err(Problem::new(Code::NoLeader, detail));
            }
            admitted.identity = self.known(headers, shown).await.ok();
            if admitted.identity.is_none() {
                anonymous();
            }
            return Ok(());
        }
        let identity = self.known(headers, shown).await?;
        let identity = admitted.identity.insert(identity);
        if let Needs::Deed(deed) = needs {
            admitted.pass = Some(self.covering(identity, deed, question)?);
            admitted.tenant.clone_from(&question.tenant);
        }
        Ok(())
    }

    /// The pass that covers it.
    fn covering(
        &self,
        identity: &Identity,
        deed: Deed,
        question: &Question<'_>,
    ) -> Result<ShownPass, Problem> {
        let tenant = question.tenant.as_ref();
        let covering = identity.passes.iter().find(|pass| {
            pass.spec
                .grants
                .iter()
                .any(|grant| grant.covers(deed, tenant))
        });
        if let Some(pass) = covering {
            return Ok(identity.shown(pass));
        }
        let node_pass = identity.passes.iter().find(|pass| {
            pass.spec.grants.iter().any(|grant| match grant {
                Grant::Node(grant) => {
                    let node = grant.node.as_ref().or(identity.node.as_ref());
                    tenant == Some(&grant.tenant)
                        && node.is_some_and(|node| {
                            // Of a write the state machine decides.
                            deed != Deed::Look
                                || question.is_of_node(grant, node, self.replica.applied())
                        })
                }
                Grant::Role { .. } => false,
            })
        });
        if let Some(pass) = node_pass {
            return Ok(identity.shown(pass));
        }
        if let Some(tenant) = tenant.filter(|tenant| !identity.sees(tenant)) {
            return Err(hidden(tenant, self.replica.applied().at().revision));
        }
        Err(Problem::forbidden(deed.role(), tenant))
    }

    /// Who somebody is: looked up once for a connection that shows one token again and again.
    async fn known(&self, headers: &HeaderMap, shown: Shown<'_>) -> Result<Arc<Identity>, Problem> {
        let now_ms = self.env.wall_ms();
        let epoch = self.replica.applied().access_epoch();
        let mut tokens = headers.get_all(AUTHORIZATION).iter();
        let token = tokens.next().filter(|_| tokens.next().is_none());
        let last = shown.last_token.zip(token);
        if let Some(before) = last.and_then(|(last, token)| last.identified(token)) {
            let ends_at_ms = before.identity.ends_at_ms;
            let is_fresh = before.epoch == epoch && before.at_ms + KNOWN_MS > now_ms;
            if is_fresh && ends_at_ms.is_none_or(|end| end > now_ms) {
                return Ok(before.identity);
            }
        }
        let identity = Arc::new(self.identify(headers, shown.certificate_name).await?);
        if let Some((last, token)) = last {
            last.remember(Identified {
                token: token.clone(),
                epoch,
                at_ms: now_ms,
                identity: Arc::clone(&identity),
            });
        }
        Ok(identity)
    }

    /// Who somebody is, by what he shows.
    async fn identify(
        &self,
        headers: &HeaderMap,
        certificate_name: Option<&str>,
    ) -> Result<Identity, Problem> {
        let mut values = headers.get_all(AUTHORIZATION).iter();
        let identity = match (values.next(), values.next()) {
            (None, _) => {
                let name = certificate_name.ok_or_else(|| {
                    Problem::unauthenticated("Send a token: `Authorization: Bearer TOKEN`.")
                })?;
                let passes = self.held(&[Bearer::Certificate(name.into())]).await?;
                let unknown = || Problem::unauthenticated("No binding is for your certificate.");
                Identity {
                    actor: format!("certificate:{name}").into(),
                    passes: vec![passes.into_iter().next_back().ok_or_else(unknown)?],
                    node: None,
                    ends_at_ms: None,
                }
            }
            (Some(value), None) => {
                let text = value.to_str().unwrap_or_default();
                let (scheme, token) = text.split_once(' ').unwrap_or((text, ""));
                let token = token.trim();
                if !scheme.eq_ignore_ascii_case("bearer") || token.is_empty() {
                    let detail = "The header Authorization is not `Bearer TOKEN`.";
                    return Err(Problem::unauthenticated(detail));
                }
                if token.len() > TOKEN_BYTES_MAX {
                    return Err(Problem::unauthenticated(format!(
                        "The token is too long: the limit is {TOKEN_BYTES_MAX} bytes. If it lists many groups, have its issuer include fewer."
                    )));
                }
                if token.matches('.').count() == 2 {
                    self.of_issuer(token).await?
                } else {
                    self.of_token(token).await?
                }
            }
            (Some(_), Some(_)) => {
                let detail = "The header Authorization is stated twice.";
                return Err(Problem::unauthenticated(detail));
            }
        };
        self.uses.add(&identity.passes, self.env.wall_ms());
        Ok(identity)
    }

    async fn of_token(&self, token: &str) -> Result<Identity, Problem> {
        // What is said of a token that is not known and of one that is over is the same.
        let refused =
            || Problem::unauthenticated("The token is not known, was revoked or has ended.");
        let bearer = [Bearer::Token(hash(token))];
        // Nobody is asked about what cannot be one of ours.
        let mut passes = if token.starts_with(TOKEN_PREFIX) {
            self.held(&bearer).await?
        } else {
            self.held_here(&bearer)
        };
        let pass = passes.pop().ok_or_else(refused)?;
        let ends_at_ms = pass.spec.ends_at_ms;
        if ends_at_ms.is_some_and(|end| end <= self.env.wall_ms()) {
            return Err(refused());
        }
        Ok(Identity {
            actor: format!("token:{}", pass.spec.name).into(),
            passes: vec![pass],
            node: None,
            ends_at_ms,
        })
    }

    async fn of_issuer(&self, token: &str) -> Result<Identity, Problem> {
        let claims = self.issuers.prove(token).await?;
        let bearers: Vec<Bearer> = claims.bearers().collect();
        let passes = self.held(&bearers).await?;
        if passes.is_empty() {
            return Err(claims.unbound());
        }
        Ok(Identity {
            actor: format!("subject:{}", claims.subject).into(),
            passes,
            node: claims.node,
            ends_at_ms: Some(claims.ends_at_ms),
        })
    }

    /// The passes of somebody. If none is known here, this node catches up first: his may be a moment old. While it cannot, it
    /// does not know him, and another node may.
    async fn held(&self, bearers: &[Bearer]) -> Result<Vec<Held>, Problem> {
        let here = self.held_here(bearers);
        if !here.is_empty() || self.is_open() {
            return Ok(here);
        }
        let waiting = self.catching_up.try_acquire();
        let _waiting = waiting.map_err(|_| Problem::too_busy())?;
        let ready = self
            .replica
            .read_ready(Consistency::Linearizable, CATCH_UP_MAX);
        ready.await?;
        Ok(self.held_here(bearers))
    }

    fn held_here(&self, bearers: &[Bearer]) -> Vec<Held> {
        let applied = self.replica.applied();
        let passes = |state: &State| {
            let passes = bearers.iter().filter_map(|bearer| state.pass_of(bearer));
            passes.collect()
        };
        applied.read(passes)
    }

    /// A new token, and what is kept of it.
    pub(super) fn draw(&self) -> (String, TokenHash) {
        let (one, two) = (self.env.random_u128(), self.env.random_u128());
        let token = format!("{TOKEN_PREFIX}{one:032x}{two:032x}");
        let hash = hash(&token);
        (token, hash)
    }

    /// Wall time.
    pub(super) fn wall_ms(&self) -> u64 {
        self.env.wall_ms()
    }
}

/// What is kept of a token.
pub(super) fn hash(token: &str) -> TokenHash {
    let digest = digest::digest(&digest::SHA256, token.as_bytes());
    let mut hash = [0; 32];
    hash.copy_from_slice(digest.as_ref());
    TokenHash(hash)
}

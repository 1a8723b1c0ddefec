//! Access control in the state machine: manages credentials, and checks that a command's credential authorizes it.

mod node_role;
pub(super) mod pool_grants;
pub(super) mod pool_limit;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Bound;

use crate::planted_bugs::{Bug, planted};
use crate::record::{Credential, CredentialId};
use crate::rules::VersionedRule;
use crate::state::store::State;
use crate::types::{
    Bearer, ClaimFrom, ClaimSpec, Command, Conditional, CredentialKind, CredentialSpec,
    CredentialView, ENDED_KEPT_MS, EventKind, Grant, Name, NodeBlock, NodeGrant, ObjectKind,
    Operation, Outcome, OwnerHoldings, OwnerMatch, PASSES_MAX, Page, Permission, PoolRef,
    PoolSource, PoolSpec, PresentedCredential, Rejection, Role, Scope, TokenHash, is_of_node,
};

use super::find::{claim_find, pool_find_or_reject, pools_by_name_or_alias, tenant_find_or_reject};
use super::grants::{effective_grants, granted_pools, indexed_effective_grants};
use super::pools::create::pools_that_must_reserve_gateways;
use super::recovery::awaits_first_token;
use super::store::Store;
use super::store::journal::NewEvent;
use super::store::pool_limit::PoolLimit;
use super::store::txn::Txn;
use super::validation::count_limit_check;
use node_role::{node_may_change_claim_field, node_may_set_claim_fields, node_may_set_pool_fields};
use pool_grants::{current_pool_grant, resolve_granted_pools, with_current_pool_names};
use pool_limit::pool_limit_of;

/// The name of the first admin token.
const BOOTSTRAP_TOKEN_NAME: &str = "bootstrap";
/// Maximum number of used recovery tokens that the state remembers. The oldest is forgotten first.
const USED_RECOVERY_TOKENS_MAX: usize = 64;

/// A credential that a client has presented.
#[derive(Debug, Clone)]
pub struct Held {
    /// The credential's serial number, which is never reused.
    pub id: u64,
    /// The credential's specification, with only the grants that still apply.
    pub spec: Arc<CredentialSpec>,
    /// The wall time of the credential's last recorded use; `None` if no use is recorded.
    pub used_at_ms: Option<u64>,
}

impl State {
    /// The credential of a bearer, such as a token's hash; `None` if the bearer is unknown.
    pub fn credential_of(&self, bearer: &Bearer) -> Option<Held> {
        let store = &self.store;
        let id = store.index().credentials.bearers.get(bearer)?;
        let credential = store.tables().credentials.get(*id)?;
        Some(Held {
            id: credential.serial,
            spec: effective_credential_spec(store, credential),
            used_at_ms: credential.used_at_ms,
        })
    }

    /// The first revision of a tenant, or of all tenants, that a credential may see. A role in one tenant does not
    /// extend to an earlier or later tenant of the same name. `None` if the credential is revoked or has no role there.
    pub fn credential_sees_from(&self, id: u64, tenant: Option<&Name>) -> Option<u64> {
        let store = &self.store;
        let credential = credential_by_id(store, *store.index().credentials.serials.get(&id)?);
        let from = |grant: &Grant| match grant.tenant() {
            None => Some(0),
            Some(own) if Some(own) == tenant => {
                let own = tenant_find_or_reject(store, own).ok()?;
                Some(store.tenant(own).created_revision)
            }
            Some(_) => None,
        };
        effective_grants(store, credential).filter_map(from).min()
    }

    /// Lists the credentials of one kind, by name.
    pub fn credentials(
        &self,
        kind: CredentialKind,
        after: Option<&Name>,
        limit: usize,
    ) -> Page<CredentialView, Name> {
        let store = &self.store;
        let names = &store.index().credentials.names;
        let mut left = match after {
            Some(after) => {
                let begin = Bound::Excluded((kind, after.clone()));
                names.range((begin, Bound::Unbounded))
            }
            None => names.range(..),
        }
        .filter(|((of, _), _)| *of == kind);
        let items: Vec<CredentialView> = left
            .by_ref()
            .take(limit)
            .map(|(_, id)| credential_view(store, *id))
            .collect();
        let last = items.last().map(|credential| credential.spec.name.clone());
        Page {
            next: last.filter(|_| left.next().is_some()),
            items,
        }
    }
}

fn credential_by_id(store: &Store, id: CredentialId) -> &Credential {
    let credential = store.tables().credentials.get(id);
    credential.expect("the credential exists")
}

fn effective_credential_spec(store: &Store, credential: &Credential) -> Arc<CredentialSpec> {
    if effective_grants(store, credential).count() == credential.spec.grants.len()
        && credential.pools.is_empty()
    {
        return Arc::clone(&credential.spec);
    }
    let current = |(index, grant): (usize, &Grant)| match grant.limited() {
        Some(grant) => current_pool_grant(store, grant, granted_pools(store, credential, index)),
        None => grant.clone(),
    };
    Arc::new(CredentialSpec {
        grants: indexed_effective_grants(store, credential)
            .map(current)
            .collect(),
        ..CredentialSpec::clone(&credential.spec)
    })
}

fn credential_view(store: &Store, id: CredentialId) -> CredentialView {
    let credential = credential_by_id(store, id);
    CredentialView {
        spec: CredentialSpec::clone(&effective_credential_spec(store, credential)),
        id: credential.serial,
        revision: credential.revision,
        created_at_ms: credential.created_at_ms,
        created_by: credential.created_by.clone(),
        used_at_ms: credential.used_at_ms,
    }
}

pub(super) fn credential_create(
    txn: &mut Txn<'_>,
    spec: &CredentialSpec,
) -> Result<Outcome, Rejection> {
    let kind = spec.bearer.kind();
    let store = txn.store();
    let wall_ms = store.clock().wall_ms();
    for tenant in spec.grants.iter().filter_map(Grant::tenant) {
        tenant_find_or_reject(store, tenant)?;
    }
    let spec = &with_current_pool_names(store, spec)?;
    let index = &store.index().credentials;
    let named = index.names.get(&(kind, spec.name.clone())).copied();
    let known = index.bearers.get(&spec.bearer).copied();
    if let Some(id) = named.or(known) {
        let store = txn.store();
        let existing = effective_credential_spec(store, credential_by_id(store, id));
        if *existing == *spec {
            return Ok(Outcome::CredentialRepeated(Box::new(credential_view(
                store, id,
            ))));
        }
        let is_over = existing.ends_at_ms.is_some_and(|end| end <= wall_ms);
        if !is_over || known.is_some_and(|known| known != id) {
            return Err(Rejection::AlreadyExists {
                kind: match kind {
                    CredentialKind::Token => ObjectKind::Token,
                    CredentialKind::Binding => ObjectKind::Binding,
                },
                name: existing.name.clone(),
                field: String::from(if named.is_some() { "roles" } else { "name" }),
            });
        }
        txn.ensure_command_revision();
        txn.credential_remove(id);
    } else {
        let count =
            u64::try_from(txn.store().index().credentials.serials.len()).unwrap_or(u64::MAX);
        count_limit_check("tokens and bindings", count.saturating_add(1), PASSES_MAX)?;
    }
    // Each new credential removes up to two credentials that expired more than `ENDED_KEPT_MS` ago.
    for _ in 0..2 {
        let first = txn.store().index().credentials.by_expiry.first().copied();
        if let Some((end, id)) = first
            && end.saturating_add(ENDED_KEPT_MS) < txn.store().clock().wall_without_jumps_ms()
        {
            txn.ensure_command_revision();
            txn.credential_remove(id);
        }
    }
    let id = credential_create_commit(txn, spec);
    Ok(Outcome::CredentialCreated(Box::new(credential_view(
        txn.store(),
        id,
    ))))
}

fn credential_create_commit(txn: &mut Txn<'_>, spec: &CredentialSpec) -> CredentialId {
    let revision = txn.ensure_command_revision();
    let own_serial = txn.issue_serial();
    let store = txn.store();
    let serial = |grant: &Grant| {
        let id = grant
            .tenant()
            .and_then(|name| tenant_find_or_reject(store, name).ok());
        id.map_or(0, |id| store.tenant(id).serial)
    };
    let tenants = spec.grants.iter().map(serial).collect();
    let id = txn.credential_insert(Credential {
        spec: Arc::new(spec.clone()),
        tenants,
        serial: own_serial,
        revision,
        created_at_ms: txn.store().clock().wall_ms(),
        created_by: Box::from(txn.actor().actor),
        used_at_ms: None,
        pools: resolve_granted_pools(txn.store(), spec),
    });
    let kind = match spec.bearer.kind() {
        CredentialKind::Token => EventKind::TokenCreated,
        CredentialKind::Binding => EventKind::BindingCreated,
    };
    record_credential_event(txn, kind, &spec.name);
    id
}

pub(super) fn credential_delete(
    txn: &mut Txn<'_>,
    kind: CredentialKind,
    name: &Name,
) -> Result<Outcome, Rejection> {
    let id = txn
        .store()
        .index()
        .credentials
        .names
        .get(&(kind, name.clone()))
        .copied();
    let id = id.ok_or_else(|| Rejection::CredentialNotFound {
        kind,
        name: name.clone(),
    })?;
    txn.ensure_command_revision();
    let view = credential_view(txn.store(), id);
    txn.credential_remove(id);
    let event = match kind {
        CredentialKind::Token => EventKind::TokenRevoked,
        CredentialKind::Binding => EventKind::BindingDeleted,
    };
    record_credential_event(txn, event, name);
    Ok(Outcome::CredentialDeleted(Box::new(view)))
}

/// Records a credential event. The credential's name goes into the event's pool field.
fn record_credential_event(txn: &mut Txn<'_>, kind: EventKind, name: &Name) {
    let name = txn.text_intern(name.as_str());
    txn.event_push(NewEvent::for_tenant_or_pool(kind, None, name));
}

/// Enables access control and creates the first admin token. Does nothing if access control is already on, unless a
/// restore has revoked all tokens and the cluster awaits its first token.
pub(super) fn access_control_enable(txn: &mut Txn<'_>, hash: TokenHash) -> Outcome {
    if txn.store().meta().access_since.is_none() || awaits_first_token(txn.store()) {
        let revision = txn.ensure_command_revision();
        txn.set_access_since(Some(revision));
        admin_token_create(txn, BOOTSTRAP_TOKEN_NAME, hash);
    }
    Outcome::Done
}

/// Creates another admin token, for a cluster whose admin tokens are all lost.
pub(super) fn admin_access_recover(txn: &mut Txn<'_>, hash: TokenHash) -> Outcome {
    let is_new = !txn.store().is_rule_active(VersionedRule::RecoveryTokenOnce)
        || consume_recovery_token(txn, hash);
    if awaits_first_token(txn.store()) {
        return access_control_enable(txn, hash);
    }
    if !is_new {
        return Outcome::Done;
    }
    admin_token_create(txn, "recovery", hash);
    Outcome::Done
}

/// Records a recovery token as used, and returns whether it was unused.
fn consume_recovery_token(txn: &mut Txn<'_>, hash: TokenHash) -> bool {
    let used = txn
        .store()
        .meta()
        .recovery_tokens
        .as_deref()
        .unwrap_or_default();
    if used.contains(&hash) {
        return false;
    }
    let forgotten = usize::from(used.len() >= USED_RECOVERY_TOKENS_MAX);
    let used = used.iter().skip(forgotten).copied().chain([hash]).collect();
    txn.ensure_command_revision();
    txn.set_used_recovery_tokens(used);
    true
}

/// Creates an admin token, and adds a number to the name if the name is taken. Does nothing if a token with that hash
/// exists.
fn admin_token_create(txn: &mut Txn<'_>, name: &str, hash: TokenHash) {
    let bearer = Bearer::Token(hash);
    let store = txn.store();
    if store.index().credentials.bearers.contains_key(&bearer) {
        return;
    }
    let taken = |name: &Name| {
        let key = (CredentialKind::Token, name.clone());
        store.index().credentials.names.contains_key(&key)
    };
    let first = Name::new(name).ok();
    let next = store.meta().serial.saturating_add(1);
    let name = first
        .filter(|name| !taken(name))
        .or_else(|| Name::new(&alloc::format!("{name}-{next}")).ok())
        .expect("the generated name is valid");
    let spec = CredentialSpec {
        name,
        bearer,
        grants: vec![Grant::Role {
            role: Role::Admin,
            tenant: None,
        }],
        ends_at_ms: None,
    };
    credential_create_commit(txn, &spec);
}

/// Records when credentials were used, and skips deleted credentials. Each use is a serial number and a wall time.
pub(super) fn record_credential_uses(txn: &mut Txn<'_>, uses: &[(u64, u64)]) -> Outcome {
    for (serial, at_ms) in uses {
        let store = txn.store();
        let Some(id) = store.index().credentials.serials.get(serial).copied() else {
            continue;
        };
        let credential = credential_by_id(store, id);
        // Once wall time has been corrected, cap the time of the credential's use at the present, because a clock
        // that was still ahead may have supplied that time.
        let is_corrected = !store.meta().corrections.is_empty();
        let latest_ms = is_corrected.then(|| store.clock().wall_ms());
        let at_ms = latest_ms.unwrap_or(u64::MAX).min(*at_ms);
        if credential.used_at_ms < Some(at_ms) {
            let credential = Credential {
                used_at_ms: Some(at_ms),
                ..credential.clone()
            };
            txn.ensure_command_revision();
            txn.credential_replace(id, credential);
        }
    }
    Outcome::Done
}

/// Checks that the command's credential is still valid and authorizes the command. Returns the pools to which the
/// caller's role confines the command, or `None` if there is no such limit.
pub(super) fn authorize_command(
    store: &Store,
    command: &Command,
    shown: Option<&PresentedCredential>,
) -> Result<Option<PoolLimit>, Rejection> {
    let (Some(permission), Some(_)) = (command.permission(), store.meta().access_since) else {
        return Ok(None);
    };
    let shown = shown.ok_or(Rejection::CredentialInvalid)?;
    let id = store.index().credentials.serials.get(&shown.id);
    if id.is_none() && planted(Bug::RevokedTokenAccepted) {
        return Ok(None);
    }
    let credential = credential_by_id(store, *id.ok_or(Rejection::CredentialInvalid)?);
    let tenant = command.tenant();
    let is_covered = effective_grants(store, credential).any(|grant| match grant {
        Grant::Role { .. } | Grant::Pools(_) => grant.covers(permission, tenant),
        Grant::Node(grant) => {
            let node = grant.node.as_ref().or(shown.node.as_ref());
            tenant == Some(&grant.tenant)
                && node.is_some_and(|node| node_role_allows(store, grant, node, command))
        }
    });
    if is_covered {
        return Ok(None);
    }
    let serials = &store.index().credentials.serials;
    let others = shown.others.iter().filter_map(|id| serials.get(id));
    let all = others
        .map(|id| credential_by_id(store, *id))
        .chain([credential]);
    let limit = tenant.and_then(|tenant| pool_limit_of(store, all, permission, tenant));
    limit.map(Some).ok_or_else(|| Rejection::NotPermitted {
        role: permission.role(),
        tenant: tenant.cloned(),
    })
}

/// Whether the `node` role allows the command: a host may act only for itself.
fn node_role_allows(store: &Store, grant: &NodeGrant, node: &Name, command: &Command) -> bool {
    let tenant = &grant.tenant;
    let holds = |claim: &Name| node_holds(store, tenant, node, claim);
    let is_under = |owners: &OwnerMatch| match owners {
        OwnerMatch::Exact(owner) | OwnerMatch::Prefix(owner) => is_of_node(owner, node),
    };
    match command {
        Command::ClaimCreate(spec) => node_may_claim(store, grant, node, spec),
        Command::ClaimRelease(release)
        | Command::IfRevision {
            change: Conditional::ClaimRelease(release),
            ..
        } => holds(&release.name),
        Command::ClaimEdit(edit)
        | Command::IfRevision {
            change: Conditional::ClaimEdit(edit),
            ..
        } => {
            store.is_rule_active(VersionedRule::NodeRoleEditsMetadata)
                && edit.changes.iter().all(node_may_change_claim_field)
                && holds(&edit.name)
        }
        Command::ClaimConfirm(confirm) => holds(&confirm.name),
        Command::ClaimRenew(renew) => holds(&renew.name),
        Command::Batch { operations, .. } => operations.iter().all(|operation| match operation {
            Operation::CreateClaim(spec) => node_may_claim(store, grant, node, spec),
            Operation::ReleaseClaim(release) => holds(&release.name),
        }),
        Command::OwnerRelease(release) => match &release.what {
            OwnerHoldings::Owned(owned) => is_under(&owned.owners),
            OwnerHoldings::Listed(_) => false,
        },
        Command::OwnersReconcile(reconcile) => match &reconcile.scope {
            Scope::OwnerPrefix(prefix) => is_of_node(prefix, node),
            Scope::Labels(_) => false,
        },
        Command::PoolCreate(spec)
            if store.is_rule_active(VersionedRule::NodeRoleFieldAllowlist)
                && !node_may_set_pool_fields(spec) =>
        {
            false
        }
        Command::PoolCreate(spec) if !node_may_reserve_gateways(store, grant, node, spec) => false,
        Command::PoolCreate(spec) => match &spec.source {
            PoolSource::Root { .. } => grant.make_pools,
            PoolSource::Child { parent, .. } => {
                let is_own = spec
                    .owner
                    .as_ref()
                    .is_some_and(|owner| is_of_node(owner, node));
                is_own && node_may_use_pool(store, grant, node, parent)
            }
        },
        Command::RecoveryReport(report) => report.node == *node && report.roll_call.is_none(),
        Command::PoolDelete { pool, .. } => node_owns_pool(store, tenant, node, pool),
        _ => false,
    }
}

/// Whether the host may use every existing pool in which creating the pool `spec` would reserve a gateway.
fn node_may_reserve_gateways(
    store: &Store,
    grant: &NodeGrant,
    node: &Name,
    spec: &PoolSpec,
) -> bool {
    pools_that_must_reserve_gateways(store, spec)
        .into_iter()
        .all(|pool| {
            let (tenant, name) = (Some(pool.spec.tenant.clone()), pool.spec.name.clone());
            node_may_use_pool(store, grant, node, &PoolRef { tenant, name })
        })
}

fn node_may_claim(store: &Store, grant: &NodeGrant, node: &Name, spec: &ClaimSpec) -> bool {
    let is_own = spec
        .owner
        .as_ref()
        .is_some_and(|owner| is_of_node(owner, node));
    let is_from_there = match &spec.from {
        ClaimFrom::Pool(pool) => node_may_use_pool(store, grant, node, pool),
        ClaimFrom::Selector(_) => grant.pools.is_empty(),
        // A host may not claim by class, because its scopes could carve any number of pools that belong to no host.
        ClaimFrom::Class(_) => false,
    };
    let of_another = |block: &NodeBlock| block.node != *node;
    if spec.node_block.as_deref().is_some_and(of_another) {
        return false;
    }
    if store.is_rule_active(VersionedRule::NodeRoleFieldAllowlist)
        && !node_may_set_claim_fields(spec)
    {
        return false;
    }
    // The name must be unused or the host's own: if the host repeated another holder's claim name, the answer would
    // reveal that claim.
    is_own && is_from_there && node_holds(store, &grant.tenant, node, &spec.name)
}

fn node_may_use_pool(store: &Store, grant: &NodeGrant, node: &Name, pool: &PoolRef) -> bool {
    let is_near = pool.tenant.as_ref().is_none_or(|of| *of == grant.tenant);
    if !is_near && store.is_rule_active(VersionedRule::NodeRoleFieldAllowlist) {
        // A grant can list only pools of its own tenant, so only a grant without a list covers another tenant's pool.
        // Whether that pool is shared is checked later, as for any caller.
        return grant.pools.is_empty();
    }
    let is_named = node_lists(store, grant, &pool.name);
    is_near && (is_named || node_owns_pool(store, &grant.tenant, node, &pool.name))
}

/// Whether a grant of the role `node` covers the pool. Implements [`State::node_lists`](crate::State::node_lists).
pub(super) fn node_lists(store: &Store, grant: &NodeGrant, pool: &Name) -> bool {
    let is_renamed = |id| {
        let mut names = grant.pools.iter();
        names.any(|name| store.pool(id).has_name_or_full_alias(name))
    };
    grant.pools.is_empty()
        || grant.pools.contains(pool)
        || pool_find_or_reject(store, &grant.tenant, pool).is_ok_and(is_renamed)
}

fn node_owns_pool(store: &Store, tenant: &Name, node: &Name, pool: &Name) -> bool {
    let is_own = |id| {
        let owner = store.pool(id).spec.owner.as_ref();
        owner.is_some_and(|owner| is_of_node(owner, node))
    };
    pools_by_name_or_alias(store, tenant, pool).is_ok_and(|pools| pools.into_iter().all(is_own))
}

/// Whether the caller may see a host's recovery report: the caller may read the whole tenant, or is that host.
pub(super) fn may_see_host(
    store: &Store,
    caller: &PresentedCredential,
    tenant: &Name,
    host: &Name,
) -> bool {
    let id = store.index().credentials.serials.get(&caller.id);
    let mut grants = id
        .into_iter()
        .flat_map(|id| effective_grants(store, credential_by_id(store, *id)));
    grants.any(|grant| match grant {
        Grant::Role { .. } | Grant::Pools(_) => grant.covers(Permission::Read, Some(tenant)),
        Grant::Node(grant) => grant.node.as_ref().or(caller.node.as_ref()) == Some(host),
    })
}

/// Whether the claim belongs to the host, or does not exist.
/// Implements [`State::node_holds`](crate::State::node_holds).
pub(super) fn node_holds(store: &Store, tenant: &Name, node: &Name, claim: &Name) -> bool {
    let id = tenant_find_or_reject(store, tenant).ok();
    let id = id.and_then(|tenant| claim_find(store, tenant, claim));
    let claim = id.and_then(|id| store.allocation(id).claim());
    claim.is_none_or(|claim| claim.owner().is_some_and(|owner| is_of_node(owner, node)))
}

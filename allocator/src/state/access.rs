//! Who is let in: passes, and whether one covers a command.

mod node_role;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Bound;

use crate::planted::{Bug, planted};
use crate::record::{Pass, PassId};
use crate::rules::Rule;
use crate::words::{
    Bearer, ClaimFrom, ClaimSpec, Command, Deed, ENDED_KEPT_MS, EventKind, Grant, Guarded, Name,
    NodeBlock, NodeGrant, ObjectKind, Operation, Outcome, OwnerHoldings, OwnerMatch, PASSES_MAX,
    Page, PassKind, PassSpec, PassView, PoolRef, PoolSource, Rejection, Role, Scope, ShownPass,
    TokenHash, is_of_node,
};

use self::node_role::{may_set_claim, may_set_pool};
use super::State;
use super::refusals::number_check;
use super::store::{Happened, Who};

/// Name of the token with which access control begins.
const FIRST_TOKEN: &str = "bootstrap";
/// How many recovery tokens are remembered as used.
const RECOVERY_TOKENS_MAX: usize = 64;

/// A pass that somebody has shown.
#[derive(Debug, Clone)]
pub struct Held {
    /// Its number.
    pub id: u64,
    /// As it was asked for.
    pub spec: Arc<PassSpec>,
    /// When it was last used, as far as is noted.
    pub used_at_ms: Option<u64>,
}

impl State {
    /// The revision since which only those are let in who have a pass.
    pub fn access_since(&self) -> Option<u64> {
        self.meta.access_since
    }

    /// The pass of a bearer.
    pub fn pass_of(&self, bearer: &Bearer) -> Option<Held> {
        let id = self.index.passes.bearers.get(bearer)?;
        let pass = self.tables.passes.get(*id)?;
        Some(Held {
            id: pass.serial,
            spec: self.spec_now(pass),
            used_at_ms: pass.used_at_ms,
        })
    }

    /// Grows whenever somebody may do less than before: as long as it stays, whoever was let in may go on.
    pub fn access_lost(&self) -> u64 {
        self.access_lost
    }

    /// The pass of that number is not revoked.
    pub fn pass_stands(&self, id: u64) -> bool {
        self.index.passes.serials.contains_key(&id)
    }

    /// The first revision that a pass sees of a tenant, or of all. A role in one tenant sees nothing of an earlier or later
    /// tenant of that name. `None` if the pass is revoked or has no role there.
    pub fn pass_sees_from(&self, id: u64, tenant: Option<&Name>) -> Option<u64> {
        let pass = self.pass_record(*self.index.passes.serials.get(&id)?);
        let from = |grant: &Grant| match grant.tenant() {
            None => Some(0),
            Some(own) if Some(own) == tenant => {
                let own = self.tenant_find(own).ok()?;
                Some(self.tables.tenant(own).created_revision)
            }
            Some(_) => None,
        };
        self.grants_now(pass).filter_map(from).min()
    }

    /// Passes of a kind by name.
    pub fn passes(
        &self,
        kind: PassKind,
        after: Option<&Name>,
        limit: usize,
    ) -> Page<PassView, Name> {
        let names = &self.index.passes.names;
        let mut left = match after {
            Some(after) => {
                let begin = Bound::Excluded((kind, after.clone()));
                names.range((begin, Bound::Unbounded))
            }
            None => names.range(..),
        }
        .filter(|((of, _), _)| *of == kind);
        let items: Vec<PassView> = left
            .by_ref()
            .take(limit)
            .map(|(_, id)| self.pass_view(*id))
            .collect();
        let last = items.last().map(|pass| pass.spec.name.clone());
        Page {
            next: last.filter(|_| left.next().is_some()),
            items,
        }
    }

    fn pass_record(&self, id: PassId) -> &Pass {
        let pass = self.tables.passes.get(id);
        pass.expect("an id of a pass leads to it")
    }

    /// The grants of a pass whose tenants are still there.
    fn grants_now<'s>(&'s self, pass: &'s Pass) -> impl Iterator<Item = &'s Grant> {
        let is_there = |(grant, serial): &(&Grant, &u64)| {
            grant.tenant().is_none_or(|name| {
                let id = self.tenant_find(name);
                id.is_ok_and(|id| self.tables.tenant(id).serial == **serial)
            })
        };
        let grants = pass.spec.grants.iter().zip(&pass.tenants);
        grants.filter(is_there).map(|(grant, _)| grant)
    }

    fn spec_now(&self, pass: &Pass) -> Arc<PassSpec> {
        if self.grants_now(pass).count() == pass.spec.grants.len() {
            return Arc::clone(&pass.spec);
        }
        Arc::new(PassSpec {
            grants: self.grants_now(pass).cloned().collect(),
            ..PassSpec::clone(&pass.spec)
        })
    }

    fn pass_view(&self, id: PassId) -> PassView {
        let pass = self.pass_record(id);
        PassView {
            spec: PassSpec::clone(&self.spec_now(pass)),
            id: pass.serial,
            revision: pass.revision,
            created_at_ms: pass.created_at_ms,
            created_by: pass.created_by.clone(),
            used_at_ms: pass.used_at_ms,
        }
    }

    pub(super) fn pass_create(
        &mut self,
        who: Who<'_>,
        spec: &PassSpec,
    ) -> Result<Outcome, Rejection> {
        let kind = spec.bearer.kind();
        let wall_ms = self.meta.clock.wall_ms();
        for tenant in spec.grants.iter().filter_map(Grant::tenant) {
            self.tenant_find(tenant)?;
        }
        let index = &self.index.passes;
        let named = index.names.get(&(kind, spec.name.clone())).copied();
        let known = index.bearers.get(&spec.bearer).copied();
        if let Some(id) = named.or(known) {
            let there = self.spec_now(self.pass_record(id));
            if *there == *spec {
                return Ok(Outcome::PassRepeated(Box::new(self.pass_view(id))));
            }
            let is_over = there.ends_at_ms.is_some_and(|end| end <= wall_ms);
            if !is_over || known.is_some_and(|known| known != id) {
                return Err(Rejection::AlreadyExists {
                    kind: match kind {
                        PassKind::Token => ObjectKind::Token,
                        PassKind::Binding => ObjectKind::Binding,
                    },
                    name: there.name.clone(),
                    field: String::from(if named.is_some() { "roles" } else { "name" }),
                });
            }
            self.revision_open();
            self.pass_remove(id);
        } else {
            let count = u64::try_from(self.index.passes.serials.len()).unwrap_or(u64::MAX);
            number_check("tokens and bindings", count.saturating_add(1), PASSES_MAX)?;
        }
        // Each that comes takes up to two along that ended long ago.
        for _ in 0..2 {
            let first = self.index.passes.ends.first().copied();
            if let Some((end, id)) = first
                && end.saturating_add(ENDED_KEPT_MS) < self.meta.clock.cautious_wall_ms()
            {
                self.revision_open();
                self.pass_remove(id);
            }
        }
        let id = self.pass_make(who, spec);
        Ok(Outcome::PassCreated(Box::new(self.pass_view(id))))
    }

    fn pass_make(&mut self, who: Who<'_>, spec: &PassSpec) -> PassId {
        let revision = self.revision_open();
        self.meta.serial = self.meta.serial.saturating_add(1);
        let serial = |grant: &Grant| {
            let id = grant.tenant().and_then(|name| self.tenant_find(name).ok());
            id.map_or(0, |id| self.tables.tenant(id).serial)
        };
        let tenants = spec.grants.iter().map(serial).collect();
        let id = self.pass_insert(Pass {
            spec: Arc::new(spec.clone()),
            tenants,
            serial: self.meta.serial,
            revision,
            created_at_ms: self.meta.clock.wall_ms(),
            created_by: Box::from(who.actor),
            used_at_ms: None,
        });
        let kind = match spec.bearer.kind() {
            PassKind::Token => EventKind::TokenCreated,
            PassKind::Binding => EventKind::BindingCreated,
        };
        self.pass_event(who, kind, &spec.name);
        id
    }

    pub(super) fn pass_delete(
        &mut self,
        who: Who<'_>,
        kind: PassKind,
        name: &Name,
    ) -> Result<Outcome, Rejection> {
        let id = self.index.passes.names.get(&(kind, name.clone())).copied();
        let id = id.ok_or_else(|| Rejection::PassNotFound {
            kind,
            name: name.clone(),
        })?;
        self.revision_open();
        let view = self.pass_view(id);
        self.pass_remove(id);
        let event = match kind {
            PassKind::Token => EventKind::TokenRevoked,
            PassKind::Binding => EventKind::BindingDeleted,
        };
        self.pass_event(who, event, name);
        Ok(Outcome::PassDeleted(Box::new(view)))
    }

    /// Its name stands where that of a pool does in other events.
    fn pass_event(&mut self, who: Who<'_>, kind: EventKind, name: &Name) {
        let name = self.text_intern(name.as_str());
        self.event_push(who, Happened::of(kind, None, name));
    }

    /// From here on only those are let in who have a pass; the first is an administrator's token. Happens once.
    pub(super) fn access_begin(&mut self, who: Who<'_>, hash: TokenHash) -> Outcome {
        if self.meta.access_since.is_none() || self.awaits_first_token() {
            let revision = self.revision_open();
            self.meta.access_since = Some(revision);
            self.admin_token(who, FIRST_TOKEN, hash);
        }
        Outcome::Done
    }

    /// Another administrator's token, for a cluster in which nobody has one any more.
    pub(super) fn access_recover(&mut self, who: Who<'_>, hash: TokenHash) -> Outcome {
        let is_new = !self.follows(Rule::RecoveryTokenOnce) || self.recovery_token_use(hash);
        if self.awaits_first_token() {
            return self.access_begin(who, hash);
        }
        if !is_new {
            return Outcome::Done;
        }
        self.admin_token(who, "recovery", hash);
        Outcome::Done
    }

    /// Records a recovery token as used, and returns whether it was unused.
    fn recovery_token_use(&mut self, hash: TokenHash) -> bool {
        let used = self.meta.recovery_tokens.as_deref().unwrap_or_default();
        if used.contains(&hash) {
            return false;
        }
        let forgotten = usize::from(used.len() >= RECOVERY_TOKENS_MAX);
        let used = used.iter().skip(forgotten).copied().chain([hash]).collect();
        self.revision_open();
        self.meta.recovery_tokens = Some(used);
        true
    }

    /// Makes the token, with a number behind the name where that is taken; one that is there stays.
    fn admin_token(&mut self, who: Who<'_>, name: &str, hash: TokenHash) {
        let bearer = Bearer::Token(hash);
        if self.index.passes.bearers.contains_key(&bearer) {
            return;
        }
        let taken = |name: &Name| {
            let key = (PassKind::Token, name.clone());
            self.index.passes.names.contains_key(&key)
        };
        let first = Name::new(name).ok();
        let next = self.meta.serial.saturating_add(1);
        let name = first
            .filter(|name| !taken(name))
            .or_else(|| Name::new(&alloc::format!("{name}-{next}")).ok())
            .expect("our own words are names");
        let spec = PassSpec {
            name,
            bearer,
            grants: vec![Grant::Role {
                role: Role::Admin,
                tenant: None,
            }],
            ends_at_ms: None,
        };
        self.pass_make(who, &spec);
    }

    /// Notes when passes were used; those that are gone meanwhile are left out.
    pub(super) fn passes_used(&mut self, uses: &[(u64, u64)]) -> Outcome {
        for (serial, at_ms) in uses {
            let Some(id) = self.index.passes.serials.get(serial).copied() else {
                continue;
            };
            let pass = self.pass_record(id);
            // A use may be noted after the clock that dated it was corrected.
            let is_corrected = !self.meta.corrections.is_empty();
            let latest_ms = is_corrected.then(|| self.meta.clock.wall_ms());
            let at_ms = latest_ms.unwrap_or(u64::MAX).min(*at_ms);
            if pass.used_at_ms < Some(at_ms) {
                let pass = Pass {
                    used_at_ms: Some(at_ms),
                    ..pass.clone()
                };
                self.revision_open();
                self.pass_replace(id, pass);
            }
        }
        Outcome::Done
    }

    /// What let a command in still stands, and covers it.
    pub(super) fn admit(
        &self,
        command: &Command,
        shown: Option<&ShownPass>,
    ) -> Result<(), Rejection> {
        let (Some(deed), Some(_)) = (command.deed(), self.meta.access_since) else {
            return Ok(());
        };
        let shown = shown.ok_or(Rejection::PassOver)?;
        let id = self.index.passes.serials.get(&shown.id);
        if id.is_none() && planted(Bug::RevokedTokenAccepted) {
            return Ok(());
        }
        let pass = self.pass_record(*id.ok_or(Rejection::PassOver)?);
        let tenant = command.tenant();
        let is_covered = self.grants_now(pass).any(|grant| match grant {
            Grant::Role { .. } => grant.covers(deed, tenant),
            Grant::Node(grant) => {
                let node = grant.node.as_ref().or(shown.node.as_ref());
                tenant == Some(&grant.tenant)
                    && node.is_some_and(|node| self.node_may(grant, node, command))
            }
        });
        if is_covered {
            Ok(())
        } else {
            Err(Rejection::NotPermitted {
                role: deed.role(),
                tenant: tenant.cloned(),
            })
        }
    }

    /// A machine does it for itself.
    fn node_may(&self, grant: &NodeGrant, node: &Name, command: &Command) -> bool {
        let tenant = &grant.tenant;
        let holds = |claim: &Name| self.node_holds(tenant, node, claim);
        let is_under = |owners: &OwnerMatch| match owners {
            OwnerMatch::Exact(owner) | OwnerMatch::Prefix(owner) => is_of_node(owner, node),
        };
        match command {
            Command::ClaimCreate(spec) => self.node_may_claim(grant, node, spec),
            Command::ClaimRelease(release)
            | Command::IfRevision {
                change: Guarded::ClaimRelease(release),
                ..
            } => holds(&release.name),
            Command::ClaimConfirm(confirm) => holds(&confirm.name),
            Command::ClaimRenew(renew) => holds(&renew.name),
            Command::Batch { operations, .. } => {
                operations.iter().all(|operation| match operation {
                    Operation::CreateClaim(spec) => self.node_may_claim(grant, node, spec),
                    Operation::ReleaseClaim(release) => holds(&release.name),
                })
            }
            Command::OwnerRelease(release) => match &release.what {
                OwnerHoldings::Owned(owned) => is_under(&owned.owners),
                OwnerHoldings::Listed(_) => false,
            },
            Command::OwnersReconcile(reconcile) => match &reconcile.scope {
                Scope::OwnerPrefix(prefix) => is_of_node(prefix, node),
                Scope::Labels(_) => false,
            },
            Command::PoolCreate(spec)
                if self.follows(Rule::NodeRoleListsFields) && !may_set_pool(spec) =>
            {
                false
            }
            Command::PoolCreate(spec) => match &spec.source {
                PoolSource::Root { .. } => grant.make_pools,
                PoolSource::Child { parent, .. } => {
                    let is_own = spec
                        .owner
                        .as_ref()
                        .is_some_and(|owner| is_of_node(owner, node));
                    is_own && self.node_may_use(grant, node, parent)
                }
            },
            Command::RecoveryReport(report) => report.node == *node,
            Command::PoolDelete { pool, .. } => self.node_has_pool(tenant, node, pool),
            _ => false,
        }
    }

    fn node_may_claim(&self, grant: &NodeGrant, node: &Name, spec: &ClaimSpec) -> bool {
        let is_own = spec
            .owner
            .as_ref()
            .is_some_and(|owner| is_of_node(owner, node));
        let is_from_there = match &spec.from {
            ClaimFrom::Pool(pool) => self.node_may_use(grant, node, pool),
            ClaimFrom::Selector(_) => grant.pools.is_empty(),
        };
        let of_another = |block: &NodeBlock| block.node != *node;
        if spec.node_block.as_deref().is_some_and(of_another) {
            return false;
        }
        if self.follows(Rule::NodeRoleListsFields) && !may_set_claim(spec) {
            return false;
        }
        // A repeat under a name that somebody else has would show what he holds.
        is_own && is_from_there && self.node_holds(&grant.tenant, node, &spec.name)
    }

    fn node_may_use(&self, grant: &NodeGrant, node: &Name, pool: &PoolRef) -> bool {
        let is_near = pool.tenant.as_ref().is_none_or(|of| *of == grant.tenant);
        if !is_near && self.follows(Rule::NodeRoleListsFields) {
            // A list names pools of the grant's tenant. Whether the pool is shared is checked as for any caller.
            return grant.pools.is_empty();
        }
        let is_named = grant.pools.is_empty() || grant.pools.contains(&pool.name);
        is_near && (is_named || self.node_has_pool(&grant.tenant, node, &pool.name))
    }

    fn node_has_pool(&self, tenant: &Name, node: &Name, pool: &Name) -> bool {
        self.pool_get(tenant, pool).is_ok_and(|id| {
            let owner = self.tables.pool(id).spec.owner.as_ref();
            owner.is_some_and(|owner| is_of_node(owner, node))
        })
    }

    /// The caller may read the whole tenant, or is that host.
    pub(super) fn may_see_host(&self, caller: &ShownPass, tenant: &Name, host: &Name) -> bool {
        let id = self.index.passes.serials.get(&caller.id);
        let mut grants = id
            .into_iter()
            .flat_map(|id| self.grants_now(self.pass_record(*id)));
        grants.any(|grant| match grant {
            Grant::Role { .. } => grant.covers(Deed::Look, Some(tenant)),
            Grant::Node(grant) => grant.node.as_ref().or(caller.node.as_ref()) == Some(host),
        })
    }

    /// The claim belongs to the machine, or there is none of that name.
    pub fn node_holds(&self, tenant: &Name, node: &Name, claim: &Name) -> bool {
        let id = self.tenant_find(tenant).ok();
        let id = id.and_then(|tenant| self.claim_find(tenant, claim));
        let claim = id.and_then(|id| self.tables.hold(id).claim());
        claim.is_none_or(|claim| claim.owner().is_some_and(|owner| is_of_node(owner, node)))
    }
}

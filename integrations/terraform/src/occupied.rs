//! Checks, during the plan, a create whose addresses are in use. The same plan may destroy the addresses' holder, and
//! Terraform plans the create and the destroy in either order. So the plan fails only if that destroy would not help,
//! because ipamd would keep the block for its old holder.

use std::collections::BTreeSet;

use api::problem::{Code, Problem};
use ipam_types::prefix::Prefix;
use serde_json::Value;

use crate::attributes::ResourceKind;
use crate::convert::{build_create_request, parse_cidr_or_address, tenant_qualified_name};
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::holders::{Holder, hidden_holder_count, list_holders};
use crate::marker;
use crate::pool_of_block::needs_pool;
use crate::private::ResourcePrivateState;
use crate::remote::RemoteObject;
use crate::session::{ProviderSession, parse_name_attribute};
use crate::value::is_fully_known;

const KEPT_SUMMARY: &str = "A released block is kept for its holder";
const FREEING_ADVICE: &str = "To free the block at once instead, first apply grace_seconds = 0 and reclaim_policy = \"Delete\" on \
                              the old claim, without any other change.";

/// A claim that the plan creates.
struct NewClaim<'a> {
    session: &'a ProviderSession,
    config: &'a Value,
    planned: &'a Value,
}

/// Fails if a new claim cannot get its addresses even after their release, and warns if a new pool may not get its addresses.
/// `private` has a ticket if the create is the second half of a replacement. `changing` has the IDs of the tenants and pools that
/// the plan changes, which a dry run cannot take into account.
pub(crate) async fn check_create(
    session: &ProviderSession,
    kind: ResourceKind,
    config: &Value,
    planned: &Value,
    private: &ResourcePrivateState,
    changing: &BTreeSet<String>,
) -> Result<Option<Diagnostic>, Diagnostic> {
    match kind {
        ResourceKind::Pool => Ok(pool_overlap_warning(session, config, planned).await),
        // Check only a claim with an exact block, or a replacement. Most creates ask for any block and follow no
        // destroy, so a dry run for each would only slow the plan.
        ResourceKind::Claim if config["cidr"].is_string() || private.ticket.is_some() => {
            let claim = NewClaim {
                session,
                config,
                planned,
            };
            // Let the plan pass if a request for this check fails, since that proves nothing. For example, the role
            // `viewer` may not make a dry run.
            match claim.refusal(changing).await {
                Ok(Some(refusal)) => Err(refusal),
                Ok(None) | Err(_) => Ok(None),
            }
        }
        ResourceKind::Claim | ResourceKind::Tenant => Ok(None),
    }
}

impl NewClaim<'_> {
    async fn refusal(
        &self,
        changing: &BTreeSet<String>,
    ) -> Result<Option<Diagnostic>, ProviderError> {
        let config = self.config;
        let exact = parse_cidr_or_address(&config["cidr"]);
        let deciding = ["name", "owner", "pool", "cidr", "prefix_length"];
        if !deciding.iter().all(|name| is_fully_known(&config[*name])) {
            return Ok(None);
        }
        let mut trial = self.planned.clone();
        // Use a random name for the dry run. Under the name of an existing claim, ipamd would compare the request with
        // that claim, and not look at the block.
        if exact.is_some() || config["name"].is_null() {
            trial["name"] = format!("dry-run-{}", marker::random_suffix()).into();
        }
        let claim = RemoteObject::from_attributes(self.session, ResourceKind::Claim, &trial)?;
        let request = build_create_request(ResourceKind::Claim, &trial);
        let pool_id = tenant_qualified_name(claim.tenant.as_str(), &config["pool"]);
        let is_pool_settled = match &pool_id {
            Some(id) => !changing.contains(id),
            None => needs_pool(&request) && is_fully_known(config) && changing.is_empty(),
        };
        if !is_pool_settled {
            return Ok(None);
        }
        let Err(failure) = claim.dry_run_create(request).await else {
            return Ok(None);
        };
        match (failure.code(), failure.problem(), exact, pool_id) {
            (Some(Code::AddressTaken), Some(problem), Some(block), _) => {
                self.exact_block_refusal(&claim, problem, block).await
            }
            (Some(Code::PoolExhausted), _, None, Some(id)) => self.full_pool_refusal(&id).await,
            _ => Ok(None),
        }
    }

    async fn exact_block_refusal(
        &self,
        claim: &RemoteObject<'_>,
        problem: &Problem,
        block: Prefix,
    ) -> Result<Option<Diagnostic>, ProviderError> {
        // Do not refuse a block that is already released, because it may be free by the time of the apply.
        let held = problem.held().filter(|held| !held.awaits_reclaim());
        let Some((name, held)) = held.and_then(|held| Some((held.claim.clone()?, held))) else {
            return Ok(None);
        };
        let pool_tenant = held.pool.tenant.as_deref().unwrap_or(claim.tenant.as_str());
        let pool_id = format!("{pool_tenant}/{}", held.pool.name);
        let pool = self.remote_pool(&pool_id)?.fetch().await?;
        let remote = RemoteObject {
            name,
            ..claim.clone()
        };
        let holder = Holder {
            kind: ResourceKind::Claim,
            object: remote.fetch().await?,
        };
        let (name, held) = (&remote.name, held.cidr.0);
        if !holder.is_kept_after_release(&pool)
            || (held == block && self.is_same_holder(&holder, &pool))
        {
            return Ok(None);
        }
        let keeping = if held != block {
            "A kept block returns only whole.".to_owned()
        } else if self.config["name"].is_null() {
            "Each create generates another name, so set owner, and apply that first, to get the block back. The pool must not \
             have return_by_name."
                .to_owned()
        } else if self.config["name"] == name.as_str() {
            "To get the block back, configure the owner that the claim has now.".to_owned()
        } else {
            rename_advice(&format!("\"{name}\""))
        };
        let detail = format!(
            "The claim {name} has {held}. Even if this plan releases that claim, ipamd keeps the block for it, for a grace period \
             or under the policy Retain, so this claim cannot get {block}. {keeping} {FREEING_ADVICE}"
        );
        Ok(Some(
            Diagnostic::new(KEPT_SUMMARY, detail).at_attribute("cidr"),
        ))
    }

    /// Returns the error for a new claim in a full pool, or `None` if releasing one of the pool's holders could make
    /// room. This plan may destroy any of those holders.
    async fn full_pool_refusal(&self, pool_id: &str) -> Result<Option<Diagnostic>, ProviderError> {
        let remote = self.remote_pool(pool_id)?;
        let (pool, holders) = (remote.fetch().await?, list_holders(&remote).await?);
        let may_make_room = |holder: &Holder| {
            !holder.is_kept_after_release(&pool) || self.is_same_holder(holder, &pool)
        };
        if hidden_holder_count(&pool, &holders) > 0 || holders.iter().any(may_make_room) {
            return Ok(None);
        }
        let detail = format!(
            "The pool {pool_id} has no free block for this claim. The destroy frees none, because ipamd keeps each released block \
             for its holder, for a grace period or under the policy Retain. {} {FREEING_ADVICE}",
            rename_advice("its old name")
        );
        Ok(Some(
            Diagnostic::new(KEPT_SUMMARY, detail).at_attribute("pool"),
        ))
    }

    /// Whether ipamd would return the holder's released block to the new claim. This repeats the logic of the
    /// allocator's `find_reusable_grace_block`. A generated name and its generated owner are null in the configuration,
    /// and match no holder.
    fn is_same_holder(&self, holder: &Holder, pool: &Value) -> bool {
        let owner = &self.config["owner"];
        let needs_name = owner.is_null() || pool["returnByName"] == true;
        holder.object["owner"] == *owner
            && (!needs_name || holder.object["name"] == self.config["name"])
    }

    fn remote_pool(&self, id: &str) -> Result<RemoteObject<'_>, Diagnostic> {
        let (tenant, name) = id.split_once('/').unwrap_or_default();
        Ok(RemoteObject {
            session: self.session,
            kind: ResourceKind::Pool,
            tenant: parse_name_attribute("pool", &tenant.into())?,
            name: parse_name_attribute("pool", &name.into())?,
        })
    }
}

fn rename_advice(old_name: &str) -> String {
    format!(
        "To rename a claim and keep its block, set previous_name to {old_name}, and add a moved block if its resource or key changes."
    )
}

/// Warns of a new root pool that overlaps an existing pool. This is not an error, because the same plan may shrink or
/// destroy the existing pool.
async fn pool_overlap_warning(
    session: &ProviderSession,
    config: &Value,
    planned: &Value,
) -> Option<Diagnostic> {
    if !config["parent"].is_null() || !is_fully_known(&config["space"]) {
        return None;
    }
    let remote = RemoteObject::from_attributes(session, ResourceKind::Pool, planned).ok()?;
    let request = build_create_request(ResourceKind::Pool, planned);
    let failure = remote.dry_run_create(request).await.err()?;
    let problem = failure
        .problem()
        .filter(|_| failure.code() == Some(Code::CidrOverlap))?;
    let detail = format!(
        "{problem} If this plan removes or shrinks the other pool, apply that change first, because Terraform may create this \
         pool earlier. Otherwise the apply fails, even if it has released other addresses."
    );
    let summary = format!("The create of the pool {} may fail", remote.id());
    Some(Diagnostic::new(summary, detail).at_attribute("cidrs"))
}

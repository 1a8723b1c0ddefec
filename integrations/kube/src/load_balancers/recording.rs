//! Keeps the claims in line with the Services: claims the addresses in use, updates each claim's holder and labels, and
//! releases unused claims.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use anyhow::Result;
use api::fields::Labels;
use api::host_labels::DNS_NAME_LABEL;
use api::requests::{ClaimCreate, ClaimRelease};
use api::views::Claim;
use futures::{StreamExt, TryStreamExt, stream};
use ipam_types::prefix::{Family, Prefix};
use ipam_types::view::{Phase, Purpose};
use serde_json::json;

use super::comparison::Comparison;
use super::metrics;
use super::records::{Claims, ServiceClaim, claim_request, send_claims};
use super::refusal::{Reason, Refusal, RefusedRequests};
use crate::log::log_to_stderr;
use crate::reconcile::requests::{ClusterClient, REQUESTS_IN_FLIGHT_MAX, split_refusal};

/// The change that is needed to bring the claim of an address in use up to date.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Correction {
    /// Claim the address. Its claim is missing or comes from a backup, so ipamd could give the address to another
    /// holder.
    Record,
    /// Replace the claim with a claim of the Service or sharing group that should hold the address, in one atomic
    /// write. This needs a consistent read of the Services.
    Transfer,
    Relabel,
}

#[derive(Debug, Default)]
pub(super) struct Recorder {
    pub(super) refused: RefusedRequests<(IpAddr, Correction)>,
    /// The first revision after the restore, while a recovery is active. `None` at any other time.
    restore_revision: Option<u64>,
    /// The generations of the claims that the controller has confirmed during this recovery. They are tracked here
    /// because, in a pool that is open again, a confirmation does not change the claim's revision.
    confirmed: BTreeSet<u64>,
}

impl Recorder {
    pub(super) fn follow_recovery(&mut self, restore_revision: Option<u64>) {
        if restore_revision != self.restore_revision {
            (self.restore_revision, self.confirmed) = (restore_revision, BTreeSet::new());
        }
    }

    pub(super) fn corrections(
        &self,
        view: &Comparison<'_>,
        claims: &Claims,
    ) -> BTreeMap<IpAddr, Correction> {
        let corrections = view.used_addresses().filter_map(|address| {
            let Some(claim) = claims.by_address.get(&address) else {
                return view
                    .pools
                    .containing(address)
                    .map(|_| (address, Correction::Record));
            };
            let correction = if Some(claim.revision) < self.restore_revision
                && !self.confirmed.contains(&claim.generation)
            {
                Correction::Record
            } else if view.rightful_holder(claims, address) != Some(&claim.holder)
                || !claim.has_manager
            {
                Correction::Transfer
            } else if view.labels(&claim.holder, view.users(address), claim.labels.clone())
                != claim.labels
            {
                Correction::Relabel
            } else {
                return None;
            };
            Some((address, correction))
        });
        corrections.collect()
    }

    /// Sends the corrections to ipamd, and updates `claims`. Returns false if `claims` may be outdated. Each address
    /// has its own request, so that a refusal affects no other address.
    pub(super) async fn correct(
        &mut self,
        ipamd: ClusterClient<'_>,
        view: &Comparison<'_>,
        claims: &mut Claims,
        corrections: &BTreeMap<IpAddr, Correction>,
    ) -> Result<bool> {
        self.refused
            .retain(|(address, correction)| corrections.get(address) == Some(correction));
        let mut new_names = BTreeSet::new();
        let untried = corrections
            .iter()
            .map(|(address, correction)| (*address, *correction));
        let untried = untried.filter(|key| self.refused.get(key).is_none());
        let requests = untried
            .filter_map(|key| Some((key, corrected_claim(view, claims, key, &mut new_names)?)));
        let sent = stream::iter(requests).map(async |(key, request)| {
            let claim = claims.by_address.get(&key.0);
            if self.restore_revision.is_some()
                && claim.is_none()
                && let Some(refusal) = protect_restored_holder(ipamd, view, key.0).await?
            {
                return Ok((key, Err(refusal)));
            }
            let result = send_correction(ipamd, claim, key.1, request).await?;
            anyhow::Ok((key, result))
        });
        let results: Vec<_> = sent.buffered(REQUESTS_IN_FLIGHT_MAX).try_collect().await?;
        let mut is_current = true;
        for (key, result) in results {
            match result {
                Ok(written) => {
                    for claim in written {
                        self.confirmed
                            .extend(self.restore_revision.and(Some(claim.status.generation)));
                        claims.add(ipamd.cluster, claim);
                    }
                }
                Err(refusal) => is_current &= self.refused.add(key, refusal),
            }
        }
        Ok(is_current)
    }

    /// Returns a warning for each existing claim whose holder or labels ipamd has refused to update. A refusal because
    /// the pool is closed is expected, and gets no warning.
    pub(super) fn warnings(&self, corrections: &BTreeMap<IpAddr, Correction>) -> Vec<String> {
        let updates = corrections
            .iter()
            .filter(|(_, it)| **it != Correction::Record);
        let warnings = updates.filter_map(|(address, correction)| {
            let refusal = self
                .refused
                .get(&(*address, *correction))
                .filter(|it| it.reason != Reason::PoolClosed)?;
            Some(format!(
                "cannot update the claim of {address}: {}",
                refusal.message
            ))
        });
        warnings.collect()
    }
}

fn corrected_claim(
    view: &Comparison<'_>,
    claims: &Claims,
    (address, correction): (IpAddr, Correction),
    new_names: &mut BTreeSet<String>,
) -> Option<ClaimCreate> {
    let (cluster, holder) = (view.cluster, view.rightful_holder(claims, address)?);
    let mut new_name = || {
        claims
            .free_names(cluster, holder, Family::of(address))
            .find(|it| new_names.insert(it.clone()))
    };
    let mut request = match claims.by_address.get(&address) {
        Some(claim) if correction != Correction::Transfer => claim.repetition(cluster),
        Some(claim) => ClaimCreate {
            name: if claim.holder == *holder {
                Some(claim.name.to_string())
            } else {
                new_name()
            },
            labels: claim.labels.clone(),
            annotations: claim.annotations.clone(),
            description: claim.description.clone(),
            ..claim_request(cluster, holder, claim.pool.clone(), Some(address))
        },
        None => ClaimCreate {
            name: new_name(),
            ..claim_request(
                cluster,
                holder,
                view.pools.containing(address)?.name.as_str().into(),
                Some(address),
            )
        },
    };
    request.labels = view.labels(holder, view.users(address), request.labels);
    request.recovery = true;
    Some(request)
}

/// Returns a refusal if, after a restore, another claim from the backup has an address that a Service uses.
///
/// A recovery claim would replace that claim. That is right only if the Service's status shows that the lost ipamd
/// cluster had given it the address. Otherwise both holders may be using the address.
async fn protect_restored_holder(
    ipamd: ClusterClient<'_>,
    view: &Comparison<'_>,
    address: IpAddr,
) -> Result<Option<Refusal>> {
    if view
        .users(address)
        .iter()
        .any(|it| it.had_claim_for(address))
    {
        return Ok(None);
    }
    let space = view
        .pools
        .containing(address)
        .and_then(|it| it.space.as_ref());
    let lookup = ipamd
        .client
        .lookup_show(ipamd.tenant, Prefix::single(address), space)
        .await;
    Ok(match split_refusal(lookup)? {
        Ok(found) => {
            let held = found
                .body
                .allocation
                .filter(|it| it.purpose == Purpose::Claim && it.phase != Phase::Released);
            held.as_ref().map(Refusal::address_taken)
        }
        Err(problem) => Some(Refusal::of_problem(&problem)),
    })
}

async fn send_correction(
    ipamd: ClusterClient<'_>,
    claim: Option<&ServiceClaim>,
    correction: Correction,
    request: ClaimCreate,
) -> Result<Result<Vec<Claim>, Refusal>> {
    let replaced = match (correction, claim) {
        (Correction::Relabel, Some(claim)) => return relabel(ipamd, claim, &request.labels).await,
        (Correction::Transfer, Some(claim)) => Some(ClaimRelease {
            name: claim.name.to_string(),
            generation: Some(claim.generation),
        }),
        _ => None,
    };
    send_claims(ipamd, replaced, vec![request]).await
}

/// Changes a claim's labels to `labels`. Sends only the changed labels, because an operator may have edited others
/// since the claims were listed.
async fn relabel(
    ipamd: ClusterClient<'_>,
    claim: &ServiceClaim,
    labels: &Labels,
) -> Result<Result<Vec<Claim>, Refusal>> {
    let keys = labels.0.keys().map(String::as_str).chain([DNS_NAME_LABEL]);
    let changed = keys.filter(|key| labels.0.get(*key) != claim.labels.0.get(*key));
    let patch =
        json!({"labels": changed.map(|key| (key, labels.0.get(key))).collect::<BTreeMap<_, _>>()});
    let edited = split_refusal(
        ipamd
            .client
            .claim_edit(ipamd.tenant, &claim.name, &patch)
            .await,
    )?;
    Ok(edited
        .map(|it| vec![it.body])
        .map_err(|problem| Refusal::of_problem(&problem)))
}

/// Releases the claims that a consistent read has shown to be unused. Returns the refusals.
pub(super) async fn release_claims(
    ipamd: ClusterClient<'_>,
    claims: &mut Claims,
    mut unused: Vec<ServiceClaim>,
) -> Result<Vec<String>> {
    // Release each holder's newest claim last, because a holder gets back the address that was released last.
    unused.sort_by_key(|it| (it.holder.clone(), it.generation));
    let of_holders =
        stream::iter(unused.chunk_by(|one, other| one.holder == other.holder)).map(async |own| {
            let mut results = Vec::new();
            for claim in own {
                results.push((claim, ipamd.release(&claim.name, claim.generation).await?));
            }
            anyhow::Ok(results)
        });
    let mut refusals = Vec::new();
    for (claim, result) in of_holders
        .buffered(REQUESTS_IN_FLIGHT_MAX)
        .try_concat()
        .await?
    {
        let (address, holder) = (claim.address, &claim.holder.0);
        if let Ok(true) = result {
            log_to_stderr(&format!("{holder}: released {address}"));
            metrics::count_release();
        }
        match result {
            Ok(_) => claims.remove(address),
            Err(problem) => {
                refusals.push(format!("cannot release {address} of {holder}: {problem}"));
            }
        }
    }
    Ok(refusals)
}

//! Makes the claims follow the Services: records addresses, gives claims their current holder and labels, and releases the rest.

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

/// What the claim of an address in use needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Correction {
    /// It is missing, or from a backup, so that ipamd could give the address to another holder.
    Record,
    /// It is replaced by one of the rightful holder, in one write. This needs a consistent read of the Services.
    Transfer,
    Relabel,
}

#[derive(Debug, Default)]
pub(super) struct Recorder {
    pub(super) refused: RefusedRequests<(IpAddr, Correction)>,
    /// During a recovery: the first revision after the restore.
    restore_revision: Option<u64>,
    /// The generations that were confirmed. In a pool that is open again, that changes no revision.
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

    /// Returns false if the claims may be outdated. Each address has its own request, so that no refusal hits another.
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

    /// Why claims that do hold their addresses are out of date. A closed pool allows no edit, which needs no warning.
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

/// A recovery claim would replace the backup's holder. That is right only if a status shows that the lost cluster had given the
/// address to the Service. Otherwise both may be using it.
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

/// Sends only the difference, because an operator may have edited other labels since the claims were listed.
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
    // A holder gets back the address that was released last, so its newest claim goes last.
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

//! Response types for a reconcile: the holders missing from the live list, and the blocks released.

use ipam_types::name::Name;
use ipam_types::reconcile::{self, SuspectHolder};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::fields::PoolRef;
use crate::scalar::Cidr;

/// The result of a reconcile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Reconciled {
    /// The first 1,000 suspects: holders that are missing from the live list, but whose blocks are not released yet.
    pub suspects: Vec<Suspect>,
    /// The total number of suspects, including those that `suspects` does not list.
    pub suspects_total: u64,
    /// The allocations that the reconcile released, in order of address.
    pub released: Vec<ReleasedHolding>,
    /// The entries of the live list that hold no block.
    pub missing: Vec<String>,
    /// Whether the request repeated the latest epoch, and so changed nothing.
    pub repeated: bool,
    /// The revision after this request.
    pub revision: u64,
}

/// A holder that is missing from the live list: an owner, or a claim without an owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Suspect {
    /// The missing owner. Absent if the suspect is a claim without an owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The name of the missing claim. Present only if the claim has no owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = crate::inline_schemas::Name)]
    pub claim: Option<Name>,
    /// The number of blocks that the suspect holds in the reconcile's scope.
    pub blocks: u64,
    /// The number of reconcile requests from which the suspect has been missing.
    pub sightings: u32,
    /// How long the suspect has been missing, in seconds of the replicated clock.
    pub suspect_for_seconds: u64,
}

/// A released allocation with its holder. The format is that of `holdings` in `owners/release`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReleasedHolding {
    /// The released block.
    pub cidr: Cidr,
    /// The block's address space (routing domain).
    #[schema(value_type = crate::inline_schemas::Name)]
    pub space: Name,
    /// The allocation's generation.
    pub generation: u64,
    /// The name of the released claim.
    #[schema(value_type = crate::inline_schemas::Name)]
    pub claim: Name,
    /// The released claim's owner. Absent if the claim had none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The pool that the block is from.
    pub pool: PoolRef,
}

impl Reconciled {
    /// Builds the response at a revision, for a caller in tenant `own`.
    pub fn of(reconciled: &reconcile::Reconciled, own: Option<&Name>, revision: u64) -> Self {
        let released = reconciled.released.iter();
        Self {
            suspects: reconciled.suspects.iter().map(Suspect::from).collect(),
            suspects_total: reconciled.suspects_total,
            released: released
                .map(|one| ReleasedHolding::from_view(one, own))
                .collect(),
            missing: reconciled.missing.iter().map(ToString::to_string).collect(),
            repeated: reconciled.repeated,
            revision,
        }
    }
}

impl From<&reconcile::SuspectView> for Suspect {
    fn from(view: &reconcile::SuspectView) -> Self {
        let (owner, claim) = match &view.holder {
            SuspectHolder::Owner(owner) => (Some(owner.to_string()), None),
            SuspectHolder::Claim(name) => (None, Some(name.clone())),
        };
        Self {
            owner,
            claim,
            blocks: view.blocks,
            sightings: view.sightings,
            suspect_for_seconds: view.age_ms / 1_000,
        }
    }
}

impl ReleasedHolding {
    fn from_view(holding: &reconcile::ReleasedHolding, own: Option<&Name>) -> Self {
        Self {
            cidr: Cidr(holding.cidr),
            space: holding.space.clone(),
            generation: holding.generation,
            claim: holding.claim.clone(),
            owner: holding.owner.as_ref().map(ToString::to_string),
            pool: match own {
                Some(own) => PoolRef::relative_to_tenant(own, &holding.pool_tenant, &holding.pool),
                None => PoolRef {
                    tenant: Some(holding.pool_tenant.to_string()),
                    name: holding.pool.to_string(),
                },
            },
        }
    }
}

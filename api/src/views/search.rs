//! Response types for the text search over tenants, pools and claims.

use ipam_types::history::ChangeView;
use ipam_types::name::{Name, Owner};
use ipam_types::search::Found;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::change_log::change_type;
use crate::fields::{Labels, PoolRef};
use crate::scalar::{Cidr, Time};

/// What kind of object was found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum FoundKind {
    /// A tenant.
    Tenant,
    /// A pool.
    Pool,
    /// A claim.
    Claim,
}

/// A search result: a summary of the object, with the names needed to fetch it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SearchHit {
    /// Whether the object that was found is a tenant, a pool or a claim.
    pub kind: FoundKind,
    /// The tenant that owns the object. For a tenant, this is its own name.
    #[schema(value_type = String)]
    pub tenant: Name,
    /// The object's name.
    #[schema(value_type = String)]
    pub name: Name,
    /// The CIDRs of a pool, or the block of a claim. Empty for a tenant.
    #[serde(default)]
    pub cidrs: Vec<Cidr>,
    /// The pool's address space (routing domain). Present only for a pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub space: Option<Name>,
    /// The pool that the claim's block is from. Present only for a claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<PoolRef>,
    /// The `owner` of the claim or pool. Absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub owner: Option<Owner>,
    /// The object's description. Absent if it has none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// The object's labels.
    #[serde(default)]
    pub labels: Labels,
    /// The object's annotations. Absent if it has none.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub annotations: Labels,
    /// When the object stopped having the values that are shown. Present only in a result from the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Time>,
    /// The change that ended the values that are shown, as its `type` in the change log, such as `released` or
    /// `edited`. Present only in a result from the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_by: Option<String>,
    /// The generation of the claim's allocation. Present only for a claim from the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
}

impl SearchHit {
    /// Builds a search result from the history. `change` is the event that ended the found values. It can be `None`,
    /// because a released block may be kept for longer than the event of its release.
    pub fn past(found: &Found, change: Option<&ChangeView>) -> Self {
        let claim = match found {
            Found::Claim(view) => Some(view),
            Found::Tenant(_) | Found::Pool(_) => None,
        };
        let without_event = match claim.map(|it| it.moved) {
            Some(Some(true)) => "moved",
            Some(_) => "released",
            None => "edited",
        };
        Self {
            until: change
                .map(|it| it.at_ms)
                .or_else(|| claim?.released_at_ms)
                .map(Time),
            ended_by: Some(change.map_or(without_event, change_type).to_owned()),
            generation: claim.map(|it| it.generation),
            ..Self::from(found)
        }
    }
}

impl From<&Found> for SearchHit {
    fn from(found: &Found) -> Self {
        // Builds a hit with the fields that tenants, pools and claims all have.
        macro_rules! hit {
            ($kind:ident, $tenant:expr, $spec:expr) => {
                Self {
                    kind: FoundKind::$kind,
                    tenant: $tenant.clone(),
                    name: $spec.name.clone(),
                    cidrs: Vec::new(),
                    space: None,
                    pool: None,
                    owner: None,
                    until: None,
                    ended_by: None,
                    generation: None,
                    description: $spec.description.to_string(),
                    labels: Labels::from(&$spec.labels),
                    annotations: Labels::from(&$spec.annotations),
                }
            };
        }
        match found {
            Found::Tenant(view) => hit!(Tenant, view.spec.name, view.spec),
            Found::Pool(view) => Self {
                cidrs: view.cidrs.iter().map(|block| Cidr(block.cidr)).collect(),
                space: Some(view.space.clone()),
                owner: view.spec.owner.clone(),
                ..hit!(Pool, view.spec.tenant, view.spec)
            },
            Found::Claim(view) => {
                let spec = &view.spec;
                let pool = PoolRef::relative_to_tenant(&spec.tenant, &view.pool_tenant, &view.pool);
                Self {
                    cidrs: vec![Cidr(view.block)],
                    pool: Some(pool),
                    owner: spec.owner.clone(),
                    ..hit!(Claim, spec.tenant, spec)
                }
            }
        }
    }
}

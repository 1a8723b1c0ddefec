//! The class resource: the fields shared by requests and responses, and the class's status.

use ipam_types::class::ClassView;
use ipam_types::lifecycle::ReclaimPolicy;
use ipam_types::name::Name;
use ipam_types::prefix::Family;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::fields::{Labels, Reservations};
use crate::resource::resource;
use crate::scalar::Time;

resource! {
    /// A request to create a class: a kind of address that claims request instead of naming a pool. Repeating it with the same
    /// content returns 200.
    request ClassCreate {
        /// Its name, unique in its tenant.
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: String,
        /// The address family of its blocks. Required. Immutable.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(value_type = crate::inline_schemas::Family, required)]
        pub family: Option<Family>,
    }
    /// A class. The top-level fields are its configuration; `status` has its usage.
    view Class {
        /// Its name, unique in its tenant.
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: Name,
        /// The address family of its blocks.
        #[schema(value_type = crate::inline_schemas::Family)]
        pub family: Family,
    } status ClassStatus;

    /// The class from whose pools it allocates, which needs `poolPer`. Without a parent, it allocates from the pools that list
    /// it in `classes`. Immutable.
    #[schema(value_type = Option<String>)]
    parent: Option<String> as Option<Name>,
    /// Roles of a scope. The class has one pool for each combination of their values and those of its parent's roles, which is
    /// carved on first use. The role `project` stands for the tenant. Immutable.
    pool_per: Vec<String>,
    /// Further roles that a claim must state. Each must be in `poolPer` of this class or a class above it. Immutable.
    unique_within: Vec<String>,
    /// The smallest prefix length (the largest block) that a claim may ask for.
    min_prefix_length: Option<u8>,
    /// The largest prefix length (the smallest block) that a claim may ask for.
    max_prefix_length: Option<u8>,
    /// The prefix length of its pools, and of a claim that specifies none. Defaults to `minPrefixLength` if that equals
    /// `maxPrefixLength`.
    default_prefix_length: Option<u8>,
    /// Blocks at the ends of each new pool of the class that are never allocated. Needs `poolPer`.
    reservations: Option<Reservations>,
    /// The reclaim policy of a new claim that sets none. Defaults to the pool's.
    #[schema(value_type = crate::inline_schemas::ReclaimPolicy)]
    reclaim_policy: Option<ReclaimPolicy>,
    /// How long a block that is released under `Retain` is kept, at most the pool's `maxRetentionSeconds`. Without either, it is
    /// kept until it is reclaimed.
    retention_seconds: Option<u32>,
    /// It serves claims that name only its family. If there are several, the first by name does.
    default: bool,
    /// Its labels.
    labels: Labels as always Labels,
    /// Its annotations.
    annotations: Labels,
    /// A description of at most 1,024 bytes.
    description: String,
}

/// The status of a class.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClassStatus {
    /// The roles that the scope of a claim for a block must have.
    pub required_roles: Vec<String>,
    /// The number of pools that offer the class, or the top class of its chain.
    pub offering_pools: u64,
    /// The number of pools that were carved for it.
    pub carved_pools: u64,
    /// The number of its claims, including released ones whose blocks are kept.
    pub claims: u64,
    /// The revision of its last change.
    pub revision: u64,
    /// When it was created.
    pub created_at: Time,
    /// When it was last edited.
    pub updated_at: Time,
}

impl From<&ClassView> for Class {
    fn from(view: &ClassView) -> Self {
        let spec = &view.spec;
        let texts = |names: &[Name]| -> Vec<String> { names.iter().map(Name::to_string).collect() };
        Self {
            name: spec.name.clone(),
            family: spec.family,
            parent: spec.parent.clone(),
            pool_per: texts(&spec.pool_per),
            unique_within: texts(&spec.unique_within),
            min_prefix_length: spec.min_prefix_length,
            max_prefix_length: spec.max_prefix_length,
            default_prefix_length: spec.default_prefix_length,
            reservations: spec.reservations.map(Into::into),
            reclaim_policy: spec.reclaim_policy,
            retention_seconds: spec.retention_seconds,
            default: spec.is_default,
            labels: Labels::from(&spec.labels),
            annotations: Labels::from(&spec.annotations),
            description: spec.description.to_string(),
            status: ClassStatus {
                required_roles: texts(&view.required_roles),
                offering_pools: view.offering_pools,
                carved_pools: view.carved_pools,
                claims: view.claims,
                revision: view.revision,
                created_at: Time(view.created_at_ms),
                updated_at: Time(view.updated_at_ms),
            },
        }
    }
}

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
        /// The class's name, unique in its tenant.
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: String,
        /// The address family of the class's blocks. Required. Immutable.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(value_type = crate::inline_schemas::Family, required)]
        pub family: Option<Family>,
    }
    /// A class. The top-level fields are its configuration; `status` has its usage.
    view Class {
        /// The class's name, unique in its tenant.
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: Name,
        /// The address family of the class's blocks.
        #[schema(value_type = crate::inline_schemas::Family)]
        pub family: Family,
    } status ClassStatus;

    /// The parent class, from whose pools this class allocates. The parent must have `poolPer`. A class without a
    /// parent allocates from the pools that list it in their `classes`. Immutable.
    #[schema(value_type = Option<String>)]
    parent: Option<String> as Option<Name>,
    /// The scope roles, such as `location`, by which the class divides its addresses into pools. The class has one pool
    /// for each combination of values of these roles and its parent's roles, and creates the pool when a claim first
    /// needs it. The role `project` stands for the tenant. Immutable.
    pool_per: Vec<String>,
    /// Further scope roles that a claim's `scope` must have. Each must be in `poolPer` of this class or an ancestor
    /// class. Immutable.
    unique_within: Vec<String>,
    /// The smallest prefix length (the largest block) that a claim may ask for.
    min_prefix_length: Option<u8>,
    /// The largest prefix length (the smallest block) that a claim may ask for.
    max_prefix_length: Option<u8>,
    /// The prefix length of the pools that are created for the class, and of a claim that specifies none. Defaults to
    /// `minPrefixLength` if that equals `maxPrefixLength`.
    default_prefix_length: Option<u8>,
    /// Blocks at the ends of each new pool of the class that are never allocated. Needs `poolPer`.
    reservations: Option<Reservations>,
    /// The reclaim policy of a new claim of the class that sets none. Defaults to the policy of the claim's pool.
    #[schema(value_type = crate::inline_schemas::ReclaimPolicy)]
    reclaim_policy: Option<ReclaimPolicy>,
    /// How long a block that is released with the policy `Retain` is kept, in seconds. The pool's `maxRetentionSeconds`
    /// limits this time. If neither is set, the block is kept until an operator reclaims it.
    retention_seconds: Option<u32>,
    /// Whether this is the default class of its address family, which serves claims that give only a `family`. If a
    /// family has several default classes, the first by name is used.
    default: bool,
    /// The class's labels, by which list filters can select it.
    labels: Labels as always Labels,
    /// The class's annotations: key-value pairs that selectors do not test.
    annotations: Labels,
    /// A description of at most 1,024 bytes.
    description: String,
}

/// The status of a class.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClassStatus {
    /// The scope roles that a claim of the class must have in its `scope` to get a block.
    pub required_roles: Vec<String>,
    /// The number of pools that list the class in their `classes`. For a class with a parent, the number of pools that
    /// list its topmost ancestor.
    pub offering_pools: u64,
    /// The number of pools that were created for the class.
    pub carved_pools: u64,
    /// The number of the class's claims, including released claims whose blocks are still kept.
    pub claims: u64,
    /// The revision of the class's last change.
    pub revision: u64,
    /// When the class was created.
    pub created_at: Time,
    /// When the class was last edited.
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

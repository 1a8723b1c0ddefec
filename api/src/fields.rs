//! Field types shared by requests and responses (labels, pool references, CIDRs, exclusions), so that a response can be sent back
//! as a request.

use std::collections::BTreeMap;
use std::fmt;

use ipam_types::command::{self, Sharing};
use ipam_types::name::{self, Name};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize, Deserializer, Error as _, IgnoredAny, MapAccess, Visitor};
use serde::{Serialize, Serializer};
use utoipa::openapi::schema::{ObjectBuilder, OneOfBuilder, SchemaType, Type};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use crate::diff::{MergeStrategy, PatchableField};

/// A request to allocate from per-host blocks, which are child pools that one host owns in a parent pool. If all of the
/// host's blocks are full, the claim creates another block in the same write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, serde::Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NodeBlock {
    /// The pool from which the host's blocks are allocated.
    pub parent: PoolRef,
    /// The prefix length of each per-host block.
    pub prefix_length: u8,
    /// Maximum number of blocks that the host may have in the pool: 1 to 64.
    #[serde(default = "default_blocks_max")]
    #[schema(default = 20, minimum = 1, maximum = 64)]
    pub blocks_max: u16,
    /// How long the host keeps an empty block before the block returns to the parent pool, in seconds.
    #[serde(default = "default_keep_empty_block_seconds")]
    #[schema(default = 300)]
    pub keep_empty_seconds: u32,
    /// The name of the host, which becomes the `owner` of the blocks.
    #[schema(value_type = crate::inline_schemas::Name)]
    pub owner: String,
}

impl NodeBlock {
    /// The default of `blocksMax`.
    pub const BLOCKS_MAX_DEFAULT: u16 = 20;
    /// The default of `keepEmptySeconds`.
    pub const KEEP_EMPTY_SECONDS_DEFAULT: u32 = 300;
}

fn default_blocks_max() -> u16 {
    NodeBlock::BLOCKS_MAX_DEFAULT
}

fn default_keep_empty_block_seconds() -> u32 {
    NodeBlock::KEEP_EMPTY_SECONDS_DEFAULT
}

pub use ipam_types::manager_keys::{METADATA_ANNOTATION, SPEC_ANNOTATION};

/// Maximum length of the value of [`SPEC_ANNOTATION`] or [`METADATA_ANNOTATION`], in bytes.
pub const LONG_ANNOTATION_BYTES_MAX: usize = 16 << 10;

/// Labels or annotations: at most 64, with keys of 1 to 63 bytes and values of at most 255 bytes.
///
/// A duplicate key is rejected.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, ToSchema)]
pub struct Labels(pub BTreeMap<String, String>);

impl PatchableField for Labels {
    const MERGE_STRATEGY: MergeStrategy = MergeStrategy::Map;
}

impl Labels {
    /// Whether the map has no entries.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<K: Into<String>, V: Into<String>, const N: usize> From<[(K, V); N]> for Labels {
    fn from(pairs: [(K, V); N]) -> Self {
        Self(
            pairs
                .into_iter()
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
        )
    }
}

impl From<&name::Labels> for Labels {
    fn from(labels: &name::Labels) -> Self {
        Self(
            labels
                .iter()
                .map(|(key, value)| (key.to_string(), value.to_string()))
                .collect(),
        )
    }
}

impl From<&Labels> for name::Labels {
    fn from(labels: &Labels) -> Self {
        let pairs = labels.0.iter();
        pairs
            .map(|(key, value)| (key.as_str().into(), value.as_str().into()))
            .collect()
    }
}

impl<'de> Deserialize<'de> for Labels {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct LabelsVisitor;
        impl<'de> Visitor<'de> for LabelsVisitor {
            type Value = Labels;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object of strings")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Labels, A::Error> {
                let mut labels = BTreeMap::new();
                while let Some((key, value)) = access.next_entry::<String, String>()? {
                    if labels.contains_key(&key) {
                        return Err(A::Error::custom(format_args!(
                            "each key once; {key:?} is stated twice"
                        )));
                    }
                    labels.insert(key, value);
                }
                Ok(Labels(labels))
            }
        }
        deserializer.deserialize_map(LabelsVisitor)
    }
}

/// A pool by name: `"name"`, or `{tenant, name}` for a shared pool of another tenant.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PoolRef {
    /// The tenant of a shared pool. Defaults to the caller's tenant.
    pub tenant: Option<String>,
    /// The pool's name.
    pub name: String,
}

impl PatchableField for PoolRef {}

impl PoolRef {
    /// Returns a reference to the pool `name` of `tenant`, for a caller in the tenant `own`. The reference names the
    /// tenant only if it differs from `own`.
    pub(crate) fn relative_to_tenant(own: &Name, tenant: &Name, name: &Name) -> Self {
        Self {
            tenant: (own != tenant).then(|| tenant.to_string()),
            name: name.to_string(),
        }
    }
}

impl From<&str> for PoolRef {
    fn from(name: &str) -> Self {
        Self {
            tenant: None,
            name: name.to_owned(),
        }
    }
}

impl From<&command::PoolRef> for PoolRef {
    fn from(pool: &command::PoolRef) -> Self {
        Self {
            tenant: pool.tenant.as_ref().map(Name::to_string),
            name: pool.name.to_string(),
        }
    }
}

/// Formats the reference as `name`, or as `tenant/name` for another tenant's pool.
impl fmt::Display for PoolRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.tenant {
            Some(tenant) => write!(f, "{tenant}/{}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// A CIDR of a root pool. In JSON it is `"10.0.0.0/24"`, or `{cidr, subnet?, gateway?}`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PoolCidr {
    /// The address range, such as `10.0.0.0/24`.
    pub cidr: String,
    /// The on-link prefix for this CIDR.
    pub subnet: Option<String>,
    /// The gateway for this CIDR: `first`, `last`, `off` or an address.
    pub gateway: Option<String>,
}

impl From<&str> for PoolCidr {
    fn from(cidr: &str) -> Self {
        Self {
            cidr: cidr.to_owned(),
            subnet: None,
            gateway: None,
        }
    }
}

/// Addresses excluded from allocation: a CIDR, an address, a `first-last` range, or `{addresses, reason}`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Exclusion {
    /// The CIDR, address or range.
    pub addresses: String,
    /// A note on why the addresses are excluded.
    pub reason: Option<String>,
}

impl From<&str> for Exclusion {
    fn from(addresses: &str) -> Self {
        Self {
            addresses: addresses.to_owned(),
            reason: None,
        }
    }
}

/// A former name of a pool, which claims and reads may still use.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, serde::Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Alias {
    /// The pool's former name.
    pub name: String,
    /// The CIDRs of the pool that the former name stands for.
    pub cidrs: Vec<String>,
    /// The other tenants that may use the former name. `["*"]` means all tenants. Absent if no other tenant may.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared_with: Vec<String>,
}

impl From<&command::Alias> for Alias {
    fn from(alias: &command::Alias) -> Self {
        Self {
            name: alias.name.to_string(),
            cidrs: alias.cidrs.iter().map(ToString::to_string).collect(),
            shared_with: format_shared_with(&alias.shared_with),
        }
    }
}

pub(crate) fn format_shared_with(sharing: &Sharing) -> Vec<String> {
    match sharing {
        Sharing::Private => Vec::new(),
        Sharing::With(tenants) => tenants.iter().map(Name::to_string).collect(),
        Sharing::Everyone => vec!["*".to_owned()],
    }
}

/// A field that is accepted and ignored, so that a response can be sent back as a request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Ignored;

impl<'de> Deserialize<'de> for Ignored {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        IgnoredAny::deserialize(deserializer).map(|_| Self)
    }
}

/// The object forms of the types that JSON can also give as a plain string.
mod long {
    use serde::{Deserialize, Serialize};
    use utoipa::ToSchema;

    #[derive(Serialize, Deserialize, ToSchema)]
    #[serde(deny_unknown_fields)]
    pub(super) struct PoolRef {
        /// The tenant that shares the pool. Defaults to the tenant in the request's path.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub(super) tenant: Option<String>,
        /// The pool's name.
        pub(super) name: String,
    }

    #[derive(Serialize, Deserialize, ToSchema)]
    #[serde(deny_unknown_fields)]
    pub(super) struct PoolCidr {
        /// The address range, such as `10.0.0.0/24`.
        pub(super) cidr: String,
        /// The on-link prefix for this CIDR. Defaults to the pool's `subnet`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub(super) subnet: Option<String>,
        /// The gateway for this CIDR. Defaults to the pool's `gateway`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub(super) gateway: Option<String>,
    }

    #[derive(Serialize, Deserialize, ToSchema)]
    #[serde(deny_unknown_fields)]
    pub(super) struct Exclusion {
        /// A CIDR, an address or a range `first-last`.
        pub(super) addresses: String,
        /// An optional note on why the addresses are excluded. It has no effect on allocation.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub(super) reason: Option<String>,
    }
}

/// Implements serde and the schema for types that are a string or an object in JSON. A value is serialized as a string
/// if only its first field is set, and as an object otherwise. Both forms are accepted.
macro_rules! short_or_long {
    ($($type:ident { $first:ident $(, $rest:ident)* } $expecting:literal;)*) => {$(
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                if $(self.$rest.is_none())&&* {
                    serializer.serialize_str(&self.$first)
                } else {
                    let long = long::$type { $first: self.$first.clone(), $($rest: self.$rest.clone()),* };
                    long.serialize(serializer)
                }
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                struct StringOrObjectVisitor;
                impl<'de> Visitor<'de> for StringOrObjectVisitor {
                    type Value = $type;

                    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                        f.write_str($expecting)
                    }

                    fn visit_str<E>(self, text: &str) -> Result<$type, E> {
                        Ok($type::from(text))
                    }

                    fn visit_map<A: MapAccess<'de>>(self, access: A) -> Result<$type, A::Error> {
                        let long = long::$type::deserialize(MapAccessDeserializer::new(access))?;
                        Ok($type { $first: long.$first, $($rest: long.$rest),* })
                    }
                }
                deserializer.deserialize_any(StringOrObjectVisitor)
            }
        }

        impl PartialSchema for $type {
            fn schema() -> RefOr<Schema> {
                let short = ObjectBuilder::new().schema_type(SchemaType::Type(Type::String));
                let either = OneOfBuilder::new().item(short).item(long::$type::schema());
                Schema::OneOf(either.description(Some($expecting)).build()).into()
            }
        }

        impl ToSchema for $type {}
    )*};
}

short_or_long! {
    PoolRef { name, tenant } "a pool's name, or {tenant, name}";
    PoolCidr { cidr, subnet, gateway } "a CIDR, or {cidr, subnet, gateway}";
    Exclusion { addresses, reason } "a CIDR, an address or a range first-last, or {addresses, reason}";
}

/// What a claim is for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, serde::Deserialize, ToSchema)]
pub enum ClaimPurpose {
    /// A block for a holder to use.
    #[default]
    Claim,
    /// A reserved block, which nobody else can claim.
    Reservation,
}

impl PatchableField for ClaimPurpose {}

impl ClaimPurpose {
    /// Returns the `purpose` of a claim in a response: `Reservation`, or `None` for the default purpose.
    pub(crate) fn from_reservation_flag(reservation: bool) -> Option<Self> {
        reservation.then_some(Self::Reservation)
    }
}

/// What a claim of a class holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, serde::Deserialize, ToSchema)]
pub enum ClaimTarget {
    /// A single block, like any other claim.
    #[default]
    Block,
    /// The class's whole pool for the claim's scope. Releasing the claim deletes the pool, and is refused while the
    /// pool is in use.
    ScopeRange,
}

impl PatchableField for ClaimTarget {}

/// Blocks at the two ends of a pool that are never allocated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, serde::Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Reservations {
    /// The number of reserved blocks at the start of the pool: at most 1,024. Defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leading: Option<u16>,
    /// The number of reserved blocks at the end of the pool: at most 1,024. Defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trailing: Option<u16>,
    /// The prefix length of each reserved block. Defaults to a single address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit_prefix_length: Option<u8>,
}

impl PatchableField for Reservations {
    const MERGE_STRATEGY: MergeStrategy = MergeStrategy::Struct;
}

impl From<Reservations> for command::EndReservations {
    fn from(stated: Reservations) -> Self {
        Self {
            leading: stated.leading.unwrap_or(0),
            trailing: stated.trailing.unwrap_or(0),
            unit_prefix_length: stated.unit_prefix_length,
        }
    }
}

impl From<command::EndReservations> for Reservations {
    fn from(ends: command::EndReservations) -> Self {
        Self {
            leading: (ends.leading > 0).then_some(ends.leading),
            trailing: (ends.trailing > 0).then_some(ends.trailing),
            unit_prefix_length: ends.unit_prefix_length,
        }
    }
}

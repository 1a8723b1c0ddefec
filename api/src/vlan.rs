//! The field `vlan` of a pool's request, as JSON and as the text of the `--vlan` flag.

use std::fmt;
use std::str::FromStr;

use ipam_types::vlan::{VlanChoice, VlanRange};
use serde::de::{Error, MapAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::openapi::schema::{ObjectBuilder, OneOfBuilder, Type};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

pub use ipam_types::vlan::{VLAN_KEY as KEY, vlan_id_in_text as id_in_text};

use crate::diff::PatchableField;
use crate::parse::{self, ParseError};
use crate::validation::{RequestValidator, ValidationResult};

const ALLOWED: &str = r#"1 to 4094, "next", {"sameAs": POOL} or {"shared": ID}"#;

/// How a request names a pool's VLAN.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VlanRequest {
    /// Use the given ID, which no other pool of the VLAN domain may have.
    Id(u16),
    /// Use the lowest free ID in the pool's VLAN ranges.
    Next,
    /// Use the ID that the named pool currently has.
    SameAs(String),
    /// Use the given ID, even if another pool of the VLAN domain has it.
    Shared(u16),
}

impl PatchableField for VlanRequest {}

impl VlanRequest {
    pub(crate) fn to_choice(&self, check: &mut RequestValidator) -> ValidationResult<VlanChoice> {
        Ok(match self {
            Self::Id(id) => VlanChoice::Id(*id),
            Self::Next => VlanChoice::Next,
            Self::SameAs(pool) => {
                VlanChoice::SameAs(check.parse_field("vlan.sameAs", pool, parse::name)?)
            }
            Self::Shared(id) => VlanChoice::Shared(*id),
        })
    }
}

/// Parses the text form of a VLAN request: `20`, `next`, `same-as:POOL` or `shared:20`.
impl FromStr for VlanRequest {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let request = match text.split_once(':') {
            None if text == "next" => Some(Self::Next),
            None => parse_id(text).map(Self::Id),
            Some(("same-as", pool)) => parse::name(pool).ok().map(|_| Self::SameAs(pool.into())),
            Some(("shared", id)) => parse_id(id).map(Self::Shared),
            Some(_) => None,
        };
        request.ok_or_else(|| "expected 1 to 4094, next, same-as:POOL or shared:ID".to_owned())
    }
}

impl fmt::Display for VlanRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => write!(f, "{id}"),
            Self::Next => f.write_str("next"),
            Self::SameAs(pool) => write!(f, "same-as:{pool}"),
            Self::Shared(id) => write!(f, "shared:{id}"),
        }
    }
}

impl Serialize for VlanRequest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Id(id) => serializer.serialize_u16(*id),
            Self::Next => serializer.serialize_str("next"),
            Self::SameAs(pool) => serializer.collect_map([("sameAs", pool)]),
            Self::Shared(id) => serializer.collect_map([("shared", id)]),
        }
    }
}

impl<'de> Deserialize<'de> for VlanRequest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(VlanVisitor)
    }
}

struct VlanVisitor;

impl<'de> Visitor<'de> for VlanVisitor {
    type Value = VlanRequest;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(ALLOWED)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<VlanRequest, E> {
        let id = u16::try_from(number)
            .ok()
            .filter(|it| VlanRange::ALL.contains(*it));
        id.map(VlanRequest::Id)
            .ok_or_else(|| E::invalid_value(Unexpected::Unsigned(number), &self))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<VlanRequest, E> {
        let unsigned = u64::try_from(number)
            .map_err(|_| E::invalid_value(Unexpected::Signed(number), &self))?;
        self.visit_u64(unsigned)
    }

    /// Accepts a string in the syntax of the `--vlan` flag, because CSV cells and Terraform attributes use that syntax.
    fn visit_str<E: Error>(self, text: &str) -> Result<VlanRequest, E> {
        text.parse()
            .map_err(|_| E::invalid_value(Unexpected::Str(text), &self))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<VlanRequest, A::Error> {
        let request = match access.next_key::<String>()?.as_deref() {
            Some("sameAs") => VlanRequest::SameAs(access.next_value()?),
            Some("shared") => VlanRequest::Shared(access.next_value()?),
            _ => return Err(A::Error::custom(ALLOWED)),
        };
        match access.next_key::<String>()? {
            None => Ok(request),
            Some(_) => Err(A::Error::custom(ALLOWED)),
        }
    }
}

impl PartialSchema for VlanRequest {
    fn schema() -> RefOr<Schema> {
        let of = |kind| ObjectBuilder::new().schema_type(kind);
        let id = || {
            of(Type::Integer)
                .minimum(Some(VlanRange::ALL.first))
                .maximum(Some(VlanRange::ALL.last))
        };
        let object = of(Type::Object)
            .property(
                "sameAs",
                of(Type::String).description(Some("The pool whose ID is copied.")),
            )
            .property(
                "shared",
                id().description(Some("An ID that other pools may have too.")),
            );
        let all = OneOfBuilder::new()
            .item(id())
            .item(of(Type::String))
            .item(object);
        Schema::OneOf(all.description(Some(format!("A VLAN: {ALLOWED}."))).build()).into()
    }
}

impl ToSchema for VlanRequest {}

/// Parses a range of VLAN IDs, such as `100-199`, or a single ID.
pub(crate) fn parse_range(text: &str) -> Result<VlanRange, ParseError> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match parse_id(first).zip(parse_id(last)) {
        Some((first, last)) if first <= last => Ok(VlanRange { first, last }),
        _ => Err(ParseError::new(
            text,
            "an ID or a range such as 100-199, within 1-4094",
        )),
    }
}

fn parse_id(text: &str) -> Option<u16> {
    text.parse().ok().filter(|id| VlanRange::ALL.contains(*id))
}

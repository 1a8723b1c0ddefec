//! Backward-compatible serialization of fields that were added after the first schema version.
//!
//! Commands, records and results are encoded field by field without names, so a new field would change the bytes of
//! existing data. A field added in version 2 is therefore marked:
//!
//! ```text
//! #[serde(with = "crate::versioned::v2")]
//! pub ordinary: bool,
//! ```
//!
//! [`Writing`] and [`Reading`] then serialize and deserialize a value in a given version.
//!
//! Invariants:
//! 1. While a new field has its default value, the bytes and the digest are the same as before the field existed.
//! 2. [`Writing`] never drops a field that is set: it fails and reports the version that the field needs.
//! 3. [`Reading`] uses the default value for a field that the version lacks.
//!
//! An ordinary serializer writes each such field as an `Option`, which is also its encoding in the newest version.

mod read;
mod write;

use core::fmt;
use core::marker::PhantomData;

use serde::de::{self, Deserialize, Deserializer, Visitor};
use serde::ser::{Serialize, Serializer};

pub use read::{Reading, Seed};
pub use write::{Writing, Written};

/// The first state version, which a state has before its first log entry.
pub const FIRST: u32 = 1;

/// The marker of a field that was added after the first schema version. The marker is encoded in a newtype's name, such
/// as `+2`, since serde has no other way to pass it to a serializer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VersionMarker {
    /// The first version that has the field.
    pub since_version: u8,
    /// Whether the field has a non-default value.
    pub is_set: bool,
}

impl VersionMarker {
    /// Parses a newtype's name as a marker; `None` for an ordinary newtype, whose name never begins with `+` or `-`.
    #[inline]
    pub fn parse(name: &str) -> Option<Self> {
        let version = name.strip_prefix(['+', '-'])?;
        Some(Self {
            since_version: version.parse().ok()?,
            is_set: name.starts_with('+'),
        })
    }
}

/// The two marker names of a version: for a field that is set, such as `+2`, and for a field that has its default
/// value, such as `-2`.
struct VersionMarkerNames(&'static str, &'static str);

macro_rules! versions {
    ($($module:ident: $stated:literal $default:literal),* $(,)?) => {
        $(
            #[doc = concat!("For fields that came with version ", stringify!($module), ".")]
            pub mod $module {
                use serde::{Deserialize, Deserializer, Serialize, Serializer};

                use super::{VersionMarkerNames, deserialize_versioned_field, serialize_versioned_field};

                const MARKER_NAMES: VersionMarkerNames = VersionMarkerNames($stated, $default);

                /// Serializes a field that was added in this module's version.
                ///
                /// # Errors
                /// Any error of the serializer.
                pub fn serialize<T, S>(value: &T, serializer: S) -> Result<S::Ok, S::Error>
                where
                    T: Serialize + Default + PartialEq,
                    S: Serializer,
                {
                    serialize_versioned_field(&MARKER_NAMES, value, serializer)
                }

                /// Deserializes a field that was added in this module's version.
                ///
                /// # Errors
                /// Any error of the deserializer.
                pub fn deserialize<'de, T, D>(deserializer: D) -> Result<T, D::Error>
                where
                    T: Deserialize<'de> + Default,
                    D: Deserializer<'de>,
                {
                    deserialize_versioned_field(&MARKER_NAMES, deserializer)
                }
            }
        )*
    };
}

versions! { v2: "+2" "-2", v3: "+3" "-3", v4: "+4" "-4", v5: "+5" "-5", v6: "+6" "-6", v7: "+7" "-7", v9: "+9" "-9" }

fn serialize_versioned_field<T, S>(
    names: &VersionMarkerNames,
    value: &T,
    serializer: S,
) -> Result<S::Ok, S::Error>
where
    T: Serialize + Default + PartialEq,
    S: Serializer,
{
    if *value == T::default() {
        serializer.serialize_newtype_struct(names.1, &None::<&T>)
    } else {
        serializer.serialize_newtype_struct(names.0, &Some(value))
    }
}

fn deserialize_versioned_field<'de, T, D>(
    names: &VersionMarkerNames,
    deserializer: D,
) -> Result<T, D::Error>
where
    T: Deserialize<'de> + Default,
    D: Deserializer<'de>,
{
    deserializer.deserialize_newtype_struct(names.0, VersionedFieldVisitor(PhantomData))
}

/// Reads a field, or uses its default if it is absent.
struct VersionedFieldVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de> + Default> Visitor<'de> for VersionedFieldVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a field of a later version, or nothing")
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, from: D) -> Result<T, D::Error> {
        Option::<T>::deserialize(from).map(Option::unwrap_or_default)
    }

    fn visit_unit<E: de::Error>(self) -> Result<T, E> {
        Ok(T::default())
    }
}

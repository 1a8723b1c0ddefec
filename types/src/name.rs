//! Validated string types for user input: names, owners and labels.
//!
//! The strings are parsed once at the API boundary, so other code can rely on their limits. Names and owners are
//! reference-counted, so a record, its index entries, its events and its views share one copy of the string.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use core::fmt;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A name of a tenant, space, pool or claim: 1 to 253 bytes of `A-Z a-z 0-9 . _ : ~ -`, the first
/// one alphanumeric.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(Arc<str>);

/// Longest name, in bytes.
pub const NAME_BYTES_MAX: usize = 253;
/// A description of valid names, for error messages.
pub const NAME_ALLOWED: &str =
    "1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric";

impl Name {
    /// Parses a name.
    ///
    /// # Errors
    /// [`InvalidName`] if the text is empty, is too long, or has a character that is not allowed.
    pub fn new(text: &str) -> Result<Self, InvalidName> {
        let mut bytes = text.bytes();
        let first_fits = bytes
            .next()
            .is_some_and(|byte| byte.is_ascii_alphanumeric());
        let rest_fits = bytes.all(|byte| {
            byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b':' | b'~' | b'-')
        });
        if first_fits && rest_fits && text.len() <= NAME_BYTES_MAX {
            Ok(Self(Arc::from(text)))
        } else {
            Err(InvalidName)
        }
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Whether two lists have the same names, in any order.
pub fn same_name_set(one: &[Name], other: &[Name]) -> bool {
    one.iter().collect::<BTreeSet<_>>() == other.iter().collect()
}

/// The text is not a valid [`Name`]; see [`NAME_ALLOWED`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InvalidName;

/// An owner: an opaque key that groups claims, such as `worker-1/pod-1`. It has non-empty segments separated by `/`,
/// the most general first, and is 1 to 1,024 bytes of printable ASCII without spaces.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Owner(Arc<str>);

/// Longest owner key, in bytes.
pub const OWNER_BYTES_MAX: usize = 1_024;
/// A description of valid owner keys, for error messages.
pub const OWNER_ALLOWED: &str = "1 to 1024 bytes of printable ASCII without spaces, in segments divided by '/', none of them empty";

impl Owner {
    /// Parses an owner key.
    ///
    /// # Errors
    /// [`InvalidOwner`] if the text is empty, is too long, or has an empty segment or a character that is not allowed.
    pub fn new(text: &str) -> Result<Self, InvalidOwner> {
        let fits = text.len() <= OWNER_BYTES_MAX
            && text.split('/').all(|segment| !segment.is_empty())
            && text.bytes().all(|byte| byte.is_ascii_graphic());
        if fits {
            Ok(Self(Arc::from(text)))
        } else {
            Err(InvalidOwner)
        }
    }

    /// The key as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether this key equals `other` or is a prefix of it in whole segments: `node-1` covers `node-1/eth0`, but not
    /// `node-10/eth0`.
    pub fn covers(&self, other: &Self) -> bool {
        other
            .0
            .strip_prefix(&*self.0)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

/// The text is not a valid [`Owner`]; see [`OWNER_ALLOWED`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InvalidOwner;

/// A serde visitor that parses a string without copying it first.
struct ParsingStrVisitor<T> {
    parse: fn(&str) -> Option<T>,
    allowed: &'static str,
}

impl<T> Visitor<'_> for ParsingStrVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.allowed)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        (self.parse)(text).ok_or_else(|| E::custom(self.allowed))
    }
}

/// Implements the traits that names and owners share: both are written as strings, and validated when they are read.
macro_rules! as_text {
    ($type:ident, $allowed:ident, $invalid:ident, $not:literal) => {
        impl TryFrom<Box<str>> for $type {
            type Error = $invalid;

            fn try_from(text: Box<str>) -> Result<Self, $invalid> {
                Self::new(&text)
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, f)
            }
        }

        impl fmt::Display for $invalid {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!($not, ": "))?;
                f.write_str($allowed)
            }
        }

        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&self.0)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_str(ParsingStrVisitor {
                    parse: |text| Self::new(text).ok(),
                    allowed: $allowed,
                })
            }
        }

        impl core::error::Error for $invalid {}
    };
}

as_text!(Name, NAME_ALLOWED, InvalidName, "not a name");
as_text!(Owner, OWNER_ALLOWED, InvalidOwner, "not an owner");

/// Labels or annotations: at most [`LABELS_MAX`], keys of at most [`LABEL_KEY_BYTES_MAX`] bytes,
/// values of at most [`LABEL_VALUE_BYTES_MAX`]. The bounds are checked where a document is parsed.
pub type Labels = BTreeMap<Box<str>, Box<str>>;

/// Maximum number of labels, and of annotations, per object.
pub const LABELS_MAX: usize = 64;
/// Longest label key, in bytes; the shortest is one byte.
pub const LABEL_KEY_BYTES_MAX: usize = 63;
/// Maximum length of a label's value, in bytes. A value may be empty.
pub const LABEL_VALUE_BYTES_MAX: usize = 255;
/// Longest description, in bytes.
pub const DESCRIPTION_BYTES_MAX: usize = 1_024;

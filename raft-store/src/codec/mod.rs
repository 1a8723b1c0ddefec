//! The binary encoding of records on disk and between nodes: `format byte | schema version | payload`.
//!
//! Only this module uses bincode. It encodes this project's own structs, never openraft's, so that a library upgrade
//! cannot change the on-disk format.
//!
//! Invariants:
//! 1. The encoding of an existing schema version never changes. A change needs a new version: its new fields are marked
//!    ([`allocator::versioned`]), and new enum variants go after the old ones.
//! 2. A record is written in the oldest version that can represent it, so older binaries can read any record that uses
//!    no new feature.
//! 3. The input is checked against [`Record::SIZE_MAX`] before anything is allocated, and trailing bytes are an error.
//! 4. Undecodable bytes from a disk or a peer cause an error, never a panic.

mod commands;
#[cfg(test)]
pub(crate) mod golden;
mod records;

use std::cell::Cell;

use allocator::versioned::{Seed, Written};
use bincode::enc::write::Writer;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

pub use self::commands::EncodedCommand;
pub(crate) use self::commands::join;
pub use self::records::{
    EntryRecord, LogIdRecord, MemberRecord, MembershipRecord, PayloadRecord, STATE_VERSION,
    SnapshotMetaRecord, StoredMembershipRecord, VoteRecord,
};

/// The encoding of the payload: bincode 2 in its standard configuration.
pub const FORMAT: u8 = 1;

/// Bytes before the payload.
const PREFIX: usize = 2;

/// Maximum memory that a record's collections may allocate during decoding.
const CLAIM_MAX: usize = 64 << 20;

/// A top-level document with a schema version.
pub trait Record: Serialize + DeserializeOwned {
    /// The newest version that can be written and read.
    const VERSION: u8;
    /// Maximum encoded size, including the prefix.
    const SIZE_MAX: usize;

    /// The oldest version that has all of its variants. The version that its marked fields need is determined while
    /// encoding.
    fn since(&self) -> u8 {
        1
    }
}

/// Why something could not be encoded.
#[derive(Debug, Error)]
pub enum EncodeError {
    /// It is larger than its kind may be.
    #[error("the record takes {size} bytes; at most {max} are allowed")]
    TooLarge {
        /// Its encoded size.
        size: usize,
        /// The bound.
        max: usize,
    },
    /// The encoder refused it.
    #[error("the record cannot be encoded")]
    Encoder(#[source] bincode::error::EncodeError),
    /// A previously encoded command is corrupt.
    #[error("a command of the entry cannot be read")]
    Command(#[source] DecodeError),
}

/// Why bytes could not be decoded.
#[derive(Debug, Error)]
pub enum DecodeError {
    /// The input is shorter than the prefix.
    #[error("the record is cut short")]
    Short,
    /// This binary does not know the format.
    #[error("the record's format is {found}; this program knows {FORMAT}")]
    Format {
        /// The format byte.
        found: u8,
    },
    /// The schema is newer than this binary.
    #[error("the record's schema version is {found}; this program knows up to {known}")]
    Version {
        /// The version byte.
        found: u8,
        /// The newest known.
        known: u8,
    },
    /// There are more bytes than such a record may have.
    #[error("the record takes {size} bytes; at most {max} are allowed")]
    TooLarge {
        /// How many there are.
        size: usize,
        /// The bound.
        max: usize,
    },
    /// There are trailing bytes after the record.
    #[error("{left} bytes are left over after the record")]
    Trailing {
        /// How many.
        left: usize,
    },
    /// The payload does not match its version's schema.
    #[error("the record's contents are damaged")]
    Decoder(#[source] bincode::error::DecodeError),
}

/// Encodes a record.
///
/// # Errors
/// It is larger than [`Record::SIZE_MAX`].
pub fn encode<T: Record>(record: &T) -> Result<Vec<u8>, EncodeError> {
    let mut bytes = Vec::new();
    encode_into(record, &mut bytes)?;
    Ok(bytes)
}

/// Appends an encoded record to `bytes`, which is left as it was on an error.
///
/// # Errors
/// It is larger than [`Record::SIZE_MAX`].
pub fn encode_into<T: Record>(record: &T, bytes: &mut Vec<u8>) -> Result<(), EncodeError> {
    let start = bytes.len();
    bytes.extend_from_slice(&[FORMAT, T::VERSION]);
    let written = if T::VERSION == 1 {
        append(record, bytes).map(|()| 1)
    } else {
        append_least(record, record.since(), bytes)
    };
    let result = written.and_then(|version| {
        bytes[start + 1] = version;
        within::<T>(bytes.len() - start)
    });
    if result.is_err() {
        bytes.truncate(start);
    }
    result
}

/// Appends an encoded value without a prefix.
fn append(value: &impl Serialize, bytes: &mut Vec<u8>) -> Result<(), EncodeError> {
    bincode::serde::encode_into_writer(value, Appending(bytes), bincode::config::standard())
        .map_err(EncodeError::Encoder)
}

/// Appends a value in the oldest version, from `since` on, that can represent it. Returns that version.
fn append_least(value: &impl Serialize, since: u8, bytes: &mut Vec<u8>) -> Result<u8, EncodeError> {
    let start = bytes.len();
    let needed = Cell::new(since);
    loop {
        let version = needed.get();
        let written = Written {
            value,
            version,
            needed: &needed,
        };
        let result = append(&written, bytes);
        if needed.get() == version {
            return result.map(|()| version);
        }
        bytes.truncate(start);
    }
}

fn within<T: Record>(size: usize) -> Result<(), EncodeError> {
    if size <= T::SIZE_MAX {
        return Ok(());
    }
    Err(EncodeError::TooLarge {
        size,
        max: T::SIZE_MAX,
    })
}

/// The sink for bincode. It mostly writes single bytes, for which `std::io::Write` is slow.
struct Appending<'a>(&'a mut Vec<u8>);

impl Writer for Appending<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), bincode::error::EncodeError> {
        match bytes {
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }
}

/// Decodes a record that takes all of `bytes`.
///
/// # Errors
/// Of another format or version, too large, damaged, or with bytes left over.
pub fn decode<T: Record>(bytes: &[u8]) -> Result<T, DecodeError> {
    let (prefix, payload) = bytes.split_at_checked(PREFIX).ok_or(DecodeError::Short)?;
    if prefix[0] != FORMAT {
        return Err(DecodeError::Format { found: prefix[0] });
    }
    if prefix[1] == 0 || prefix[1] > T::VERSION {
        return Err(DecodeError::Version {
            found: prefix[1],
            known: T::VERSION,
        });
    }
    if bytes.len() > T::SIZE_MAX {
        return Err(DecodeError::TooLarge {
            size: bytes.len(),
            max: T::SIZE_MAX,
        });
    }
    decode_payload(payload, prefix[1], T::VERSION)
}

/// Decodes all of `payload`, whose size the caller has limited. `newest` is the newest version of this record type.
fn decode_payload<T: DeserializeOwned>(
    payload: &[u8],
    version: u8,
    newest: u8,
) -> Result<T, DecodeError> {
    let config = bincode::config::standard().with_limit::<CLAIM_MAX>();
    let (decoded, read) = if version == newest {
        bincode::serde::decode_from_slice(payload, config)
    } else {
        bincode::serde::seed_decode_from_slice(Seed::<T>::new(version), payload, config)
    }
    .map_err(DecodeError::Decoder)?;
    if read == payload.len() {
        Ok(decoded)
    } else {
        Err(DecodeError::Trailing {
            left: payload.len() - read,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct Before {
        first: u32,
        parts: Vec<PartBefore>,
        last: Option<bool>,
    }

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    enum PartBefore {
        Named { name: String },
        Listed(BTreeMap<u8, String>),
    }

    /// The same with a field more, twice.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct Now {
        first: u32,
        parts: Vec<Part>,
        #[serde(with = "allocator::versioned::v2")]
        added: Vec<u16>,
        last: Option<bool>,
    }

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    enum Part {
        Named {
            name: String,
            #[serde(with = "allocator::versioned::v2")]
            added: Option<String>,
        },
        Listed(BTreeMap<u8, String>),
    }

    impl Record for Before {
        const VERSION: u8 = 1;
        const SIZE_MAX: usize = 1_024;
    }

    impl Record for Now {
        const VERSION: u8 = 2;
        const SIZE_MAX: usize = 1_024;
    }

    fn before() -> Before {
        let listed = [(3, "three".to_owned())].into();
        let name = "one".to_owned();
        Before {
            first: 70_000,
            parts: vec![PartBefore::Named { name }, PartBefore::Listed(listed)],
            last: Some(true),
        }
    }

    fn now(outer: &[u16], inner: Option<&str>) -> Now {
        let listed = [(3, "three".to_owned())].into();
        let (name, added) = ("one".to_owned(), inner.map(str::to_owned));
        Now {
            first: 70_000,
            parts: vec![Part::Named { name, added }, Part::Listed(listed)],
            added: outer.to_vec(),
            last: Some(true),
        }
    }

    #[test]
    fn a_record_that_uses_no_new_field_has_the_bytes_from_before() {
        let bytes = encode(&before()).unwrap();
        assert_eq!(encode(&now(&[], None)).unwrap(), bytes);
        assert_eq!(decode::<Now>(&bytes).unwrap(), now(&[], None));
    }

    #[test]
    fn a_record_that_uses_one_has_the_version_that_brought_it() {
        for record in [now(&[5], None), now(&[], Some("x")), now(&[5], Some("x"))] {
            let bytes = encode(&record).unwrap();
            assert_eq!(bytes[..PREFIX], [FORMAT, 2]);
            assert_eq!(decode::<Now>(&bytes).unwrap(), record);
            let refused = decode::<Before>(&bytes);
            assert!(
                matches!(refused, Err(DecodeError::Version { found: 2, known: 1 })),
                "a program from before says what it does not know: {refused:?}"
            );
        }
    }

    #[test]
    fn records_match_their_golden_bytes() {
        crate::codec::golden::check::<allocator::command::Entry>();
        crate::codec::golden::check::<EntryRecord>();
        crate::codec::golden::check::<VoteRecord>();
        crate::codec::golden::check::<SnapshotMetaRecord>();
    }
}

//! The binary encoding of records on disk and between nodes: `format byte | schema version | payload`.
//!
//! Only this module uses bincode. It encodes this project's own structs, never openraft's, so that a library upgrade
//! cannot change the on-disk format.
//!
//! Invariants:
//! 1. The encoding of an existing schema version never changes. A change needs a new version: its new fields are marked
//!    ([`ipam_types::versioned`]), and new enum variants go after the old ones.
//! 2. A record is written in the oldest version that can represent it, so older binaries can read any record that uses
//!    no new feature.
//! 3. Every record that can be encoded can be decoded: [`Record::SIZE_MAX`] is the only limit of both directions.
//!    Trailing bytes are an error.
//! 4. Undecodable bytes from a disk or a peer cause an error, never a panic. A corrupt length allocates little: texts
//!    and bytes are first borrowed from the input, and serde reserves at most 1 MiB for a list.

mod commands;
#[cfg(test)]
pub(crate) mod golden;
mod page;
mod records;

use std::cell::Cell;

use bincode::enc::write::Writer;
use ipam_types::versioned::{Seed, Written};
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

pub use self::commands::EncodedCommand;
pub(crate) use self::page::PageRecord;
pub use self::records::{
    EntryRecord, LogIdRecord, MemberRecord, MembershipRecord, PayloadRecord, STATE_VERSION,
    SnapshotMetaRecord, StoredMembershipRecord, VoteRecord,
};

/// The format byte that begins every record. 1 means that the payload is bincode 2 in its standard configuration.
pub const FORMAT: u8 = 1;

/// The size of a record's prefix: the format byte and the schema version.
const RECORD_PREFIX_BYTES: usize = 2;

/// A type that is encoded as a whole record, with a format byte and a schema version.
pub trait Record: Serialize + DeserializeOwned {
    /// The newest schema version of this record type that this binary can write and read.
    const VERSION: u8;
    /// Maximum encoded size, including the prefix.
    const SIZE_MAX: usize;

    /// The oldest schema version that has all the enum variants that this value uses. Encoding raises the version
    /// further if the value sets a field that was added later.
    fn oldest_version(&self) -> u8 {
        1
    }
}

/// Why a record could not be encoded.
#[derive(Debug, Error)]
pub enum EncodeError {
    /// The record exceeds the maximum size of its type.
    #[error("the record takes {size} bytes or more; at most {max} are allowed")]
    TooLarge {
        /// The number of bytes that were encoded before the encoder gave up.
        size: usize,
        /// The maximum size for the record's type.
        max: usize,
    },
    /// bincode failed to encode the record.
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
    /// This binary does not know the record's format byte.
    #[error("the record's format is {found}; this binary supports {FORMAT}")]
    Format {
        /// The record's format byte.
        found: u8,
    },
    /// The schema is newer than this binary.
    #[error("the record's schema version is {found}; this binary supports up to {known}")]
    Version {
        /// The record's schema version.
        found: u8,
        /// The newest schema version that this binary knows for the record's type.
        known: u8,
    },
    /// The input exceeds the maximum size of the record's type.
    #[error("the record takes {size} bytes; at most {max} are allowed")]
    TooLarge {
        /// The size of the input in bytes.
        size: usize,
        /// The maximum size for the record's type.
        max: usize,
    },
    /// There are trailing bytes after the record.
    #[error("{left} bytes are left over after the record")]
    Trailing {
        /// The number of bytes left over after the record.
        left: usize,
    },
    /// The payload does not match its version's schema.
    #[error("the record's contents are damaged")]
    Decoder(#[source] bincode::error::DecodeError),
}

/// Encodes a record.
///
/// # Errors
/// The record is larger than [`Record::SIZE_MAX`].
pub fn encode<T: Record>(record: &T) -> Result<Vec<u8>, EncodeError> {
    encode_within(record, T::SIZE_MAX)
}

/// Encodes a record, but gives up soon after `size_max` bytes, however large the record is.
///
/// # Errors
/// The record is larger than `size_max`, or than [`Record::SIZE_MAX`].
pub fn encode_within<T: Record>(record: &T, size_max: usize) -> Result<Vec<u8>, EncodeError> {
    let mut bytes = Vec::new();
    append_record(record, size_max.min(T::SIZE_MAX), &mut bytes)?;
    Ok(bytes)
}

/// Appends an encoded record to `bytes`. On an error, `bytes` is left unchanged.
///
/// # Errors
/// The record is larger than [`Record::SIZE_MAX`].
pub fn encode_into<T: Record>(record: &T, bytes: &mut Vec<u8>) -> Result<(), EncodeError> {
    append_record(record, T::SIZE_MAX, bytes)
}

fn append_record<T: Record>(
    record: &T,
    size_max: usize,
    bytes: &mut Vec<u8>,
) -> Result<(), EncodeError> {
    let start = bytes.len();
    bytes.extend_from_slice(&[FORMAT, T::VERSION]);
    let written = append_in_oldest_version(record, record.oldest_version(), size_max, bytes);
    let written = check_record_size(bytes.len() - start, size_max).and(written);
    let result = written.map(|version| bytes[start + 1] = version);
    if result.is_err() {
        bytes.truncate(start);
    }
    result
}

/// Appends a value in the schema version `version`, without a record prefix. If the value sets a field that this
/// version lacks, raises `needed` to a version that has the field. May give up once the value exceeds `size_max`.
///
/// Every value is encoded here and decoded in [`decode_payload`], even if it has no versioned field, because each
/// further serializer or deserializer would make the compiler generate the code for all types again.
fn append_in_version<T: Serialize>(
    value: &T,
    version: u8,
    needed: &Cell<u8>,
    size_max: usize,
    bytes: &mut Vec<u8>,
) -> Result<(), EncodeError> {
    let written = Written {
        value,
        version,
        needed,
    };
    let end = bytes.len().saturating_add(size_max);
    bincode::serde::encode_into_writer(
        written,
        VecWriter { bytes, end },
        bincode::config::standard(),
    )
    .map_err(EncodeError::Encoder)
}

/// Appends a value in the oldest version, from `since` on, that can represent it. Returns that version.
fn append_in_oldest_version(
    value: &impl Serialize,
    since: u8,
    size_max: usize,
    bytes: &mut Vec<u8>,
) -> Result<u8, EncodeError> {
    let start = bytes.len();
    let needed = Cell::new(since);
    loop {
        let version = needed.get();
        let result = append_in_version(value, version, &needed, size_max, bytes);
        if needed.get() == version {
            return result.map(|()| version);
        }
        bytes.truncate(start);
    }
}

fn check_record_size(size: usize, max: usize) -> Result<(), EncodeError> {
    if size <= max {
        return Ok(());
    }
    Err(EncodeError::TooLarge { size, max })
}

/// A bincode writer that appends to a `Vec`. bincode mostly writes single bytes, for which `std::io::Write` is slow.
struct VecWriter<'a> {
    bytes: &'a mut Vec<u8>,
    /// The length of `bytes` beyond which the next write of several bytes fails.
    end: usize,
}

impl Writer for VecWriter<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), bincode::error::EncodeError> {
        match bytes {
            [byte] => self.bytes.push(*byte),
            _ if self.bytes.len() > self.end => {
                return Err(bincode::error::EncodeError::UnexpectedEnd);
            }
            _ => self.bytes.extend_from_slice(bytes),
        }
        Ok(())
    }
}

/// Decodes a record that takes all of `bytes`.
///
/// # Errors
/// The record has an unknown format or version, is too large or damaged, or is followed by more bytes.
pub fn decode<T: Record>(bytes: &[u8]) -> Result<T, DecodeError> {
    let (prefix, payload) = bytes
        .split_at_checked(RECORD_PREFIX_BYTES)
        .ok_or(DecodeError::Short)?;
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
    decode_payload(payload, prefix[1])
}

/// Decodes a value of the schema version `version` that takes all of `payload`. The caller must have checked the
/// payload's size.
fn decode_payload<T: DeserializeOwned>(payload: &[u8], version: u8) -> Result<T, DecodeError> {
    let config = bincode::config::standard();
    let (decoded, read) =
        bincode::serde::seed_decode_from_slice(Seed::<T>::new(version), payload, config)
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
    struct V1Record {
        first: u32,
        parts: Vec<V1RecordPart>,
        last: Option<bool>,
    }

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    enum V1RecordPart {
        Named { name: String },
        Listed(BTreeMap<u8, String>),
    }

    /// The same record with two more fields.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct V2Record {
        first: u32,
        parts: Vec<V2RecordPart>,
        #[serde(with = "ipam_types::versioned::v2")]
        added: Vec<u16>,
        last: Option<bool>,
    }

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    enum V2RecordPart {
        Named {
            name: String,
            #[serde(with = "ipam_types::versioned::v2")]
            added: Option<String>,
        },
        Listed(BTreeMap<u8, String>),
    }

    impl Record for V1Record {
        const VERSION: u8 = 1;
        const SIZE_MAX: usize = 1_024;
    }

    impl Record for V2Record {
        const VERSION: u8 = 2;
        const SIZE_MAX: usize = 1_024;
    }

    fn sample_v1_record() -> V1Record {
        let listed = [(3, "three".to_owned())].into();
        let name = "one".to_owned();
        V1Record {
            first: 70_000,
            parts: vec![V1RecordPart::Named { name }, V1RecordPart::Listed(listed)],
            last: Some(true),
        }
    }

    fn sample_v2_record(outer: &[u16], inner: Option<&str>) -> V2Record {
        let listed = [(3, "three".to_owned())].into();
        let (name, added) = ("one".to_owned(), inner.map(str::to_owned));
        V2Record {
            first: 70_000,
            parts: vec![
                V2RecordPart::Named { name, added },
                V2RecordPart::Listed(listed),
            ],
            added: outer.to_vec(),
            last: Some(true),
        }
    }

    #[test]
    fn record_without_new_fields_keeps_its_old_encoding() {
        let bytes = encode(&sample_v1_record()).unwrap();
        assert_eq!(encode(&sample_v2_record(&[], None)).unwrap(), bytes);
        assert_eq!(
            decode::<V2Record>(&bytes).unwrap(),
            sample_v2_record(&[], None)
        );
    }

    #[test]
    fn record_with_a_new_field_has_the_version_that_added_it() {
        for record in [
            sample_v2_record(&[5], None),
            sample_v2_record(&[], Some("x")),
            sample_v2_record(&[5], Some("x")),
        ] {
            let bytes = encode(&record).unwrap();
            assert_eq!(bytes[..RECORD_PREFIX_BYTES], [FORMAT, 2]);
            assert_eq!(decode::<V2Record>(&bytes).unwrap(), record);
            let refused = decode::<V1Record>(&bytes);
            assert!(
                matches!(refused, Err(DecodeError::Version { found: 2, known: 1 })),
                "an older binary reports the unknown version: {refused:?}"
            );
        }
    }

    #[test]
    fn field_of_a_version_with_two_digits_is_versioned() {
        /// A field of version 10 that is set, as `ipam_types::versioned` marks it.
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        #[serde(rename = "+10")]
        struct V10Record(Option<u8>);

        impl Record for V10Record {
            const VERSION: u8 = 10;
            const SIZE_MAX: usize = 1_024;
        }

        let bytes = encode(&V10Record(Some(7))).unwrap();
        assert_eq!(bytes[..RECORD_PREFIX_BYTES], [FORMAT, 10]);
        assert_eq!(decode::<V10Record>(&bytes).unwrap(), V10Record(Some(7)));
    }

    #[test]
    fn records_match_their_golden_bytes() {
        crate::codec::golden::check_golden_file::<ipam_types::command::Entry>();
        crate::codec::golden::check_golden_file::<EntryRecord>();
        crate::codec::golden::check_golden_file::<VoteRecord>();
        crate::codec::golden::check_golden_file::<SnapshotMetaRecord>();
    }
}

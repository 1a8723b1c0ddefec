//! The state digest: a hash of the whole replicated state, computed as the sum of one hash per record.
//!
//! A record's hash is unseeded XXH3-128 over (table, index, record) in the encoding that [`CanonicalSerializer`] writes:
//! full-width little-endian numbers, 64-bit lengths and 32-bit variant tags. It is independent of the platform, the
//! memory layout and the storage codec. A field added after the first version (see [`ipam_types::versioned`]) is hashed only
//! if it is set: after the record, together with its position. The hashes are added modulo 2^128, so a write updates
//! the digest at the cost of one record, and the order of writes does not matter.

use alloc::vec::Vec;
use core::fmt;

use ipam_types::versioned::VersionMarker;
use serde::ser::{self, Serialize};
use twox_hash::XxHash3_128;

use crate::types::len_to_u64;

/// Hashes records, reusing its buffers.
#[derive(Debug, Clone, Default)]
pub(crate) struct RecordHasher {
    buffer: Vec<u8>,
    /// A buffer for the encoded fields that were added after the first state version. They are hashed after the record.
    versioned_fields: Vec<u8>,
}

impl RecordHasher {
    /// A record's contribution to the digest.
    pub(crate) fn hash_record<T: Serialize>(&mut self, table: u8, index: u64, record: &T) -> u128 {
        self.buffer.clear();
        self.buffer.push(table);
        self.buffer.extend_from_slice(&index.to_le_bytes());
        self.versioned_fields.clear();
        record
            .serialize(&mut CanonicalSerializer {
                out: &mut self.buffer,
                versioned_fields: &mut self.versioned_fields,
            })
            .expect("records have no floats and no sequences of unknown length");
        self.buffer.extend_from_slice(&self.versioned_fields);
        XxHash3_128::oneshot(&self.buffer)
    }

    /// The size of the last hashed record, in the encoding that is hashed.
    pub(crate) fn last_record_bytes(&self) -> u64 {
        len_to_u64(self.buffer.len())
    }
}

/// Takes items for as long as their total size, in the encoding of the digest, is at most `bytes_max`.
pub(crate) fn take_within_bytes<T: Serialize>(
    items: impl Iterator<Item = T>,
    bytes_max: u64,
) -> impl Iterator<Item = T> {
    let (mut hasher, mut bytes) = (RecordHasher::default(), 0_u64);
    items.take_while(move |item| {
        hasher.hash_record(0, 0, item);
        bytes = bytes.saturating_add(hasher.last_record_bytes());
        bytes <= bytes_max
    })
}

/// A running sum of record hashes, from which the state digest is computed.
#[derive(Default)]
pub(crate) struct DigestSum {
    hasher: RecordHasher,
    pub(crate) sum: u128,
}

impl DigestSum {
    pub(crate) fn add_table<'a, I, T>(
        &mut self,
        table: u8,
        records: impl Iterator<Item = (I, &'a T)>,
    ) where
        I: Into<u64>,
        T: Serialize + 'a,
    {
        for (index, record) in records {
            let part = self.hasher.hash_record(table, index.into(), record);
            self.sum = self.sum.wrapping_add(part);
        }
    }
}

/// A serializer that writes a record in the platform-independent encoding that the digest hashes.
struct CanonicalSerializer<'b> {
    out: &'b mut Vec<u8>,
    versioned_fields: &'b mut Vec<u8>,
}

impl CanonicalSerializer<'_> {
    fn put_bytes<const N: usize>(&mut self, bytes: [u8; N]) {
        self.out.extend_from_slice(&bytes);
    }

    fn put_length(&mut self, length: usize) {
        let length = u64::try_from(length).expect("a length fits 64 bits");
        self.put_bytes(length.to_le_bytes());
    }

    /// Encodes a field that was added in state version `since` into `versioned_fields`, with its position in the
    /// record.
    fn put_versioned_field<T: Serialize + ?Sized>(
        &mut self,
        since: u8,
        value: &T,
    ) -> Result<(), NoCanonicalFormError> {
        let offset = u64::try_from(self.out.len()).expect("a length fits 64 bits");
        let (mut out, mut later) = (Vec::new(), Vec::new());
        value.serialize(&mut CanonicalSerializer {
            out: &mut out,
            versioned_fields: &mut later,
        })?;
        self.versioned_fields.push(since);
        self.versioned_fields
            .extend_from_slice(&offset.to_le_bytes());
        self.versioned_fields.append(&mut out);
        self.versioned_fields.append(&mut later);
        Ok(())
    }
}

/// The error for a value that the digest cannot encode: a float, or a sequence of unknown length.
#[derive(Debug)]
struct NoCanonicalFormError;

impl fmt::Display for NoCanonicalFormError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("floats and sequences of unknown length have no canonical form")
    }
}

impl core::error::Error for NoCanonicalFormError {}

impl ser::Error for NoCanonicalFormError {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self
    }
}

macro_rules! numbers {
    ($($method:ident: $number:ty),* $(,)?) => {
        $(fn $method(self, value: $number) -> Result<(), NoCanonicalFormError> {
            self.put_bytes(value.to_le_bytes());
            Ok(())
        })*
    };
}

impl ser::Serializer for &mut CanonicalSerializer<'_> {
    type Ok = ();
    type Error = NoCanonicalFormError;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    numbers! {
        serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64, serialize_i128: i128,
        serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64, serialize_u128: u128,
    }

    fn serialize_bool(self, value: bool) -> Result<(), NoCanonicalFormError> {
        self.put_bytes([u8::from(value)]);
        Ok(())
    }

    fn serialize_f32(self, _: f32) -> Result<(), NoCanonicalFormError> {
        Err(NoCanonicalFormError)
    }

    fn serialize_f64(self, _: f64) -> Result<(), NoCanonicalFormError> {
        Err(NoCanonicalFormError)
    }

    fn serialize_char(self, value: char) -> Result<(), NoCanonicalFormError> {
        self.serialize_u32(u32::from(value))
    }

    fn serialize_str(self, value: &str) -> Result<(), NoCanonicalFormError> {
        self.serialize_bytes(value.as_bytes())
    }

    fn serialize_bytes(self, value: &[u8]) -> Result<(), NoCanonicalFormError> {
        self.put_length(value.len());
        self.out.extend_from_slice(value);
        Ok(())
    }

    fn serialize_none(self) -> Result<(), NoCanonicalFormError> {
        self.serialize_bool(false)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), NoCanonicalFormError> {
        self.put_bytes([1]);
        value.serialize(self)
    }

    fn serialize_unit(self) -> Result<(), NoCanonicalFormError> {
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<(), NoCanonicalFormError> {
        Ok(())
    }

    fn serialize_unit_variant(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
    ) -> Result<(), NoCanonicalFormError> {
        self.serialize_u32(index)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> Result<(), NoCanonicalFormError> {
        match VersionMarker::parse(name) {
            None => value.serialize(self),
            Some(mark) if mark.is_set => self.put_versioned_field(mark.since_version, value),
            Some(_) => Ok(()),
        }
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
        value: &T,
    ) -> Result<(), NoCanonicalFormError> {
        self.put_bytes(index.to_le_bytes());
        value.serialize(self)
    }

    fn serialize_seq(self, length: Option<usize>) -> Result<Self, NoCanonicalFormError> {
        self.put_length(length.ok_or(NoCanonicalFormError)?);
        Ok(self)
    }

    fn serialize_tuple(self, _: usize) -> Result<Self, NoCanonicalFormError> {
        Ok(self)
    }

    fn serialize_tuple_struct(
        self,
        _: &'static str,
        _: usize,
    ) -> Result<Self, NoCanonicalFormError> {
        Ok(self)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self, NoCanonicalFormError> {
        self.put_bytes(index.to_le_bytes());
        Ok(self)
    }

    fn serialize_map(self, length: Option<usize>) -> Result<Self, NoCanonicalFormError> {
        self.serialize_seq(length)
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Self, NoCanonicalFormError> {
        Ok(self)
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        index: u32,
        _: &'static str,
        _: usize,
    ) -> Result<Self, NoCanonicalFormError> {
        self.put_bytes(index.to_le_bytes());
        Ok(self)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! parts {
    ($($which:ident::$method:ident($($key:ident: $kind:ty)?)),* $(,)?) => {
        $(impl ser::$which for &mut CanonicalSerializer<'_> {
            type Ok = ();
            type Error = NoCanonicalFormError;

            fn $method<T: Serialize + ?Sized>(&mut self, $($key: $kind,)? value: &T) -> Result<(), NoCanonicalFormError> {
                value.serialize(&mut **self)
            }

            fn end(self) -> Result<(), NoCanonicalFormError> {
                Ok(())
            }
        })*
    };
}

parts! {
    SerializeSeq::serialize_element(),
    SerializeTuple::serialize_element(),
    SerializeTupleStruct::serialize_field(),
    SerializeTupleVariant::serialize_field(),
    SerializeStruct::serialize_field(_key: &'static str),
    SerializeStructVariant::serialize_field(_key: &'static str),
}

impl ser::SerializeMap for &mut CanonicalSerializer<'_> {
    type Ok = ();
    type Error = NoCanonicalFormError;

    fn serialize_key<T: Serialize + ?Sized>(
        &mut self,
        key: &T,
    ) -> Result<(), NoCanonicalFormError> {
        key.serialize(&mut **self)
    }

    fn serialize_value<T: Serialize + ?Sized>(
        &mut self,
        value: &T,
    ) -> Result<(), NoCanonicalFormError> {
        value.serialize(&mut **self)
    }

    fn end(self) -> Result<(), NoCanonicalFormError> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_of_a_record_is_the_same_on_every_platform() {
        let record = (7_u8, Some("ab"), [1_u32, 2].as_slice(), None::<bool>);
        let mut digester = RecordHasher::default();
        let one = digester.hash_record(3, 9, &record);
        assert_eq!(
            digester.buffer,
            [
                &[3_u8][..],
                &9_u64.to_le_bytes(),
                &[7, 1],
                &2_u64.to_le_bytes(),
                b"ab",
                &2_u64.to_le_bytes(),
                &1_u32.to_le_bytes(),
                &2_u32.to_le_bytes(),
                &[0],
            ]
            .concat()
        );
        assert_eq!(one, 0x360f_fcda_f1d2_1621_5d14_4b1a_62cb_b18c);
        assert_ne!(one, digester.hash_record(3, 10, &record));
        assert_ne!(one, digester.hash_record(4, 9, &record));
    }
}

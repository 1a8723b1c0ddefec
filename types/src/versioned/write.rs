//! A serde serializer adapter that writes a given schema version, and omits the unset fields that were added later.

use core::cell::Cell;
use core::fmt::Display;

use serde::ser::{self, Error as _, Serialize, Serializer};

use super::VersionMarker;

/// A serializer that leaves out the fields which came after its version.
#[derive(Debug)]
pub struct Writing<'n, S> {
    inner: S,
    version: u8,
    required_version: &'n Cell<u8>,
}

/// A value to be serialized in a given schema version. If the value sets a field that this version lacks, serialization
/// fails, and `needed` is raised to the version of that field.
#[derive(Debug, Clone, Copy)]
pub struct Written<'a, 'n, T: ?Sized> {
    /// The value to serialize.
    pub value: &'a T,
    /// The schema version in which to serialize the value.
    pub version: u8,
    /// Receives the schema version that the value needs: serialization raises it to the version of each field that is
    /// set.
    pub needed: &'n Cell<u8>,
}

impl<T: Serialize + ?Sized> Serialize for Written<'_, '_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.value.serialize(Writing {
            inner: serializer,
            version: self.version,
            required_version: self.needed,
        })
    }
}

impl<'n, S> Writing<'n, S> {
    fn wrap_value<'a, T: ?Sized>(&self, value: &'a T) -> Written<'a, 'n, T> {
        Written {
            value,
            version: self.version,
            needed: self.required_version,
        }
    }
}

macro_rules! plain {
    ($($method:ident($($name:ident: $type:ty),*)),* $(,)?) => {
        $(fn $method(self, $($name: $type),*) -> Result<S::Ok, S::Error> {
            self.inner.$method($($name),*)
        })*
    };
}

macro_rules! compound {
    ($($method:ident($($name:ident: $type:ty),*) -> $part:ident),* $(,)?) => {
        $(fn $method(self, $($name: $type),*) -> Result<Self::$part, S::Error> {
            let (version, needed) = (self.version, self.required_version);
            let inner = self.inner.$method($($name),*)?;
            Ok(Writing { inner, version, required_version: needed })
        })*
    };
}

impl<'n, S: Serializer> Serializer for Writing<'n, S> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeSeq = Writing<'n, S::SerializeSeq>;
    type SerializeTuple = Writing<'n, S::SerializeTuple>;
    type SerializeTupleStruct = Writing<'n, S::SerializeTupleStruct>;
    type SerializeTupleVariant = Writing<'n, S::SerializeTupleVariant>;
    type SerializeMap = Writing<'n, S::SerializeMap>;
    type SerializeStruct = Writing<'n, S::SerializeStruct>;
    type SerializeStructVariant = Writing<'n, S::SerializeStructVariant>;

    plain! {
        serialize_bool(value: bool),
        serialize_i8(value: i8), serialize_i16(value: i16), serialize_i32(value: i32),
        serialize_i64(value: i64), serialize_i128(value: i128),
        serialize_u8(value: u8), serialize_u16(value: u16), serialize_u32(value: u32),
        serialize_u64(value: u64), serialize_u128(value: u128),
        serialize_f32(value: f32), serialize_f64(value: f64), serialize_char(value: char),
        serialize_str(value: &str), serialize_bytes(value: &[u8]),
        serialize_none(), serialize_unit(), serialize_unit_struct(name: &'static str),
        serialize_unit_variant(name: &'static str, index: u32, variant: &'static str),
    }

    compound! {
        serialize_seq(length: Option<usize>) -> SerializeSeq,
        serialize_tuple(length: usize) -> SerializeTuple,
        serialize_tuple_struct(name: &'static str, length: usize) -> SerializeTupleStruct,
        serialize_tuple_variant(name: &'static str, index: u32, variant: &'static str, length: usize) -> SerializeTupleVariant,
        serialize_map(length: Option<usize>) -> SerializeMap,
        serialize_struct(name: &'static str, length: usize) -> SerializeStruct,
        serialize_struct_variant(name: &'static str, index: u32, variant: &'static str, length: usize) -> SerializeStructVariant,
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        let value = self.wrap_value(value);
        self.inner.serialize_some(&value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        if let Some(mark) = VersionMarker::parse(name) {
            if mark.is_set {
                self.required_version
                    .set(self.required_version.get().max(mark.since_version));
            }
            if self.version < mark.since_version {
                return if mark.is_set {
                    Err(S::Error::custom("this version has no place for a field"))
                } else {
                    self.inner.serialize_unit()
                };
            }
        }
        let value = self.wrap_value(value);
        self.inner.serialize_newtype_struct(name, &value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        let value = self.wrap_value(value);
        self.inner
            .serialize_newtype_variant(name, index, variant, &value)
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.collect_str(value)
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }
}

macro_rules! parts {
    ($($which:ident::$method:ident($($key:ident: $type:ty)?)),* $(,)?) => {
        $(impl<P: ser::$which> ser::$which for Writing<'_, P> {
            type Ok = P::Ok;
            type Error = P::Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($key: $type,)? value: &T) -> Result<(), P::Error> {
                let value = self.wrap_value(value);
                self.inner.$method($($key,)? &value)
            }

            fn end(self) -> Result<P::Ok, P::Error> {
                self.inner.end()
            }
        })*
    };
}

parts! {
    SerializeSeq::serialize_element(),
    SerializeTuple::serialize_element(),
    SerializeTupleStruct::serialize_field(),
    SerializeTupleVariant::serialize_field(),
    SerializeStruct::serialize_field(key: &'static str),
    SerializeStructVariant::serialize_field(key: &'static str),
}

impl<P: ser::SerializeMap> ser::SerializeMap for Writing<'_, P> {
    type Ok = P::Ok;
    type Error = P::Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), P::Error> {
        let key = self.wrap_value(key);
        self.inner.serialize_key(&key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), P::Error> {
        let value = self.wrap_value(value);
        self.inner.serialize_value(&value)
    }

    fn end(self) -> Result<P::Ok, P::Error> {
        self.inner.end()
    }
}

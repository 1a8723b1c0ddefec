//! Generates sample values for the golden-file tests: one for each enum variant and each versioned field of a type.
//!
//! A deserializer invents the values that it is asked for. Options are `Some`, collections have one item, and
//! neighbouring fields differ, so that swapping two of them shows.

use std::any::type_name;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::de::value::Error;
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, IntoDeserializer,
    MapAccess, SeqAccess, VariantAccess, Visitor,
};

/// The alternative taken for an enum (its variant) or a versioned field (1 if it is set). The default is 0.
type VariantChoices = BTreeMap<String, u32>;

/// All samples, by the name of the variant or field that each one adds.
pub(super) fn generate_samples<T: DeserializeOwned>() -> BTreeMap<String, T> {
    let mut by_case = BTreeMap::new();
    let mut seen = BTreeSet::new();
    let mut queue = VecDeque::from([("base".to_owned(), VariantChoices::new())]);
    while let Some((mut case, choices)) = queue.pop_front() {
        let mut sampler = SampleDeserializer {
            choices,
            ..SampleDeserializer::default()
        };
        let sample = T::deserialize(&mut sampler);
        let sample = sample.unwrap_or_else(|error| panic!("no sample for {case}: {error}"));
        for (key, choice, case) in sampler.alternatives {
            if seen.insert((key.clone(), choice)) {
                let mut choices = sampler.choices.clone();
                choices.insert(key, choice);
                queue.push_back((case, choices));
            }
        }
        // Two modules may have types of the same name.
        while by_case.contains_key(&case) {
            case.push('\'');
        }
        by_case.insert(case, sample);
    }
    by_case
}

/// A type's name without module paths.
pub(super) fn short_type_name(name: &str) -> String {
    let words = name.split_inclusive(['<', '>', ',', '(', ')', '[', ']']);
    words.filter_map(|word| word.rsplit("::").next()).collect()
}

#[derive(Default)]
struct SampleDeserializer {
    choices: VariantChoices,
    /// The alternatives that were met: key, choice, and name of the case.
    alternatives: Vec<(String, u32, String)>,
    /// The structs and variants that are being built, outermost first.
    parents: Vec<String>,
    field: &'static str,
    count: u8,
    /// The next boolean must be true, since a versioned field with its default is not written.
    must_be_true: bool,
}

impl SampleDeserializer {
    fn next_sample_number(&mut self) -> u8 {
        self.count = self.count % 100 + 1;
        self.count
    }

    /// A prefix is only valid without host bits.
    fn is_inside_ip_prefix(&self) -> bool {
        let parent = self.parents.last();
        parent.is_some_and(|parent| parent.starts_with("Encoded::"))
    }

    /// A recursive type ends with an empty collection or option.
    fn is_recursing(&self) -> bool {
        let parents = self.parents.split_last();
        parents.is_some_and(|(last, outer)| outer.contains(last))
    }

    fn item_access(
        &mut self,
        items_left: usize,
        fields: &'static [&'static str],
    ) -> SampleItemAccess<'_> {
        SampleItemAccess {
            sampler: self,
            items_left,
            fields,
        }
    }

    fn with_parent<T>(&mut self, parent: String, build: impl FnOnce(&mut Self) -> T) -> T {
        self.parents.push(parent);
        let value = build(self);
        self.parents.pop();
        value
    }
}

macro_rules! numbers {
    ($($method:ident $visit:ident $value:expr;)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            let value: fn(&SampleDeserializer, u8) -> _ = $value;
            let count = self.next_sample_number();
            // A version has to be one that every later binary knows.
            visitor.$visit(if self.field == "version" { 1 } else { value(self, count) })
        })*
    };
}

impl<'de> Deserializer<'de> for &mut SampleDeserializer {
    type Error = Error;

    numbers! {
        // Small enough for a slot of any page.
        deserialize_u8 visit_u8 |at, count| if at.is_inside_ip_prefix() { 32 } else { 1 + count % 3 };
        deserialize_u16 visit_u16 |_, count| 1_000 + u16::from(count);
        deserialize_u32 visit_u32 |_, count| 100_000 + u32::from(count);
        deserialize_u64 visit_u64 |_, count| 10_000_000_000 + u64::from(count);
        deserialize_u128 visit_u128 |_, count| u128::from(count) << 96;
        deserialize_i32 visit_i32 |_, count| -100_000 - i32::from(count);
        deserialize_i64 visit_i64 |_, count| -10_000_000_000 - i64::from(count);
    }

    serde::forward_to_deserialize_any! { i8 i16 f32 f64 char identifier ignored_any }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        let name = type_name::<V::Value>();
        Err(Error::custom(format!("the sampler cannot build {name}")))
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(
            std::mem::take(&mut self.must_be_true) || self.next_sample_number().is_multiple_of(2),
        )
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str(&format!("s{}", self.next_sample_number()))
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // An encoded `Tick`, which is valid wherever bytes are.
        visitor.visit_bytes(&[0, 0, 0])
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.is_recursing() {
            return visitor.visit_none();
        }
        visitor.visit_some(self)
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        // `ipam_types::versioned` marks a versioned field with a newtype such as `+2`.
        if !name.starts_with('+') {
            return visitor.visit_newtype_struct(self);
        }
        let parent = self.parents.last().map_or("", String::as_str);
        let key = format!("{parent}.{}", self.field);
        self.alternatives.push((key.clone(), 1, key.clone()));
        if !self.choices.contains_key(&key) {
            return visitor.visit_unit();
        }
        self.must_be_true = true;
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let length = usize::from(!self.is_recursing());
        visitor.visit_seq(self.item_access(length, &[]))
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(self.item_access(length, &[]))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(self.item_access(1, &[]))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.with_parent(name.to_owned(), |sampler| {
            visitor.visit_seq(sampler.item_access(fields.len(), fields))
        })
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let key = type_name::<V::Value>();
        let index = self.choices.get(key).copied().unwrap_or(0);
        let mut chosen = String::new();
        for (choice, variant) in (0..).zip(variants) {
            let case = format!("{}::{variant}", short_type_name(key));
            if choice == index {
                chosen.clone_from(&case);
            }
            self.alternatives.push((key.to_owned(), choice, case));
        }
        self.with_parent(chosen, |sampler| {
            visitor.visit_enum(SampleVariantAccess { sampler, index })
        })
    }
}

/// The items of a collection, or the fields of a struct.
struct SampleItemAccess<'a> {
    sampler: &'a mut SampleDeserializer,
    items_left: usize,
    /// The names that are left; none for a collection.
    fields: &'static [&'static str],
}

impl<'de> SeqAccess<'de> for SampleItemAccess<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        if self.items_left == 0 {
            return Ok(None);
        }
        self.items_left -= 1;
        self.sampler.field = self.fields.split_off_first().copied().unwrap_or_default();
        seed.deserialize(&mut *self.sampler).map(Some)
    }
}

impl<'de> MapAccess<'de> for SampleItemAccess<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(&mut *self.sampler)
    }
}

struct SampleVariantAccess<'a> {
    sampler: &'a mut SampleDeserializer,
    index: u32,
}

impl<'de> EnumAccess<'de> for SampleVariantAccess<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        let variant = seed.deserialize(IntoDeserializer::<Error>::into_deserializer(self.index))?;
        Ok((variant, self))
    }
}

impl<'de> VariantAccess<'de> for SampleVariantAccess<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.sampler)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self.sampler.item_access(length, &[]))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(self.sampler.item_access(fields.len(), fields))
    }
}

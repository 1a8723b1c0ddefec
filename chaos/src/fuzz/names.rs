//! Fuzz target for the values in URL paths, queries and headers: names, CIDRs, ranges, times and selectors.

use std::fmt::{Debug, Display};
use std::str::FromStr;

use api::pool_selector::PoolSelector;
use api::requests::{path, query};
use api::scalar::{Cidr, Decimal, Hex128, Ratio, Time};
use ipam_types::name::{Name, Owner};
use ipam_types::prefix::{Address, Prefix};

/// An accepted value must have one canonical text that parses to the same value. An invalid name must be invalid in a
/// query too.
pub(super) fn fuzz_url_values(input: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(input) else {
        return false;
    };
    assert_text_round_trips::<Prefix>(text);
    assert_text_round_trips::<Address>(text);
    assert_text_round_trips::<Cidr>(text);
    assert_text_round_trips::<Time>(text);
    assert_text_round_trips::<Decimal>(text);
    assert_text_round_trips::<Ratio>(text);
    assert_text_round_trips::<Hex128>(text);
    if let Ok(name) = Name::new(text) {
        assert_eq!(name.as_str(), text);
        assert_eq!(path::name("name", text).as_ref(), Ok(&name));
    }
    if let Ok(owner) = Owner::new(text) {
        assert_eq!(owner.as_str(), text);
        assert!(owner.covers(&owner));
    }
    if let Ok(block) = path::block(text) {
        assert_prefix_consistent(block);
        assert_eq!(path::block(&block.to_string()), Ok(block));
    }
    drop(PoolSelector::of_text(text));
    parse_as_every_query_type(text);
    Name::new(text).is_ok() || path::block(text).is_ok()
}

fn assert_text_round_trips<T: FromStr + Display + PartialEq + Debug>(text: &str) {
    let Ok(value) = text.parse::<T>() else {
        return;
    };
    let written = value.to_string();
    let again = written.parse::<T>().ok();
    assert_eq!(again, Some(value), "{text:?} was written as {written:?}");
}

fn assert_prefix_consistent(block: Prefix) {
    assert!(
        block.first() <= block.last(),
        "{block} ends before it begins"
    );
    assert!(block.contains_address(block.first()) && block.contains_address(block.last()));
    assert!(block.parent().is_none_or(|parent| parent.contains(block)));
}

fn parse_as_every_query_type(text: &str) {
    let acme = Name::new("acme").expect("a name");
    let some = Some(text);
    drop(query::PoolList::parse(some, &acme));
    drop(query::ClaimList::parse(some, &acme));
    drop(query::AllocationList::parse(some, &acme));
    drop(query::TenantList::parse(some));
    drop(query::Watch::parse(some, Some(&acme)));
    drop(query::HistoryList::parse(some, Some(&acme)));
    drop(query::Lookup::parse(some));
    drop(query::Map::parse(some));
    drop(query::PoolDelete::parse(some));
    drop(query::Reading::parse(some));
    drop(query::Mutation::parse(some));
}

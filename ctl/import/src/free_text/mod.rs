//! Reads the addresses of any text (`--from text`), and converts them to a table with one row for each.
//!
//! An address gets the MAC address and the host name of its statement, or of the smallest element around it that has no other
//! address of its family.

mod elements;
mod facts;
mod roles;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use ctl_core::output::shown;

use crate::address::AddressItem;
use crate::grid::{ImportTable, TableSource, check_row_limit};
use crate::scanner;
use elements::{ROOT_ELEMENT_INDEX, TextStatement};
use facts::{HostFacts, UniqueValue};
use roles::{FreeTextAddress, FreeTextAddressCollector, KeywordRole};

/// The largest text: it is held in memory.
pub(crate) const INPUT_BYTES_MAX: usize = 256 << 20;
/// The most lines, tags and braces of a text.
const STATEMENTS_MAX: usize = 5_000_000;
/// A longer line is not one record, so only the statement is kept as the description.
const DESCRIPTION_LINE_BYTES_MAX: usize = 300;
/// How many elements around an address are searched.
const ENCLOSING_SEARCH_DEPTH_MAX: usize = 4;

/// The headings of the table, with their fields of `--column`.
pub(crate) const FREE_TEXT_COLUMNS: [(&str, &str); 6] = [
    ("address", "cidr"),
    ("hostname", "name"),
    ("mac", "label:mac"),
    ("text", "description"),
    ("skipped", "ignore"),
    ("neighbor", "ignore"),
];
/// The column with the reason why the row is skipped.
pub(crate) const SKIP_REASON_COLUMN_INDEX: usize = 4;
/// The column with another address of the same statement, if neither has a role.
pub(crate) const OTHER_ADDRESS_COLUMN_INDEX: usize = 5;

pub(crate) const SKIP_REASON_NETWORK: &str = "a network in a text may be a route or an access list";
pub(crate) const SKIP_REASON_SCAN_TARGET: &str = "it is the target of a scan";
pub(crate) const SKIP_REASON_NO_RESPONSE: &str = "nothing answered at its address";
const SKIP_REASON_COMMENT: &str = "it is in a comment";
const SKIP_REASON_BROADCAST: &str = "it is a broadcast address";
pub(crate) const SKIP_REASONS: [&str; 5] = [
    SKIP_REASON_NETWORK,
    SKIP_REASON_SCAN_TARGET,
    SKIP_REASON_NO_RESPONSE,
    SKIP_REASON_COMMENT,
    SKIP_REASON_BROADCAST,
];

pub(crate) fn read_free_text(file: &Arc<str>, text: &str) -> io::Result<ImportTable> {
    check_text_fully_readable(text)
        .map_err(|reason| io::Error::new(io::ErrorKind::InvalidData, reason))?;
    let mut addresses = FreeTextAddressCollector::default();
    let (mut own_facts, mut elements) = (Vec::new(), Vec::<HostFacts<'_>>::new());
    let mut heading = "";
    let parents = elements::for_each_statement(text, |statement| {
        if check_row_limit(addresses.addresses.len()).is_err() {
            return;
        }
        let tokens = scanner::scan_address_tokens(statement.text);
        let mut facts = HostFacts::from_statement(statement.text, &tokens, heading);
        heading = statement.text.strip_suffix(':').unwrap_or(heading);
        let new = addresses.add_statement(statement, &tokens);
        if !statement.is_comment {
            link_addresses_to_host_facts(new, &mut facts, own_facts.len());
            own_facts.extend((!new.is_empty()).then_some(facts));
            elements.resize(
                elements.len().max(statement.element + 1),
                HostFacts::default(),
            );
            elements[statement.element].merge(&facts);
        }
    });
    let found = addresses.finish();
    check_row_limit(found.len())?;
    elements.resize(parents.len(), HostFacts::default());
    for (element, parent) in parents.iter().enumerate().skip(1).rev() {
        let facts = elements[element];
        elements[*parent].merge(&facts);
    }

    let mut grid = ImportTable::new(
        file,
        TableSource::FreeText,
        &FREE_TEXT_COLUMNS.map(|(heading, _)| heading),
    );
    let mut rows = Vec::new();
    for one in &found {
        let outer = std::iter::successors(Some(one.statement.element), |element| {
            Some(parents[*element])
        });
        let outer = outer
            .take_while(|element| *element != ROOT_ELEMENT_INDEX)
            .take(ENCLOSING_SEARCH_DEPTH_MAX)
            .map(|element| &elements[element]);
        let first = one.item.span().first;
        let scopes = one
            .facts
            .map(|own| std::iter::once(&own_facts[own]).chain(outer));
        let scopes = scopes.into_iter().flatten().take_while(|facts| {
            facts.addresses[usize::from(first.is_ipv6())] == UniqueValue::One(first)
        });
        rows.push((one, scopes.collect::<Vec<_>>()));
    }
    // Of two rows with one address the first is imported, so a host's own entry goes before a mention of it as a server.
    let mut first_rows = HashMap::new();
    for index in 0..rows.len() {
        let has_mac = |at: usize| {
            UniqueValue::from_nearest_scope(rows[at].1.iter().map(|it| it.mac)).is_some()
        };
        if let AddressItem::Host(address, _) = rows[index].0.item {
            let first = *first_rows.entry(address).or_insert(index);
            if has_mac(index) && !has_mac(first) {
                rows.swap(first, index);
            }
        }
    }
    for (one, scopes) in rows {
        push_address_row(&mut grid, one, &scopes);
    }
    Ok(grid)
}

/// Refuses a text that is too large, or of which the reader would silently miss a part.
fn check_text_fully_readable(text: &str) -> Result<(), String> {
    let statements = text.bytes().filter(|byte| b"\n\r{<".contains(byte)).count();
    if text.len() > INPUT_BYTES_MAX || statements > STATEMENTS_MAX {
        let reason =
            "it has more than 256 MiB, or more than 5,000,000 lines and elements: split it";
        return Err(reason.to_owned());
    }
    let is_xml_cut = text.contains("<nmaprun") && !text.contains("</nmaprun>");
    if is_xml_cut || (text.starts_with("# Nmap ") && !text.contains("# Nmap done")) {
        return Err("the scan is incomplete: nmap's last line is missing".to_owned());
    }
    // A list scan reports its targets like hosts that are up.
    if text.contains("Nmap scan report")
        && text.contains("(0 hosts up)")
        && !text.contains("Host is up")
    {
        return Err("the scan has found no host that is up".to_owned());
    }
    let mut previous = "";
    let is_address_part = |one: char| one.is_ascii_digit() || one == '.';
    for (number, line) in scanner::numbered_lines(text) {
        let continued = previous.strip_suffix('\\');
        if continued.is_some_and(|start| start.ends_with(is_address_part))
            && line.trim_start().starts_with(is_address_part)
        {
            return Err(format!(
                "line {number}: an address may be continued here; join the two lines"
            ));
        }
        if scanner::generate_directive_arguments(line).is_some_and(|it| {
            it.split_whitespace()
                .any(|word| word == "A" || word == "AAAA" || word.starts_with('('))
        }) && scanner::scan_address_tokens(line).is_empty()
        {
            return Err(format!(
                "line {number}: this $GENERATE cannot be read; write its addresses as FIRST-LAST"
            ));
        }
        previous = line;
    }
    Ok(())
}

/// Marks the addresses that a statement is about, and gives each of several the next lower one as its neighbor.
fn link_addresses_to_host_facts(
    found: &mut [FreeTextAddress<'_>],
    facts: &mut HostFacts<'_>,
    index: usize,
) {
    // A host may be called `gateway`.
    let is_described = found.len() == 1
        && (facts.mac != UniqueValue::None
            || facts.name != UniqueValue::None
            || facts.is_unanswered);
    let is_subject = |one: &&mut FreeTextAddress<'_>| {
        matches!(one.item, AddressItem::Host(..)) && (is_described || one.role == KeywordRole::None)
    };
    let mut subjects: Vec<&mut FreeTextAddress<'_>> = found.iter_mut().filter(is_subject).collect();
    subjects.sort_by_key(|one| one.item.span().first);
    // Addresses with a MAC address each are not a range.
    let is_list = facts.mac == UniqueValue::Several;
    let mut previous = None;
    for one in subjects {
        let address = one.item.span().first;
        facts.addresses[usize::from(address.is_ipv6())].merge(UniqueValue::One(address));
        (one.facts, one.neighbor) = (
            Some(index),
            previous
                .replace(address)
                .filter(|lower| *lower != address && !is_list),
        );
        one.role = if is_described && one.role == KeywordRole::Broadcast {
            KeywordRole::None
        } else {
            one.role
        };
    }
}

/// `scopes` are the facts of the statement and of the elements that are about this address, the innermost first.
fn push_address_row(
    grid: &mut ImportTable,
    found: &FreeTextAddress<'_>,
    scopes: &[&HostFacts<'_>],
) {
    let TextStatement {
        number,
        line,
        text,
        is_comment,
        ..
    } = found.statement;
    let skipped = match found.item {
        _ if ["<nmaprun", "<target ", "# Nmap "]
            .iter()
            .any(|it| text.starts_with(it)) =>
        {
            SKIP_REASON_SCAN_TARGET
        }
        // A heading in Markdown.
        AddressItem::Network(_) if line.starts_with("##") => SKIP_REASON_NETWORK,
        _ if is_comment => SKIP_REASON_COMMENT,
        AddressItem::Network(_) => SKIP_REASON_NETWORK,
        AddressItem::Host(..) if found.role == KeywordRole::Broadcast => SKIP_REASON_BROADCAST,
        _ if scopes.iter().any(|facts| facts.is_unanswered) => SKIP_REASON_NO_RESPONSE,
        _ => "",
    };
    let description = if line.len() <= DESCRIPTION_LINE_BYTES_MAX {
        line
    } else {
        &text[..text.floor_char_boundary(DESCRIPTION_LINE_BYTES_MAX)]
    };
    let cells = [
        found.item.span().to_string(),
        UniqueValue::from_nearest_scope(scopes.iter().map(|facts| facts.name))
            .unwrap_or_default()
            .to_owned(),
        UniqueValue::from_nearest_scope(scopes.iter().map(|facts| facts.mac))
            .unwrap_or_default()
            .to_owned(),
        description.split_whitespace().collect::<Vec<_>>().join(" "),
        skipped.to_owned(),
        shown(found.neighbor),
    ];
    grid.push(number, &cells);
}

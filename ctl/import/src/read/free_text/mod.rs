//! Finds the addresses in free text (`--from text`), and converts them to a table with one row per address.
//!
//! An address gets the MAC address and the host name of its statement, or of the smallest enclosing element that has no
//! other address of the same family.

mod elements;
mod facts;
mod roles;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use elements::{ROOT_ELEMENT_INDEX, TextStatement};
use facts::{HostFacts, Liveness, UniqueValue};
use roles::{FreeTextAddress, FreeTextAddressCollector, KeywordRole};

use crate::facts::skip_reason::SkipReason;
use crate::grid::{ImportTable, TableSource, TextRow, check_row_limit, invalid_file_error};
use crate::scanner;
use crate::text::address::AddressItem;

/// The maximum size of a free text, which is held in memory as a whole.
pub(crate) const INPUT_BYTES_MAX: usize = 256 << 20;
/// The maximum number of lines, tags and braces in a free text.
const STATEMENTS_MAX: usize = 5_000_000;
/// The maximum length of a line that becomes an address's description. A longer line is not a single record, so only
/// the address's statement is kept.
const DESCRIPTION_LINE_BYTES_MAX: usize = 300;
/// The maximum number of enclosing elements that are searched for an address's host name and MAC address.
const ENCLOSING_SEARCH_DEPTH_MAX: usize = 4;

/// The beginnings of lines with which a configuration includes another file.
const INCLUDE_DIRECTIVES: [&str; 6] = [
    "include ",
    "<?include",
    "conf-file=",
    "conf-dir=",
    "addn-hosts=",
    "dhcp-hostsfile=",
];

/// Returns the numbers and texts of the lines that include other files. The import does not read those files.
pub(crate) fn include_lines(text: &str) -> impl Iterator<Item = (u64, &str)> {
    let lines = scanner::numbered_lines(text).map(|(number, line)| (number, line.trim()));
    lines.filter(|(_, line)| INCLUDE_DIRECTIVES.iter().any(|it| line.starts_with(it)))
}

pub(crate) fn read_free_text(file: &Arc<str>, text: &str) -> io::Result<ImportTable> {
    check_text_fully_readable(text).map_err(invalid_file_error)?;
    // Detect a scan with `-Pn`, in which nmap reports every target as up. nmap's XML needs no such check, because it
    // marks each host that is only assumed to be up.
    let is_scan_xml = text.contains("<nmaprun");
    let assumes_up = !is_scan_xml
        && text.contains("Nmap")
        && [" -Pn", "(-Pn)", " -PN"].iter().any(|it| text.contains(it));
    let mut addresses = FreeTextAddressCollector::default();
    let (mut own_facts, mut elements) = (Vec::new(), Vec::<HostFacts<'_>>::new());
    let mut heading = "";
    let parents = elements::for_each_statement(text, |mut statement| {
        if check_row_limit(addresses.addresses.len()).is_err() {
            return;
        }
        let tokens = scanner::scan_address_tokens(statement.text);
        // In nmap's XML, treat addresses outside `<address>` and `<hostname>` like comments. They are targets, hops or
        // script output, not hosts that the scan found.
        statement.is_comment |= is_scan_xml
            && !tokens.is_empty()
            && !["<address", "<hostname"]
                .iter()
                .any(|it| statement.text.starts_with(it));
        let mut facts = HostFacts::from_statement(statement.text, &tokens, heading);
        if assumes_up {
            facts.liveness = facts.liveness.max(Liveness::Assumed);
        }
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
    let parents = parents.map_err(invalid_file_error)?;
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
        &["hostname", "mac", "description"],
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
    // If two rows have the same address, only the first is imported. Move the row with a MAC address first, so that a
    // host's own entry wins over a mention of the host as a server.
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

/// Refuses a text that is too large, or in which the reader would silently miss addresses, such as an incomplete scan.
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
    // Refuse a scan in which no host is up. A list scan (`nmap -sL`) reports its targets in the same form as hosts that
    // are up.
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
        if line
            .get(.."$INCLUDE".len())
            .is_some_and(|it| it.eq_ignore_ascii_case("$INCLUDE"))
        {
            return Err(format!(
                "line {number}: {line} is followed only in a valid zone file with an $ORIGIN. Correct the zone, or name that file too and delete the line"
            ));
        }
        previous = line;
    }
    Ok(())
}

/// Links the addresses that a statement is about to the statement's host facts, which have the position `index`. If
/// there are several addresses, each gets the next lower one as its `neighbor`, because the two may be the ends of a
/// range.
fn link_addresses_to_host_facts(
    found: &mut [FreeTextAddress<'_>],
    facts: &mut HostFacts<'_>,
    index: usize,
) {
    // A single address with a MAC address, a name or a failed probe is the statement's subject, whatever keyword
    // precedes it. The keyword may be a host name, such as `gateway`.
    let is_described = found.len() == 1
        && (facts.mac != UniqueValue::None
            || facts.name != UniqueValue::None
            || facts.liveness == Liveness::Silent);
    let is_subject = |one: &&mut FreeTextAddress<'_>| {
        matches!(one.item, AddressItem::Host(..)) && (is_described || one.role == KeywordRole::None)
    };
    let mut subjects: Vec<&mut FreeTextAddress<'_>> = found.iter_mut().filter(is_subject).collect();
    subjects.sort_by_key(|one| one.item.span().first);
    // A statement with several MAC addresses lists separate hosts, so its addresses are not the ends of a range.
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

/// Appends the row of an address, with its host name, MAC address and description, and any reason to skip it. `scopes`
/// are the facts of the statement and of the enclosing elements that are about this address, the innermost first.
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
    let liveness = scopes.iter().map(|facts| facts.liveness).max();
    let skip_reason = match found.item {
        _ if ["<nmaprun", "<target ", "# Nmap "]
            .iter()
            .any(|it| text.starts_with(it)) =>
        {
            Some(SkipReason::ScanTarget)
        }
        // A line that starts with `##` is a Markdown heading, so do not report its network as part of a comment.
        AddressItem::Network(_) if line.starts_with("##") => Some(SkipReason::NetworkInText),
        _ if is_comment && text.starts_with('<') && !text.starts_with("<!--") => {
            Some(SkipReason::Mentioned)
        }
        _ if is_comment => Some(SkipReason::Comment),
        AddressItem::Network(_) => Some(SkipReason::NetworkInText),
        AddressItem::Host(..) if found.role == KeywordRole::Broadcast => {
            Some(SkipReason::Broadcast)
        }
        _ => matches!(liveness, Some(Liveness::Assumed | Liveness::Silent))
            .then_some(SkipReason::NoResponse),
    };
    let description = if line.len() <= DESCRIPTION_LINE_BYTES_MAX {
        line
    } else {
        &text[..text.floor_char_boundary(DESCRIPTION_LINE_BYTES_MAX)]
    };
    let name = UniqueValue::from_nearest_scope(scopes.iter().map(|facts| facts.name));
    let mac = UniqueValue::from_nearest_scope(scopes.iter().map(|facts| facts.mac));
    let description = description.split_whitespace().collect::<Vec<_>>().join(" ");
    grid.push(
        number,
        &[
            name.unwrap_or_default(),
            mac.unwrap_or_default(),
            &description,
        ],
    );
    grid.text_rows.push(TextRow {
        span: found.item.span(),
        skip_reason,
        neighbor: found.neighbor,
    });
}

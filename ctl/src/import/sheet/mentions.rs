//! Finds addresses that a row only mentions, in a comment or under an unknown heading. They may be in use, so they are reserved.

use allocator::prefix::{Prefix, address_number};

use super::cells::{Part, Role};
use super::classify::Basis;
use super::status_words::only_refers;
use super::table::{Cells, Table};
use crate::import::address::{self, Item, Span};
use crate::import::headings::{self, Meaning, RESERVING, has_word};

/// Words in a comment that make an address the end of a range.
const OF_RANGES: &str = "between from range upwards onwards above below zwischen ab bereich";

impl Table {
    /// Single addresses in comments and other text. The audit deals with ranges, and with text that may mean more.
    pub(super) fn read_mentions(
        &self,
        cells: &Cells<'_>,
        own: Part,
        around: Option<Prefix>,
        parts: &mut Vec<Part>,
    ) -> Result<(), String> {
        parts.extend(around.and_then(|network| self.likely_router(cells, network)));
        for (index, cell) in cells.all().filter(|(_, cell)| cell.contains(['.', ':'])) {
            let column = &self.columns.all[index];
            if column.basis == Basis::Flag || index == own.column {
                continue;
            }
            let is_text = column.meaning.is_text();
            let may_have_addresses = matches!(
                column.meaning,
                Meaning::Address | Meaning::Gateway | Meaning::Other | Meaning::Unknown
            );
            if may_have_addresses && address::is_mistyped_neighbor(cell, own.span.first) {
                let heading = &column.heading;
                return Err(format!(
                    "{cell:?} is not an address; if column {heading:?} has none, add --column '{heading}=ignore'"
                ));
            }
            let text = address::expanded(cell, Some(own.span.first));
            let scan = address::scan(&text);
            let is_comment =
                is_text || (column.meaning == Meaning::Unknown && !scan.is_addresses());
            // "DHCP from 10.0.0.100" and "between 10.0.0.100 and 10.0.0.199" are ranges.
            if scan.items.is_empty()
                || !is_comment
                || only_refers(cell)
                || has_word(cell, RESERVING)
                || has_word(cell, OF_RANGES)
            {
                continue;
            }
            // Other numbers are harmless if they come before the only address.
            let numbers = text.trim_end_matches(|one: char| !one.is_ascii_digit());
            let is_last =
                matches!(scan.items[..], [only] if numbers.ends_with(&only.span().to_string()));
            if scan.is_exact() || is_last {
                let hosts = scan
                    .items
                    .iter()
                    .filter(|item| matches!(item, Item::Host(..)));
                parts.extend(hosts.map(|host| Part {
                    role: Role::Mentioned,
                    span: host.span(),
                    subnet: None,
                    column: index,
                }));
            }
        }
        Ok(())
    }

    /// Which end of a reserved range the text of a row says it is.
    pub(super) fn range_bound(&self, cells: &Cells<'_>) -> Option<Meaning> {
        let texts = cells.all().filter(|(index, cell)| {
            // A host called `dhcp-start` is only a host.
            self.columns.all[*index].meaning.is_text() && cell.len() <= 32 && cell.contains(' ')
        });
        texts
            .filter(|(_, cell)| has_word(cell, "dhcp pool range reserv"))
            .map(|(_, cell)| headings::hint(cell))
            .find(|hint| matches!(hint, Meaning::First | Meaning::Last))
    }

    /// The only address under unknown headings, if it is the first or last usable one of its network.
    fn likely_router(&self, cells: &Cells<'_>, network: Prefix) -> Option<Part> {
        let mut others = cells.with(&Meaning::Other);
        let (column, cell) = others.next().filter(|_| others.next().is_none())?;
        let [Item::Host(host, _)] = address::read(cell, "").ok()?[..] else {
            return None;
        };
        let [number, low, high] = [host, network.first(), network.last()].map(address_number);
        let is_edge = number.abs_diff(low) == 1 || number.abs_diff(high) == 1;
        let is_unknown = headings::hint(&self.columns.all[column].heading) == Meaning::Other;
        (is_edge && is_unknown && network.contains_address(host)).then_some(Part {
            role: Role::Mentioned,
            span: Span::single(host),
            subnet: None,
            column,
        })
    }
}

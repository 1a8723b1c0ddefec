//! The columns of a mapped table, and which of them belong together.

use std::collections::HashSet;

use ctl_core::failure::CliError;
use ipam_types::prefix::Prefix;

use crate::grid::ImportTable;
use crate::mapping::column_statistics::ColumnStatistics;
use crate::mapping::field::{ColumnMeaning, Field, Usage};
use crate::mapping::vocabulary::{
    QUANTITY_HEADING_WORDS, RANGE_HEADING_WORDS, RESERVED_RANGE_KEYWORDS, guess_heading_meaning,
    known_heading_meaning,
};
use crate::mapping::{ColumnMapping, TableFormat, TableMapping};
use crate::text::address::{AddressItem, AddressSpan};
use crate::text::words::{heading_has_any_word, label_key};

#[derive(Debug, Default)]
pub(super) struct TableColumn {
    pub(super) meaning: ColumnMeaning,
    pub(super) usage: Usage,
    pub(super) is_literal: bool,
    pub(super) heading: String,
    /// Whether the heading is in the import's vocabulary, and means the same as the column's field.
    pub(super) has_known_heading: bool,
    /// The heading, converted to a valid label key.
    pub(super) key: String,
    pub(super) content: ColumnStatistics,
    /// The networks in a column that mixes networks with a few hosts that have masks. A host outside these networks is
    /// probably a mistyped network. The set is empty if the column has no such hosts, or more hosts than networks.
    pub(super) networks: HashSet<Prefix>,
    /// The addresses that look like the column's other networks, but have no mask in the column of masks.
    pub(super) networks_without_mask: HashSet<AddressSpan>,
}

#[derive(Debug, Default)]
pub(super) struct TableColumns {
    pub(super) columns: Vec<TableColumn>,
    /// The indexes of the mapped columns from left to right, except that the columns with `fallback` come last.
    pub(super) order: Vec<usize>,
    /// The pairs of columns that hold a range: the index of the first address's column, and of the last address's
    /// column.
    pub(super) pairs: Vec<(usize, usize)>,
    /// Pairs of a column of hosts and its companion: a column of names, masks or MAC addresses that applies only to those hosts.
    companions: Vec<(usize, usize)>,
}

impl TableColumns {
    pub(super) fn new(
        grid: &ImportTable,
        mapping: &TableMapping,
        contents: Vec<ColumnStatistics>,
    ) -> Self {
        let columns = contents.into_iter().enumerate().map(|(at, content)| {
            let heading = grid.heading(at);
            TableColumn {
                key: label_key(&heading),
                heading,
                content,
                ..TableColumn::default()
            }
        });
        let mut all = Self {
            columns: columns.collect(),
            ..Self::default()
        };
        let mut mapped: Vec<_> = mapping
            .columns
            .iter()
            .filter(|_| !mapping.is_skipped)
            .collect();
        mapped.sort_by_key(|it| it.is_fallback);
        for ColumnMapping {
            index,
            field,
            is_literal,
            ..
        } in &mapped
        {
            all.order.push(index - grid.first_column);
            let column = &mut all.columns[index - grid.first_column];
            (column.meaning, column.usage, column.is_literal) =
                (field.meaning.clone(), field.usage, *is_literal);
            column.has_known_heading =
                known_heading_meaning(&column.heading).as_ref() == Some(&field.meaning);
        }
        for usage in [Usage::Plain, Usage::Own, Usage::Reserved, Usage::Dhcp] {
            let has_usage = |at: &usize| all.columns[*at].usage == usage;
            let firsts = all.indexes_with(&[ColumnMeaning::First]).filter(has_usage);
            let pairs: Vec<_> = firsts
                .zip(all.indexes_with(&[ColumnMeaning::Last]).filter(has_usage))
                .collect();
            all.pairs.extend(pairs);
        }
        all.pairs.sort_unstable();
        all.find_companions();
        all
    }

    /// Fails if a column is mapped to a field that can have no effect, such as `first` without a column for `last`.
    pub(super) fn require_effects(
        &self,
        grid: &ImportTable,
        mapping: &TableMapping,
    ) -> Result<(), CliError> {
        for column in mapping.columns.iter().filter(|_| !mapping.is_skipped) {
            let at = column.index - grid.first_column;
            if let Some(reason) = self.reason_without_effect(at, column, mapping.format) {
                let reason = format!(
                    "column {:?} has the field {}, but {reason}",
                    self.columns[at].heading, column.field
                );
                return Err(mapping.error(&grid.file, column.line, &reason));
            }
        }
        Ok(())
    }

    fn reason_without_effect(
        &self,
        at: usize,
        mapped: &ColumnMapping,
        format: TableFormat,
    ) -> Option<String> {
        use ColumnMeaning::{Address, Count, First, Gateway, Last, Network, Parent};
        let TableColumn {
            meaning,
            content,
            usage,
            ..
        } = &self.columns[at];
        match meaning {
            _ if mapped.api_field.is_some() => None,
            Address | Network | Parent if format == TableFormat::Text => Some(
                "is outside the tables. A mapping can give a table other rows, or a network"
                    .to_owned(),
            ),
            First | Last if self.pairs.iter().all(|it| it.0 != at && it.1 != at) => {
                let other = Field {
                    meaning: if *meaning == First { Last } else { First },
                    usage: *usage,
                };
                Some(format!("no column has {other}"))
            }
            Count if !self.has_column_meaning(&Address) => Some("no column has cidr".to_owned()),
            // Refuse only a field that the user has stated. A guessed field without addresses does no harm.
            Address | Network | Parent | Gateway if mapped.is_literal || mapped.line > 0 => {
                (content.has_only_words() && self.columns.iter().any(|it| it.content.addresses > 0))
                    .then(|| "no addresses".to_owned())
            }
            _ if meaning.has_one_value() && !mapped.is_fallback && !self.is_companion(at) => {
                let first = self
                    .order
                    .iter()
                    .find(|it| self.columns[**it].meaning == *meaning)
                    .filter(|it| **it != at)?;
                Some(format!(
                    "so has {:?}. Give one of them another field, or fallback = true",
                    self.columns[*first].heading
                ))
            }
            _ => None,
        }
    }

    pub(super) fn has_column_meaning(&self, meaning: &ColumnMeaning) -> bool {
        self.columns.iter().any(|column| column.meaning == *meaning)
    }

    pub(super) fn indexes_with(&self, meanings: &[ColumnMeaning]) -> impl Iterator<Item = usize> {
        (0..self.columns.len()).filter(|at| meanings.contains(&self.columns[*at].meaning))
    }

    /// The meaning of a column. A cell beyond the table's last column has the meaning `Unknown`.
    pub(super) fn meaning(&self, column: usize) -> &ColumnMeaning {
        let column = self.columns.get(column);
        column.map_or(&ColumnMeaning::Unknown, |it| &it.meaning)
    }

    /// Finds the column with this `meaning` (names, masks or MAC addresses) that applies only to the hosts in `column`.
    pub(super) fn companion(&self, column: usize, meaning: &ColumnMeaning) -> Option<usize> {
        let mut own = self.companions.iter().filter(|(hosts, _)| *hosts == column);
        own.find(|(_, at)| self.columns[*at].meaning == *meaning)
            .map(|(_, at)| *at)
    }

    pub(super) fn is_companion(&self, column: usize) -> bool {
        self.companions.iter().any(|(_, at)| *at == column)
    }

    /// The column with the names of the hosts in `column`, if each column of hosts has its own names. In `IP, Name, IP, Name`, the
    /// second column of names is as far from its hosts as the first one is.
    pub(super) fn name_column_of(&self, column: usize) -> Option<usize> {
        self.companion(column, &ColumnMeaning::Name).or_else(|| {
            let mut earlier = self.columns[..column].iter();
            let first = earlier.position(|it| it.heading == self.columns[column].heading)?;
            let name = self.indexes_with(&[ColumnMeaning::Name]).next()?;
            let at = name + (column - first);
            (name.abs_diff(first) == 1 && self.columns.get(at)?.meaning == ColumnMeaning::Unknown)
                .then_some(at)
        })
    }

    /// Pairs each column of hosts with its own columns of names, masks and MAC addresses. Columns belong together if
    /// they alternate, as in `LAN IP, LAN MAC, WLAN IP, WLAN MAC`.
    fn find_companions(&mut self) {
        let hosts: Vec<usize> = self
            .indexes_with(&[ColumnMeaning::Address, ColumnMeaning::Other])
            .collect();
        for meaning in [
            ColumnMeaning::Name,
            ColumnMeaning::Mask,
            ColumnMeaning::Label("mac".to_owned()),
        ] {
            let others: Vec<usize> = self.indexes_with(&[meaning]).collect();
            let mut hosts = hosts.clone();
            if hosts.len() > others.len() {
                hosts.retain(|at| others.contains(&(at + 1)));
            }
            let pairs: Vec<(usize, usize)> =
                hosts.iter().copied().zip(others.iter().copied()).collect();
            let alternate = pairs
                .windows(2)
                .all(|it| it[0].0.max(it[0].1) < it[1].0.min(it[1].1));
            if hosts.len() > 1 && hosts.len() == others.len() && alternate {
                self.companions.extend(pairs);
            }
        }
    }
}

impl TableColumn {
    /// Whether the column's field or heading says that it holds ranges, and the user has not excluded it.
    pub(super) fn is_for_ranges(&self) -> bool {
        use ColumnMeaning::{
            Address, Description, First, Gateway, Ignored, Label, Last, Name, Network, Other,
            Reference, Reserved, Unknown,
        };
        let has_any = |words| heading_has_any_word(&self.heading, words);
        let is_headed = || {
            (has_any(RANGE_HEADING_WORDS) || has_any(RESERVED_RANGE_KEYWORDS))
                && !has_any(QUANTITY_HEADING_WORDS)
                && !matches!(guess_heading_meaning(&self.heading), Reference | Gateway)
        };
        match self.meaning {
            Reserved | First | Last => true,
            Address | Network | Other | Unknown => is_headed(),
            // Go by the heading, unless the user has said that the addresses stay free: with `ignore`, or with
            // `literal` on a column of text.
            Ignored | Name | Description | Label(_) => {
                !self.is_literal && self.usage != Usage::Unchecked && is_headed()
            }
            _ => false,
        }
    }

    /// Turns a gateway with a length, such as `10.0.0.1/24`, into its network, if the column has the field `network-gateway`.
    pub(super) fn as_network(&self, item: AddressItem) -> AddressItem {
        match item {
            AddressItem::Host(_, Some(block))
                if self.usage == Usage::Gateway && !block.is_single() =>
            {
                AddressItem::Network(block)
            }
            item => item,
        }
    }

    /// Whether the user or a known heading gives the column its meaning, so that the cells need not confirm it.
    pub(super) fn is_certain(&self) -> bool {
        self.is_literal || self.has_known_heading
    }
}

//! Classifies the columns of an imported table: by `--column`, else by heading and content.
//!
//! 1. Content overrules a known heading: `Subnet` may hold masks, and `network` URLs.
//! 2. A column of addresses under an unknown heading gets a meaning only if a word of the heading gives it one, or if the table
//!    has no better column. Otherwise it is [`ColumnMeaning::Other`], and the coverage check decides whether the import may go on.

use crate::grid::{ImportTable, TableSource};
use crate::mapping::column_statistics::ColumnStatistics;
use crate::mapping::field::{ColumnMeaning, Field};
use crate::mapping::vocabulary::{
    LAST_OCTET_HEADINGS, RESERVED_RANGE_KEYWORDS, guess_heading_meaning, known_heading_meaning,
};
use crate::text::words::{heading_has_any_word, label_key, normalize_heading, word_list_contains};

/// The evidence for a column's meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClassificationBasis {
    Flag,
    Heading,
    Content,
}

#[derive(Debug)]
pub(crate) struct ClassifiedColumn {
    pub(crate) meaning: ColumnMeaning,
    pub(crate) basis: ClassificationBasis,
    pub(crate) heading: String,
    /// The field that `--column` sets for this column, if any.
    pub(crate) stated: Option<Field>,
    pub(crate) content: ColumnStatistics,
}

/// What the columns of a table mean.
#[derive(Debug, Default)]
pub(crate) struct ClassifiedColumns {
    pub(crate) columns: Vec<ClassifiedColumn>,
    /// The pairs of columns that have the first and the last address of a range.
    pub(crate) pairs: Vec<(usize, usize)>,

    /// The index of the address column whose cells are mostly networks, when read with the column of masks.
    pub(crate) networks: Option<usize>,
    /// Whether the table lacks a known heading for addresses, which suggests that its other headings are unknown too.
    pub(crate) has_unknown_headings: bool,
}

impl ClassifiedColumns {
    /// Classifies the columns of a table. `stated` has the field that `--column` sets for each column, if any.
    pub(crate) fn classify(grid: &ImportTable, stated: &[Option<&str>]) -> Self {
        let mut columns = Self::guess(grid, stated);
        if stated.iter().all(Option::is_none) {
            return columns;
        }
        // Guess again without the flags, and restore each meaning that was lost. A `--column` flag may take a meaning
        // from another column only by giving that meaning to its own column.
        let plain = Self::guess(grid, &[]);
        columns.has_unknown_headings |= plain.has_unknown_headings;
        for (at, guessed) in plain.columns.into_iter().enumerate() {
            if matches!(
                columns.columns[at].meaning,
                ColumnMeaning::Unknown | ColumnMeaning::Other
            ) && stated[at].is_none()
                && !matches!(
                    guessed.meaning,
                    ColumnMeaning::First | ColumnMeaning::Last | ColumnMeaning::Unknown
                )
                && !columns.has_column_meaning(&guessed.meaning)
            {
                columns.columns[at] = guessed;
            }
        }
        columns
    }

    fn guess(grid: &ImportTable, stated: &[Option<&str>]) -> Self {
        let all = ColumnStatistics::sample_columns(&[grid])
            .into_iter()
            .enumerate();
        let all = all.map(|(index, content)| {
            ClassifiedColumn::classify(grid, index, content, stated.get(index).copied().flatten())
        });
        let mut columns = Self {
            columns: all.collect(),
            ..Self::default()
        };
        let is_table = !matches!(grid.origin, TableSource::Title | TableSource::FreeText);
        if is_table {
            let has_addresses = columns.columns.iter().any(|one| one.content.addresses > 0);
            // Numbers under `Host` can be last octets only if the rows share their networks. If each of several rows
            // has a different network, such a number is a count of hosts.
            let has_networks = columns.columns.iter().any(|one| {
                one.meaning == ColumnMeaning::Network && one.content.distinct < grid.len().max(3)
            }) && !columns.has_column_meaning(&ColumnMeaning::Address);
            for column in columns.columns.iter_mut().filter(|_| has_addresses) {
                column.reclassify_by_content(has_networks);
            }
            let mac = ColumnMeaning::Label("mac".to_owned());
            if !columns.has_column_meaning(&mac) {
                columns.assign_best_candidate(mac, |one| {
                    one.meaning == ColumnMeaning::Unknown
                        && one.content.has_bare_macs()
                        && !heading_has_any_word(&one.heading, "id sn serial serie container")
                });
            }
        }
        if grid.origin == TableSource::Sheet {
            columns.classify_network_bounds(grid);
        }
        columns.pair_range_columns();
        if is_table {
            columns.has_unknown_headings = !columns
                .columns
                .iter()
                .any(|it| it.stated.is_none() && it.is_primary_by_heading());
            columns.choose_address_columns(&grid.origin);
            columns.choose_name_column(grid);
            columns.choose_count_column();
            columns.keep_empty_address_columns();
        }
        if grid.origin == TableSource::Sheet {
            columns.find_parent_columns(grid);
        }
        columns
    }

    pub(crate) fn has_column_meaning(&self, meaning: &ColumnMeaning) -> bool {
        self.columns.iter().any(|column| column.meaning == *meaning)
    }

    pub(crate) fn indexes_with(&self, meanings: &[ColumnMeaning]) -> impl Iterator<Item = usize> {
        (0..self.columns.len()).filter(|at| meanings.contains(&self.columns[*at].meaning))
    }

    /// Pairs the columns of first and last addresses that are still unpaired, from left to right.
    fn pair_range_columns(&mut self) {
        let [mut firsts, lasts, mut addresses] = [
            ColumnMeaning::First,
            ColumnMeaning::Last,
            ColumnMeaning::Address,
        ]
        .map(|meaning| {
            let mut all: Vec<usize> = self.indexes_with(&[meaning]).collect();
            all.retain(|at| self.pairs.iter().all(|it| it.0 != *at && it.1 != *at));
            all.into_iter()
        });
        for last in lasts {
            // Pair a last address with a plain address column only if a known heading or a flag marks it as the last. A
            // guess is not enough: "Moved to" next to an address column does not end a range.
            let is_sure = self.columns[last].basis != ClassificationBasis::Content;
            match firsts.next().or_else(|| addresses.find(|_| is_sure)) {
                Some(first) => {
                    self.columns[first].meaning = ColumnMeaning::First;
                    self.pairs.push((first, last));
                }
                None if self.columns[last].stated.is_some() => {}
                None => self.columns[last].set_guessed_meaning(ColumnMeaning::Other),
            }
        }
        for first in firsts {
            let column = &mut self.columns[first];
            match column.basis {
                ClassificationBasis::Heading => column.meaning = ColumnMeaning::Address,
                ClassificationBasis::Flag => {}
                ClassificationBasis::Content => {
                    column.set_guessed_meaning(ColumnMeaning::Other);
                }
            }
        }
    }

    /// Finds the columns that the rows are about, if no heading names them.
    fn choose_address_columns(&mut self, origin: &TableSource) {
        if let TableSource::Infoblox(kind) = origin {
            let is_of_networks = kind.ends_with("network") || kind.ends_with("container");
            let mut columns = self.columns.iter_mut().filter(|_| is_of_networks);
            if let Some(column) = columns.find(|one| one.meaning == ColumnMeaning::Address) {
                column.meaning = ColumnMeaning::Network;
            }
            return;
        }
        let is_other = |column: &ClassifiedColumn| column.meaning == ColumnMeaning::Other;
        if !self.has_column_meaning(&ColumnMeaning::Network) {
            let is_of_networks =
                |one: &ClassifiedColumn| is_other(one) && one.content.has_only_networks();
            self.assign_best_candidate(ColumnMeaning::Network, is_of_networks);
        }
        if self.has_column_meaning(&ColumnMeaning::Address) || !self.pairs.is_empty() {
            return;
        }
        // In a list of networks, a column of addresses is usually a property of each network. So choose it only if it
        // has more distinct values than there are networks.
        let networks = self.indexes_with(&[ColumnMeaning::Network]).next();
        let networks = networks.map_or(0, |at| self.columns[at].content.distinct);
        self.assign_best_candidate(ColumnMeaning::Address, |one| {
            is_other(one)
                && one.content.mentions > 0
                && !one.content.has_only_networks()
                && one.content.distinct > networks
        });
        self.choose_other_family_column();
        let meanings = [
            ColumnMeaning::Reserved,
            ColumnMeaning::Gateway,
            ColumnMeaning::Reference,
        ];
        // As a last resort, take the addresses from a column with another meaning. In a list of objects, stop before
        // the references, because the name servers in a configuration are not its hosts.
        let count = if *origin == TableSource::Objects {
            2
        } else {
            4
        };
        for meaning in meanings.iter().map(Some).chain([None]).take(count) {
            if !self.has_column_meaning(&ColumnMeaning::Address)
                && !self.has_column_meaning(&ColumnMeaning::Network)
            {
                self.assign_best_candidate(ColumnMeaning::Address, |one| {
                    one.content.addresses > 0 && meaning.is_none_or(|it| one.meaning == *it)
                });
            }
        }
    }

    /// Makes the other address family's column an address column too: if `IPv4 Host` has the rows' addresses, so does
    /// `IPv6 Host`.
    fn choose_other_family_column(&mut self) {
        let Some(chosen) = self.indexes_with(&[ColumnMeaning::Address]).next() else {
            return;
        };
        let own = normalize_heading(&self.columns[chosen].heading);
        let twins = [own.replace("v4", "v6"), own.replace("v6", "v4")];
        self.assign_best_candidate(ColumnMeaning::Address, |one| {
            matches!(one.meaning, ColumnMeaning::Other | ColumnMeaning::Unknown)
                && one.content.addresses > 0
                && twins
                    .iter()
                    .any(|it| *it != own && *it == normalize_heading(&one.heading))
        });
    }

    /// Gives `meaning` to the best candidate column. Columns with private addresses win, and then the column with the
    /// most distinct values.
    fn assign_best_candidate(
        &mut self,
        meaning: ColumnMeaning,
        is_candidate: impl Fn(&ClassifiedColumn) -> bool,
    ) {
        let columns = self.columns.iter_mut().rev();
        let candidates =
            columns.filter(|one| one.basis != ClassificationBasis::Flag && is_candidate(one));
        let rank = |content: &ColumnStatistics| (content.private > 0, content.distinct);
        if let Some(column) = candidates.max_by_key(|column| rank(&column.content)) {
            column.set_guessed_meaning(meaning);
        }
    }

    /// Finds the column `Count` that goes with a column `Start IP`.
    fn choose_count_column(&mut self) {
        let address = self.indexes_with(&[ColumnMeaning::Address]).next();
        let hint = address.map(|at| guess_heading_meaning(&self.columns[at].heading));
        if hint != Some(ColumnMeaning::First) {
            return;
        }
        let count = self.columns.iter().position(|one| {
            one.meaning == ColumnMeaning::Unknown
                && heading_has_any_word(&one.heading, "count size anzahl quantity")
        });
        if let Some(count) = count {
            self.columns[count].set_guessed_meaning(ColumnMeaning::Count);
        }
    }

    /// Keeps an empty column with a known address heading as an address column, because rows with hosts may be appended
    /// later.
    fn keep_empty_address_columns(&mut self) {
        if !self.pairs.is_empty() || self.has_column_meaning(&ColumnMeaning::Mask) {
            return;
        }
        for column in self
            .columns
            .iter_mut()
            .filter(|it| it.content.cells == 0 && it.stated.is_none())
        {
            if known_heading_meaning(&column.heading) == Some(ColumnMeaning::Address) {
                (column.meaning, column.basis) =
                    (ColumnMeaning::Address, ClassificationBasis::Heading);
            }
        }
    }
}

impl ClassifiedColumn {
    fn classify(
        grid: &ImportTable,
        index: usize,
        content: ColumnStatistics,
        stated: Option<&str>,
    ) -> Self {
        let heading = grid.heading(index);
        let stated: Option<Field> = stated.and_then(|it| it.parse().ok());
        let known = match (&grid.origin, known_heading_meaning(&heading)) {
            (TableSource::Infoblox(_), _) if normalize_heading(&heading).starts_with("header") => {
                Some(ColumnMeaning::Ignored)
            }
            (TableSource::HostsOrLeases, None) => Some(ColumnMeaning::Label(heading.clone())),
            // `Namespace` is Nautobot's word for a routing domain, so it means the space. The exception is a list of
            // pods, where it is a Kubernetes namespace.
            (_, None)
                if word_list_contains(
                    "namespace namespacename parentnamespacename",
                    &normalize_heading(&heading),
                ) && !grid.headings.iter().any(|one| {
                    word_list_contains("pod node ready container", &normalize_heading(one))
                }) =>
            {
                Some(ColumnMeaning::Space)
            }
            (_, known) => known,
        };
        let (meaning, basis) = match (&stated, known) {
            (Some(field), _) => (field.meaning.clone(), ClassificationBasis::Flag),
            (None, Some(meaning)) => (meaning, ClassificationBasis::Heading),
            (None, None) => (ColumnMeaning::Unknown, ClassificationBasis::Content),
        };
        Self {
            meaning,
            basis,
            heading,
            stated,
            content,
        }
    }

    pub(crate) fn set_guessed_meaning(&mut self, meaning: ColumnMeaning) {
        (self.meaning, self.basis) = (meaning, ClassificationBasis::Content);
    }

    pub(super) fn is_primary_by_heading(&self) -> bool {
        let own = [
            ColumnMeaning::Address,
            ColumnMeaning::First,
            ColumnMeaning::Network,
        ];
        self.basis != ClassificationBasis::Content && own.contains(&self.meaning)
    }

    /// Changes the column's meaning if its cells contradict the heading, or are more specific than the heading.
    fn reclassify_by_content(&mut self, has_networks: bool) {
        let (content, heading) = (&self.content, self.heading.as_str());
        if self.basis == ClassificationBasis::Flag {
            return;
        }
        if content.cells == 0 {
            // Ignore an empty address column, so that it does not keep another column from being chosen for the
            // addresses.
            if self.is_primary_by_heading() || self.meaning == ColumnMeaning::Last {
                self.set_guessed_meaning(ColumnMeaning::Ignored);
            }
            return;
        }
        let is_for_addresses = self.is_primary_by_heading();
        let has_addresses = content.is_majority(content.addresses);
        let (has_lengths, has_masks) = (
            content.is_mostly(content.lengths),
            content.is_mostly(content.masks),
        );
        let has_octets = content.is_majority(content.numbers + content.octet_ranges);
        let meaning = match &self.meaning {
            ColumnMeaning::Unknown if has_masks => ColumnMeaning::Mask,
            _ if is_for_addresses && has_masks => ColumnMeaning::Mask,
            ColumnMeaning::Network if has_lengths => ColumnMeaning::Mask,
            ColumnMeaning::Address if has_lengths && normalize_heading(heading) == "cidr" => {
                ColumnMeaning::Mask
            }
            // Small numbers under a heading such as `Host` are the last octets of hosts. The next arm does the same for
            // the ends of a range.
            ColumnMeaning::Name | ColumnMeaning::Unknown
                if has_octets
                    && has_networks
                    && word_list_contains(LAST_OCTET_HEADINGS, &normalize_heading(heading)) =>
            {
                ColumnMeaning::Address
            }
            ColumnMeaning::Unknown
                if has_octets
                    && heading_has_any_word(heading, RESERVED_RANGE_KEYWORDS)
                    && matches!(
                        guess_heading_meaning(heading),
                        ColumnMeaning::First | ColumnMeaning::Last
                    ) =>
            {
                guess_heading_meaning(heading)
            }
            ColumnMeaning::Address if content.mentions == 0 => {
                ColumnMeaning::Label(label_key(heading))
            }
            _ if is_for_addresses && content.mentions == 0 => ColumnMeaning::Ignored,
            ColumnMeaning::Name if has_addresses && heading_has_any_word(heading, "dns") => {
                ColumnMeaning::Reference
            }
            ColumnMeaning::Ignored if has_addresses => ColumnMeaning::Other,
            // A gateway column with only words has the names of routers, not their addresses.
            ColumnMeaning::Gateway if content.has_only_words() => ColumnMeaning::Unknown,
            ColumnMeaning::Unknown if has_addresses => match guess_heading_meaning(heading) {
                ColumnMeaning::Reference => ColumnMeaning::Reference,
                _ if content.has_only_networks() => ColumnMeaning::Other,
                _ if content.is_majority(content.ranges) => ColumnMeaning::Reserved,
                hinted => hinted,
            },
            ColumnMeaning::Unknown
                if content.is_majority(content.octet_ranges + content.addresses)
                    && heading_has_any_word(heading, RESERVED_RANGE_KEYWORDS) =>
            {
                ColumnMeaning::Reserved
            }
            ColumnMeaning::Unknown
                if content.is_majority(content.octet_ranges)
                    && guess_heading_meaning(heading) == ColumnMeaning::Reference =>
            {
                ColumnMeaning::Reference
            }
            ColumnMeaning::Unknown
                if has_lengths && heading_has_any_word(heading, "mask masque length cidr") =>
            {
                ColumnMeaning::Mask
            }
            ColumnMeaning::Unknown if content.is_majority(content.macs) => {
                ColumnMeaning::Label("mac".to_owned())
            }
            // `Tag` is phpIPAM's heading for the state. Other systems use it for a VLAN or a keyword, so the cells must
            // be status words.
            ColumnMeaning::Unknown
                if normalize_heading(heading) == "tag" && content.is_majority(content.states) =>
            {
                ColumnMeaning::State
            }
            ColumnMeaning::Unknown if guess_heading_meaning(heading) == ColumnMeaning::Gateway => {
                if content.octet_ranges + content.addresses == 0 {
                    return;
                }
                ColumnMeaning::Gateway
            }
            _ => return,
        };
        self.set_guessed_meaning(meaning);
    }
}

//! Classifies the columns of an imported table: by `--column`, else by heading and content.
//!
//! 1. Content overrules a known heading: `Subnet` may hold masks, and `network` URLs.
//! 2. A column of addresses under an unknown heading gets a meaning only if a word of the heading gives it one, or if the table
//!    has no better column. Otherwise it is [`ColumnMeaning::Other`], and the coverage check decides whether the import may go on.

use ipam_types::name::LABEL_KEY_BYTES_MAX;

use super::headings::column_flag_override;
use crate::grid::{ImportTable, TableSource};
use crate::mapping::column_statistics::ColumnStatistics;
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::{
    LAST_OCTET_HEADINGS, RESERVED_RANGE_KEYWORDS, guess_heading_meaning, known_heading_meaning,
};
use crate::text::sanitize_names::sanitize_name;
use crate::text::words::{heading_has_any_word, normalize_heading, word_list_contains};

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
    /// The field that `--column` gives it.
    pub(crate) flag: Option<String>,
    /// The heading as the key of a label.
    pub(crate) key: String,
    pub(crate) content: ColumnStatistics,
}

/// What the columns of a table mean.
#[derive(Debug, Default)]
pub(crate) struct ClassifiedColumns {
    pub(crate) columns: Vec<ClassifiedColumn>,
    /// The columns with the first and the last address of each range.
    pub(crate) pairs: Vec<(usize, usize)>,
    /// Columns of hosts, each with a column of names, masks or MAC addresses that is only for it.
    companions: Vec<(usize, usize)>,
    /// The column with the number of addresses, if the rows have only the start of a range.
    pub(crate) count: Option<usize>,
    /// The column of addresses that are networks, with the masks beside them.
    pub(crate) networks: Option<usize>,
    /// No known heading is for addresses, so the others are probably unknown too.
    pub(crate) has_unknown_headings: bool,
    /// A known heading is for the holder of an address, or its purpose.
    pub(crate) has_holder_column: bool,
    /// A known heading is for anything about an address.
    pub(crate) has_details: bool,
}

impl ClassifiedColumns {
    pub(crate) fn classify(grid: &ImportTable, stated: &[(String, String)]) -> Self {
        let all = ColumnStatistics::sample_columns(grid)
            .into_iter()
            .enumerate();
        let all =
            all.map(|(index, content)| ClassifiedColumn::classify(grid, index, content, stated));
        let mut columns = Self {
            columns: all.collect(),
            ..Self::default()
        };
        let is_table = !matches!(grid.origin, TableSource::Title | TableSource::FreeText);
        if is_table {
            let has_addresses = columns.columns.iter().any(|one| one.content.addresses > 0);
            // If each of several rows has another network, a number under `Host` is a count.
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
                .any(ClassifiedColumn::is_primary_by_heading);
            columns.choose_address_columns(&grid.origin);
            columns.choose_name_column(grid);
            columns.choose_count_column();
            columns.find_companions();
        }
        for column in columns
            .columns
            .iter()
            .filter(|one| one.basis != ClassificationBasis::Content)
        {
            let meaning = &column.meaning;
            columns.has_holder_column |= matches!(
                meaning,
                ColumnMeaning::Name | ColumnMeaning::Description | ColumnMeaning::Owner
            );
            columns.has_details |=
                columns.has_holder_column || matches!(meaning, ColumnMeaning::Label(_));
        }
        columns
    }

    /// A row may have more cells than the table has columns.
    pub(crate) fn meaning(&self, column: usize) -> &ColumnMeaning {
        let column = self.columns.get(column);
        column.map_or(&ColumnMeaning::Unknown, |it| &it.meaning)
    }

    pub(crate) fn has_column_meaning(&self, meaning: &ColumnMeaning) -> bool {
        self.columns.iter().any(|column| column.meaning == *meaning)
    }

    pub(crate) fn indexes_with(&self, meanings: &[ColumnMeaning]) -> impl Iterator<Item = usize> {
        (0..self.columns.len()).filter(|at| meanings.contains(&self.columns[*at].meaning))
    }

    /// The column with this meaning that is only for the hosts in `column`.
    pub(crate) fn companion(&self, column: usize, meaning: &ColumnMeaning) -> Option<usize> {
        let mut own = self.companions.iter().filter(|(hosts, _)| *hosts == column);
        own.find(|(_, at)| self.columns[*at].meaning == *meaning)
            .map(|(_, at)| *at)
    }

    pub(crate) fn is_companion(&self, column: usize) -> bool {
        self.companions.iter().any(|(_, at)| *at == column)
    }

    /// The column that names the hosts in `column`, if others have other names. Under a repeated heading, it is where the first
    /// hosts have theirs.
    pub(crate) fn name_column_of(&self, column: usize) -> Option<usize> {
        self.companion(column, &ColumnMeaning::Name).or_else(|| {
            let mut earlier = self.columns[..column].iter();
            let first = earlier.position(|it| it.heading == self.columns[column].heading)?;
            let name = self.indexes_with(&[ColumnMeaning::Name]).next()?;
            let at = name + (column - first);
            (name.abs_diff(first) == 1 && self.columns.get(at)?.meaning == ColumnMeaning::Unknown)
                .then_some(at)
        })
    }

    /// Columns belong together if they alternate, as in `LAN IP, LAN MAC, WLAN IP, WLAN MAC`.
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

    /// Pairs the other ends of ranges, in the order of their columns.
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
            // "Moved to" beside a column of addresses is no end of a range.
            let is_sure = self.columns[last].basis != ClassificationBasis::Content;
            match firsts.next().or_else(|| addresses.find(|_| is_sure)) {
                Some(first) => {
                    self.columns[first].meaning = ColumnMeaning::First;
                    self.pairs.push((first, last));
                }
                None => self.columns[last].set_guessed_meaning(ColumnMeaning::Other),
            }
        }
        for first in firsts {
            let column = &mut self.columns[first];
            match column.basis {
                ClassificationBasis::Heading => column.meaning = ColumnMeaning::Address,
                ClassificationBasis::Flag | ClassificationBasis::Content => {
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
        // Beside a list of networks, addresses are properties of the networks.
        let networks = self.indexes_with(&[ColumnMeaning::Network]).next();
        let networks = networks.map_or(0, |at| self.columns[at].content.distinct);
        self.assign_best_candidate(ColumnMeaning::Address, |one| {
            is_other(one) && !one.content.has_only_networks() && one.content.distinct > networks
        });
        self.choose_other_family_column();
        let meanings = [
            ColumnMeaning::Reserved,
            ColumnMeaning::Gateway,
            ColumnMeaning::Reference,
        ];
        // The name servers in a configuration are not its hosts.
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

    /// If `IPv4 Host` has the addresses of the rows, so has `IPv6 Host`.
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

    /// Gives a meaning to the candidate with private addresses and the most different ones.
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
        self.count = self.columns.iter().position(|one| {
            one.meaning == ColumnMeaning::Unknown
                && heading_has_any_word(&one.heading, "count size anzahl quantity")
        });
        if let Some(count) = self.count {
            self.columns[count].set_guessed_meaning(ColumnMeaning::Ignored);
        }
    }
}

impl ClassifiedColumn {
    fn classify(
        grid: &ImportTable,
        index: usize,
        content: ColumnStatistics,
        stated: &[(String, String)],
    ) -> Self {
        let heading = grid.heading(index);
        // `flag_name` compares all headings, and a sheet may have thousands.
        let flag = if stated.is_empty() {
            None
        } else {
            column_flag_override(&grid.flag_name(index), stated)
                .or(column_flag_override(&heading, stated))
        };
        let known = match (&grid.origin, known_heading_meaning(&heading)) {
            (TableSource::Infoblox(_), _) if normalize_heading(&heading).starts_with("header") => {
                Some(ColumnMeaning::Ignored)
            }
            (TableSource::HostsOrLeases, None) => Some(ColumnMeaning::Label(heading.clone())),
            // Nautobot's word for a routing domain. In a list of pods it is Kubernetes' word.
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
        let (meaning, basis) = match (flag.and_then(parse_column_meaning), known) {
            (Some(meaning), _) => (meaning, ClassificationBasis::Flag),
            (None, Some(meaning)) => (meaning, ClassificationBasis::Heading),
            (None, None) => (ColumnMeaning::Unknown, ClassificationBasis::Content),
        };
        let mut key = sanitize_name(&heading).unwrap_or_else(|| normalize_heading(&heading));
        key.truncate(key.floor_char_boundary(LABEL_KEY_BYTES_MAX));
        Self {
            meaning,
            basis,
            heading,
            flag: flag.map(str::to_owned),
            key: key.to_lowercase(),
            content,
        }
    }

    pub(crate) fn set_guessed_meaning(&mut self, meaning: ColumnMeaning) {
        (self.meaning, self.basis) = (meaning, ClassificationBasis::Content);
    }

    fn is_primary_by_heading(&self) -> bool {
        let own = [
            ColumnMeaning::Address,
            ColumnMeaning::First,
            ColumnMeaning::Network,
        ];
        self.basis != ClassificationBasis::Content && own.contains(&self.meaning)
    }

    /// Changes the meaning if the content contradicts the heading, or says more.
    fn reclassify_by_content(&mut self, has_networks: bool) {
        let (content, heading) = (&self.content, self.heading.as_str());
        if self.basis == ClassificationBasis::Flag {
            return;
        }
        if content.cells == 0 {
            // An empty column must not keep another one from being chosen for the addresses.
            if self.is_primary_by_heading() || self.meaning == ColumnMeaning::Last {
                self.set_guessed_meaning(ColumnMeaning::Ignored);
            }
            return;
        }
        let is_for_addresses = self.is_primary_by_heading();
        let has_addresses = content.is_majority(content.addresses);
        let has_lengths = content.is_majority(content.lengths);
        let has_octets = content.is_majority(content.numbers + content.octet_ranges);
        let meaning = match &self.meaning {
            ColumnMeaning::Unknown if content.is_majority(content.masks) => ColumnMeaning::Mask,
            _ if is_for_addresses && content.is_majority(content.masks) => ColumnMeaning::Mask,
            ColumnMeaning::Network if has_lengths => ColumnMeaning::Mask,
            ColumnMeaning::Address if has_lengths && normalize_heading(heading) == "cidr" => {
                ColumnMeaning::Mask
            }
            // The last octets of hosts, and of the ends of a range.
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
                ColumnMeaning::Label(self.key.clone())
            }
            _ if is_for_addresses && content.mentions == 0 => ColumnMeaning::Ignored,
            ColumnMeaning::Name if has_addresses && heading_has_any_word(heading, "dns") => {
                ColumnMeaning::Reference
            }
            ColumnMeaning::Ignored if has_addresses => ColumnMeaning::Other,
            // The names of routers.
            ColumnMeaning::Gateway
                if content.is_text()
                    && content.mentions
                        + content.numbers
                        + content.octet_ranges
                        + content.answers
                        == 0 =>
            {
                ColumnMeaning::Unknown
            }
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
            // phpIPAM's word for the state. Elsewhere it is a VLAN or a keyword.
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

/// The meaning of a field of `--column`.
pub(crate) fn parse_column_meaning(field: &str) -> Option<ColumnMeaning> {
    Some(match field {
        "cidr" => ColumnMeaning::Address,
        "network" => ColumnMeaning::Network,
        "mask" => ColumnMeaning::Mask,
        "first" => ColumnMeaning::First,
        "last" => ColumnMeaning::Last,
        "reserved" => ColumnMeaning::Reserved,
        "gateway" => ColumnMeaning::Gateway,
        "name" => ColumnMeaning::Name,
        "description" => ColumnMeaning::Description,
        "owner" => ColumnMeaning::Owner,
        "space" => ColumnMeaning::Space,
        "state" => ColumnMeaning::State,
        "ignore" => ColumnMeaning::Ignored,
        other => ColumnMeaning::Label(other.strip_prefix("label:")?.to_owned()),
    })
}

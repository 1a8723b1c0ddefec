//! Classifies the columns of an imported table: by `--column`, else by heading and content.
//!
//! 1. Content overrules a known heading: `Subnet` may hold masks, and `network` URLs.
//! 2. A column of addresses under an unknown heading gets a meaning only if a word of the heading gives it one, or if the table
//!    has no better column. Otherwise it is [`Meaning::Other`], and the audit decides whether the import may go on.

use std::collections::{BTreeSet, HashSet};

use allocator::name::LABEL_KEY_BYTES_MAX;

use super::status_words::{is_nothing, is_state};
use crate::import::address::{self, Item};
use crate::import::formula_escape::unescape_formula;
use crate::import::grid::{Grid, Origin};
use crate::import::headings::{self, Meaning, RESERVING, has, has_word, plain};
use crate::import::octets;
use crate::import::sanitize_names::name_of;

/// The number of cells per column that are sampled.
const SAMPLE: usize = 2_000;

/// What gave a column its meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Basis {
    Flag,
    Heading,
    Content,
}

#[derive(Debug)]
pub(super) struct Column {
    pub(super) meaning: Meaning,
    pub(super) basis: Basis,
    pub(super) heading: String,
    /// The heading as the key of a label.
    pub(super) key: String,
    pub(super) content: Content,
}

/// Counts of a column's cells.
#[derive(Debug, Default)]
pub(super) struct Content {
    /// Cells that were looked at, none of them empty.
    cells: usize,
    has_gaps: bool,
    distinct: usize,
    /// Cells with an address anywhere in them, or with a mistyped one.
    mentions: usize,
    /// Cells that consist of addresses.
    addresses: usize,
    private: usize,
    pub(super) bare_hosts: usize,
    /// The prefix lengths of hosts, except those that may be the second address of a pair.
    pub(super) host_lengths: BTreeSet<u8>,
    /// Hosts with a subnet that is more than themselves.
    pub(super) masked_hosts: usize,
    /// Networks of more than two addresses.
    pub(super) networks: usize,
    ranges: usize,
    /// Only the last octets of ranges.
    relative: usize,
    masks: usize,
    lengths: usize,
    numbers: usize,
    macs: usize,
    domain_names: usize,
    pub(super) states: usize,
}

/// What the columns of a table mean.
#[derive(Debug)]
pub(super) struct Columns {
    pub(super) all: Vec<Column>,
    /// The columns with the first and the last address of each range.
    pub(super) pairs: Vec<(usize, usize)>,
    /// The column with the number of addresses, if the rows have only the start of a range.
    pub(super) count: Option<usize>,
    /// No known heading is for addresses, so the others are probably unknown too.
    pub(super) is_foreign: bool,
    /// A known heading is for the holder of an address, or its purpose.
    pub(super) tells_who: bool,
    /// A known heading is for anything about an address.
    pub(super) describes: bool,
}

impl Columns {
    pub(super) fn of(grid: &Grid, stated: &[(String, String)]) -> Self {
        let all = Content::of(grid).into_iter().enumerate();
        let all = all.map(|(index, content)| Column::of(grid, index, content, stated));
        let mut columns = Self {
            all: all.collect(),
            pairs: Vec::new(),
            count: None,
            is_foreign: false,
            tells_who: false,
            describes: false,
        };
        if grid.origin != Origin::Title {
            let has_addresses = columns.all.iter().any(|one| one.content.addresses > 0);
            let has_networks = columns.has(&Meaning::Network) && !columns.has(&Meaning::Address);
            for column in columns.all.iter_mut().filter(|_| has_addresses) {
                column.correct(has_networks);
            }
        }
        columns.pair();
        if grid.origin != Origin::Title {
            columns.is_foreign = !columns.all.iter().any(Column::is_own_by_heading);
            columns.choose_addresses(&grid.origin);
            columns.choose_name();
            columns.choose_count();
        }
        for column in columns.all.iter().filter(|one| one.basis != Basis::Content) {
            let meaning = &column.meaning;
            columns.tells_who |= matches!(
                meaning,
                Meaning::Name | Meaning::Description | Meaning::Owner
            );
            columns.describes |= columns.tells_who || matches!(meaning, Meaning::Label(_));
        }
        columns
    }

    pub(super) fn has(&self, meaning: &Meaning) -> bool {
        self.all.iter().any(|column| column.meaning == *meaning)
    }

    /// Pairs the ends of ranges, in the order of their columns.
    fn pair(&mut self) {
        let with = |all: &[Column], meaning: Meaning| -> Vec<usize> {
            let indexes = 0..all.len();
            indexes.filter(|at| all[*at].meaning == meaning).collect()
        };
        let mut firsts = with(&self.all, Meaning::First).into_iter();
        let mut addresses = with(&self.all, Meaning::Address).into_iter();
        for last in with(&self.all, Meaning::Last) {
            // "Moved to" beside a column of addresses is no end of a range.
            let is_sure = self.all[last].basis != Basis::Content;
            match firsts.next().or_else(|| addresses.find(|_| is_sure)) {
                Some(first) => {
                    self.all[first].meaning = Meaning::First;
                    self.pairs.push((first, last));
                }
                None => self.all[last].guess(Meaning::Other),
            }
        }
        for first in firsts {
            let column = &mut self.all[first];
            match column.basis {
                Basis::Heading => column.meaning = Meaning::Address,
                Basis::Flag | Basis::Content => column.guess(Meaning::Other),
            }
        }
    }

    /// Finds the columns that the rows are about, if no heading names them.
    fn choose_addresses(&mut self, origin: &Origin) {
        if let Origin::Infoblox(kind) = origin {
            let is_of_networks = kind.ends_with("network") || kind.ends_with("container");
            let mut columns = self.all.iter_mut().filter(|_| is_of_networks);
            if let Some(column) = columns.find(|one| one.meaning == Meaning::Address) {
                column.meaning = Meaning::Network;
            }
            return;
        }
        let is_other = |column: &Column| column.meaning == Meaning::Other;
        if !self.has(&Meaning::Network) {
            let is_of_networks = |one: &Column| is_other(one) && one.content.is_networks();
            self.choose(Meaning::Network, is_of_networks);
        }
        if self.has(&Meaning::Address) || !self.pairs.is_empty() {
            return;
        }
        // Beside a list of networks, addresses are properties of the networks.
        let networks = self.all.iter().find(|one| one.meaning == Meaning::Network);
        let networks = networks.map_or(0, |column| column.content.distinct);
        self.choose(Meaning::Address, |one| {
            is_other(one) && !one.content.is_networks() && one.content.distinct > networks
        });
        let meanings = [Meaning::Reserved, Meaning::Gateway, Meaning::Reference];
        for meaning in meanings.iter().map(Some).chain([None]) {
            if !self.has(&Meaning::Address) && !self.has(&Meaning::Network) {
                self.choose(Meaning::Address, |one| {
                    one.content.addresses > 0 && meaning.is_none_or(|it| one.meaning == *it)
                });
            }
        }
    }

    /// Gives a meaning to the candidate with private addresses and the most different ones.
    fn choose(&mut self, meaning: Meaning, is_candidate: impl Fn(&Column) -> bool) {
        let columns = self.all.iter_mut().rev();
        let candidates = columns.filter(|one| one.basis != Basis::Flag && is_candidate(one));
        let rank = |content: &Content| (content.private > 0, content.distinct);
        if let Some(column) = candidates.max_by_key(|column| rank(&column.content)) {
            column.guess(meaning);
        }
    }

    /// Finds the column `Count` that goes with a column `Start IP`.
    fn choose_count(&mut self) {
        let address = self.all.iter().find(|one| one.meaning == Meaning::Address);
        if address.is_none_or(|one| headings::hint(&one.heading) != Meaning::First) {
            return;
        }
        self.count = self.all.iter().position(|one| {
            one.meaning == Meaning::Unknown && has_word(&one.heading, "count size anzahl quantity")
        });
        if let Some(count) = self.count {
            self.all[count].guess(Meaning::Nothing);
        }
    }

    /// Without a column of names, a device or a domain name is the name.
    fn choose_name(&mut self) {
        if self.has(&Meaning::Name) {
            return;
        }
        let device = Meaning::Label("device".to_owned());
        let is_foreign = self.is_foreign;
        let is_name = |one: &&mut Column| match &one.meaning {
            Meaning::Unknown => is_foreign && one.content.mostly(one.content.domain_names),
            meaning => *meaning == device && one.basis == Basis::Heading,
        };
        if let Some(column) = self.all.iter_mut().find(is_name) {
            column.meaning = Meaning::Name;
        }
    }
}

impl Column {
    fn of(grid: &Grid, index: usize, content: Content, stated: &[(String, String)]) -> Self {
        let heading = grid.heading(index);
        let flagged = headings::stated(&heading, stated).and_then(meaning_of_field);
        let known = match (&grid.origin, headings::meaning(&heading)) {
            (Origin::Infoblox(_), _) if plain(&heading).starts_with("header") => {
                Some(Meaning::Nothing)
            }
            (Origin::Records, None) => Some(Meaning::Label(heading.clone())),
            (_, known) => known,
        };
        let (meaning, basis) = match (flagged, known) {
            (Some(meaning), _) => (meaning, Basis::Flag),
            (None, Some(meaning)) => (meaning, Basis::Heading),
            (None, None) => (Meaning::Unknown, Basis::Content),
        };
        let mut key = name_of(&heading).unwrap_or_else(|| plain(&heading));
        key.truncate(key.floor_char_boundary(LABEL_KEY_BYTES_MAX));
        Self {
            meaning,
            basis,
            heading,
            key: key.to_lowercase(),
            content,
        }
    }

    fn guess(&mut self, meaning: Meaning) {
        (self.meaning, self.basis) = (meaning, Basis::Content);
    }

    fn is_own_by_heading(&self) -> bool {
        let own = [Meaning::Address, Meaning::First, Meaning::Network];
        self.basis != Basis::Content && own.contains(&self.meaning)
    }

    /// Changes the meaning if the content contradicts the heading, or says more.
    fn correct(&mut self, has_networks: bool) {
        let (content, heading) = (&self.content, self.heading.as_str());
        if self.basis == Basis::Flag {
            return;
        }
        if content.cells == 0 {
            // An empty column must not keep another one from being chosen for the addresses.
            if self.is_own_by_heading() || self.meaning == Meaning::Last {
                self.guess(Meaning::Nothing);
            }
            return;
        }
        let is_for_addresses = self.is_own_by_heading();
        let has_addresses = content.mostly(content.addresses);
        let has_lengths = content.mostly(content.lengths);
        let has_octets = content.mostly(content.numbers + content.relative);
        let meaning = match &self.meaning {
            Meaning::Unknown if content.mostly(content.masks) => Meaning::Mask,
            _ if is_for_addresses && content.mostly(content.masks) => Meaning::Mask,
            Meaning::Network if has_lengths => Meaning::Mask,
            Meaning::Address if has_lengths && plain(heading) == "cidr" => Meaning::Mask,
            // The last octets of hosts, and of the ends of a range.
            Meaning::Name | Meaning::Unknown
                if has_octets && has_networks && has(octets::HEADINGS, &plain(heading)) =>
            {
                Meaning::Address
            }
            Meaning::Unknown
                if has_octets
                    && has_word(heading, RESERVING)
                    && matches!(headings::hint(heading), Meaning::First | Meaning::Last) =>
            {
                headings::hint(heading)
            }
            Meaning::Address if content.mentions == 0 => Meaning::Label(self.key.clone()),
            _ if is_for_addresses && content.mentions == 0 => Meaning::Nothing,
            Meaning::Name if has_addresses && has_word(heading, "dns") => Meaning::Reference,
            Meaning::Nothing if has_addresses => Meaning::Other,
            Meaning::Unknown if has_addresses => match headings::hint(heading) {
                Meaning::Reference => Meaning::Reference,
                _ if content.is_networks() => Meaning::Other,
                _ if content.mostly(content.ranges) => Meaning::Reserved,
                hinted => hinted,
            },
            Meaning::Unknown
                if content.mostly(content.relative + content.addresses)
                    && has_word(heading, RESERVING) =>
            {
                Meaning::Reserved
            }
            Meaning::Unknown if has_lengths && has_word(heading, "mask masque length cidr") => {
                Meaning::Mask
            }
            Meaning::Unknown if content.mostly(content.macs) => Meaning::Label("mac".to_owned()),
            // phpIPAM's word for the state. Elsewhere it is a VLAN or a keyword.
            Meaning::Unknown if plain(heading) == "tag" && content.mostly(content.states) => {
                Meaning::State
            }
            Meaning::Unknown if headings::hint(heading) == Meaning::Gateway => {
                if content.relative + content.addresses == 0 {
                    return;
                }
                Meaning::Gateway
            }
            _ => return,
        };
        self.guess(meaning);
    }
}

impl Content {
    fn of(grid: &Grid) -> Vec<Self> {
        let width = grid.headings.len();
        let mut all: Vec<Self> = (0..width).map(|_| Self::default()).collect();
        let mut seen = vec![HashSet::new(); width];
        for row in 0..grid.len() {
            let cells = grid.cells(row);
            let mut filled = cells.iter().filter(|cell| !cell.is_empty());
            if let (Some(only), None) = (filled.next(), filled.next())
                && width > 1
                && !only.contains(|one: char| one.is_ascii_digit())
            {
                // A section title says nothing about the column that it is in.
                continue;
            }
            for (index, content) in all.iter_mut().enumerate() {
                let cell = cells
                    .get(index)
                    .map_or("", |cell| unescape_formula(cell).trim());
                if is_nothing(cell) {
                    content.has_gaps = true;
                } else if content.cells < SAMPLE {
                    content.distinct += usize::from(seen[index].insert(cell));
                    content.count(cell);
                }
            }
        }
        all
    }

    fn count(&mut self, cell: &str) {
        let add = |count: &mut usize, is: bool| *count += usize::from(is);
        let scan = address::scan(cell);
        let length = address::length_of(cell).filter(|length| *length <= 128);
        let is_mask = length.is_some() && (cell.starts_with("255.") || cell.starts_with('/'));
        let is_mac = address::is_mac(cell);
        self.cells += 1;
        add(&mut self.masks, is_mask);
        add(
            &mut self.lengths,
            length.is_some() && scan.items.is_empty() && !cell.contains(' '),
        );
        add(&mut self.numbers, cell.parse::<f64>().is_ok());
        add(&mut self.macs, is_mac);
        add(&mut self.relative, address::is_relative(cell));
        add(&mut self.states, is_state(cell));
        add(&mut self.domain_names, is_domain_name(cell));
        let is_mistyped = address::is_malformed(cell) && !is_mac && !cell.contains("//");
        add(&mut self.mentions, !scan.items.is_empty() || is_mistyped);
        let Some(item) = scan
            .items
            .first()
            .filter(|_| scan.is_addresses() && !is_mask)
        else {
            return;
        };
        self.addresses += 1;
        add(&mut self.private, address::is_private(item.span().first));
        match *item {
            Item::Host(_, None) => self.bare_hosts += 1,
            Item::Host(host, Some(subnet)) => {
                add(&mut self.masked_hosts, !subnet.is_single());
                if !address::may_be_pair(cell, host) {
                    self.host_lengths.insert(subnet.length());
                }
            }
            Item::Network(block) => add(
                &mut self.networks,
                block.length() + 1 < block.family().bits(),
            ),
            Item::Range(..) => self.ranges += 1,
        }
    }

    pub(super) fn mostly(&self, count: usize) -> bool {
        count * 2 > self.cells
    }

    fn is_networks(&self) -> bool {
        self.networks > 0 && self.bare_hosts + self.masked_hosts + self.ranges == 0
    }

    /// Every row has a number or the same text here, so a cell says nothing about its own row.
    pub(super) fn is_filler(&self) -> bool {
        let is_uniform = self.numbers == self.cells || self.distinct == 1;
        !self.has_gaps && self.cells > 1 && is_uniform
    }
}

fn is_domain_name(cell: &str) -> bool {
    let is_allowed = |one: char| one.is_ascii_alphanumeric() || "-_.".contains(one);
    let last = cell.rsplit_once('.').map_or("", |(_, last)| last);
    cell.chars().all(is_allowed) && last.len() > 1 && last.chars().all(char::is_alphabetic)
}

/// The meaning of a field of `--column`.
pub(super) fn meaning_of_field(field: &str) -> Option<Meaning> {
    Some(match field {
        "cidr" => Meaning::Address,
        "network" => Meaning::Network,
        "mask" => Meaning::Mask,
        "first" => Meaning::First,
        "last" => Meaning::Last,
        "reserved" => Meaning::Reserved,
        "gateway" => Meaning::Gateway,
        "name" => Meaning::Name,
        "description" => Meaning::Description,
        "owner" => Meaning::Owner,
        "space" => Meaning::Space,
        "state" => Meaning::State,
        "ignore" => Meaning::Nothing,
        other => Meaning::Label(other.strip_prefix("label:")?.to_owned()),
    })
}

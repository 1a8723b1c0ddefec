//! Recognizes column headings for import, and finds the header row of a table. Besides ipamd's own, it knows common English and
//! German headings and those of these systems:
//!
//! | | headings |
//! |---|---|
//! | `NetBox` | Prefix, IP Address, VRF, Status, Role, DNS Name, Description, VLAN, Site (`ipam/tables/ip.py`) |
//! | phpIPAM | ip address, ip state, hostname, description, mac, owner, device, port, note, location (`export-subnet.php`) |
//! | Infoblox | a row `HEADER-…` for each kind of object: ADDRESS*, NETMASK*, FQDN*, ADDRESSES, comment |
//! | Kea | address, hwaddr, client_id, valid_lifetime, expire, hostname, state (`csv_lease_file4.cc`) |
//! | Windows DHCP | IPAddress, ScopeId, ClientId, HostName, AddressState, Description (`Get-DhcpServerv4Lease`) |

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use super::formula_escape::unescape_formula;
use super::{address, octets};
use crate::input::table::Row;

/// The meaning of a column in an imported table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Meaning {
    /// An address, alone or with a length.
    Address,
    /// A network. If the row also has an address, this is its subnet.
    Network,
    /// The first address of a range.
    First,
    /// The last address of a range.
    Last,
    /// Addresses or ranges that are in use, though the row is about something else.
    Reserved,
    /// Addresses that only refer to something else, such as DNS servers.
    Reference,
    /// Addresses under a heading that does not say what they are.
    Other,
    /// The prefix length or mask for the address column.
    Mask,
    Name,
    Description,
    Owner,
    /// Whether it is in use.
    State,
    /// A routing domain.
    Space,
    Gateway,
    /// When a lease ends, in seconds since 1970.
    Expires,
    /// When a lease ends, as a date in the exporting host's locale.
    ExpiresText,
    Label(String),
    /// Data that is not imported.
    Nothing,
    /// The heading is not known.
    Unknown,
}

impl Meaning {
    /// Whether the column has free text, which may mention an address.
    pub(super) fn is_text(&self) -> bool {
        matches!(
            self,
            Self::Name | Self::Description | Self::Owner | Self::Label(_)
        )
    }
}

/// Headings without case, accents, spaces and marks, with what they mean.
const USUAL: &[(&str, Meaning)] = &[
    (
        "cidr ip ipaddress ipaddr ipaddresses address addresses ipv4 ipv6 ipv4address ipv6address hostaddress clientipaddress ipadresse adresse",
        Meaning::Address,
    ),
    (
        "startaddress startip startipaddress firstaddress firstip firstipaddress ipfrom fromip ipvon vonip",
        Meaning::First,
    ),
    (
        "endaddress endip endipaddress lastaddress lastip lastipaddress ipto toip ipbis bisip",
        Meaning::Last,
    ),
    (
        "subnet network prefix networkaddress subnetaddress netz netzwerk subnetz netzadresse netzwerkadresse scopeid",
        Meaning::Network,
    ),
    (
        "mask netmask subnetmask prefixlength prefixlen masklength bits maske netzmaske subnetzmaske",
        Meaning::Mask,
    ),
    (
        "name hostname host dnsname fqdn dns computername devicename machinename systemname servername nodename vmname rechnername geratename geraetename bezeichnung",
        Meaning::Name,
    ),
    (
        "description comment comments note notes remark remarks purpose usage beschreibung bemerkung bemerkungen anmerkung anmerkungen kommentar notiz notizen zweck verwendung verwendungszweck",
        Meaning::Description,
    ),
    (
        "owner contact responsible user assignedto usedby besitzer eigentumer eigentuemer verantwortlich verantwortlicher ansprechpartner benutzer nutzer",
        Meaning::Owner,
    ),
    (
        "state status ipstate addressstate bindingstate zustand",
        Meaning::State,
    ),
    ("vrf networkview space routingdomain", Meaning::Space),
    ("gateway defaultgateway router eagateway", Meaning::Gateway),
    ("expire", Meaning::Expires),
    (
        "leaseexpirytime leaseexpires leaseend",
        Meaning::ExpiresText,
    ),
    (
        "id pk children utilization depth subnetid fqdnfwd fqdnrev validlifetime assigned usercontext poolid leasetype preflifetime iaid hwtype hwaddrsource",
        Meaning::Nothing,
    ),
];

/// Words that say what a column is for, if its heading is not known and its cells are addresses. The first match counts.
const HINTS: &[(&str, Meaning)] = &[
    ("gateway", Meaning::Gateway),
    (
        "dns nameserver nameservers domainnameservers resolver ntp wins syslog tftp nextserver dhcpserver dhcpmembers relay helper nexthop broadcast wildcard usable useable assignable available free",
        Meaning::Reference,
    ),
    (
        "start begin first from min von anfang erste debut inicio inicial",
        Meaning::First,
    ),
    (
        "end stop last to max bis ende endadresse endrange letzte fin final",
        Meaning::Last,
    ),
    ("gw router routers passerelle", Meaning::Gateway),
    (RESERVING, Meaning::Reserved),
];

/// Words that mark a range as reserved.
pub(super) const RESERVING: &str = "dhcp pool scope dynamic reserv exclu";

/// Words for a further address of a host, which is not the end of a range.
pub(super) const INTERFACES: &str = "ilo idrac drac bmc ipmi oob vip mgmt management secondary";

/// Headings that become labels of the same name.
const LABELS: &str = "vlan mac duid site role location device port interface tenant rack building room floor department environment type";

/// The labels that describe a network's location rather than the holder of an address.
pub(super) const OF_NETWORKS: &str = "vlan site location building floor";

/// Synonyms of label headings.
const LABELS_BY: &[(&str, &str)] = &[
    (
        "hwaddr macaddress clientid hardwareaddress macadresse hardwareadresse",
        "mac",
    ),
    ("gerat geraet", "device"),
    ("standort", "location"),
    ("gebaude gebaeude", "building"),
    ("etage stockwerk", "floor"),
    ("raum", "room"),
    ("schrank", "rack"),
    ("abteilung", "department"),
    ("rolle", "role"),
    ("umgebung", "environment"),
    ("schnittstelle", "interface"),
    ("typ", "type"),
];

/// A heading without case, accents, spaces and marks: `IP Address *` is `ipaddress`.
pub(super) fn plain(heading: &str) -> String {
    let characters = heading
        .nfkd()
        .filter(|character| character.is_alphanumeric() && !is_combining_mark(*character));
    characters.flat_map(char::to_lowercase).collect()
}

/// Whether `word` is in a space-separated list.
pub(super) fn has(words: &str, word: &str) -> bool {
    words.split(' ').any(|one| one == word)
}

/// What a heading means; `None` for one that is not known.
pub(super) fn meaning(heading: &str) -> Option<Meaning> {
    let plain = plain(heading);
    let usual = USUAL.iter().find(|(headings, _)| has(headings, &plain));
    if let Some((_, meaning)) = usual {
        return Some(meaning.clone());
    }
    if let Some((_, label)) = LABELS_BY.iter().find(|(headings, _)| has(headings, &plain)) {
        return Some(Meaning::Label((*label).to_owned()));
    }
    let mut endings = ["id", "number", "nummer", "nr", "no"].iter();
    let vlan = endings.find_map(|ending| plain.strip_suffix(ending));
    [Some(plain.as_str()), vlan]
        .into_iter()
        .flatten()
        .find(|label| has(LABELS, label))
        .map(|label| Meaning::Label(label.to_owned()))
}

/// What a heading that is not known suggests about a column of addresses.
pub(super) fn hint(heading: &str) -> Meaning {
    let found = HINTS.iter().find(|(words, _)| has_word(heading, words));
    found.map_or(Meaning::Other, |(_, meaning)| meaning.clone())
}

/// Whether a heading has one of some words, such as `dns` in `PrimaryDNS1`. A long word may be part of a compound.
pub(super) fn has_word(heading: &str, words: &str) -> bool {
    let letters: Vec<char> = heading.nfc().collect();
    let mut spaced = String::new();
    for (at, letter) in letters.iter().enumerate() {
        let is_lower = |at: usize| letters.get(at).is_some_and(|one| one.is_lowercase());
        if letter.is_uppercase() && (is_lower(at.wrapping_sub(1)) || is_lower(at + 1)) {
            spaced.push(' ');
        }
        spaced.push(*letter);
    }
    let parts = spaced.split(|one: char| !one.is_alphabetic());
    let whole = plain(heading);
    parts.map(plain).any(|part| has(words, &part))
        || (words.split(' ')).any(|word| word.len() > 4 && whole.contains(word))
}

/// The field that `--column` gives a heading.
pub(super) fn stated<'a>(heading: &str, stated: &'a [(String, String)]) -> Option<&'a str> {
    let is_it = |there: &str| match plain(there).as_str() {
        "" => there == heading,
        there => there == plain(heading),
    };
    let found = stated.iter().find(|(there, _)| is_it(there));
    found.map(|(_, field)| field.as_str())
}

/// A column of ipamd's own exports by its heading, however it is spelled.
pub(super) fn own(heading: &str, fields: &[&'static str]) -> Option<&'static str> {
    let heading = plain(heading);
    fields.iter().copied().find(|field| plain(field) == heading)
}

/// Where a table begins, as an index into its first rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    Headings(usize),
    /// It has no headings.
    Data(usize),
}

/// Finds where the first table begins: at known headings, else at the fullest row above the first row with an address.
pub(super) fn find(head: &[Row], stated: &[(String, String)]) -> Option<Start> {
    let filled = |at: usize| filled(&head[at].cells);
    let data: Vec<usize> = (0..head.len())
        .filter(|at| is_data(&head[*at].cells))
        .collect();
    let counts: Vec<usize> = head.iter().map(|row| known(&row.cells, stated)).collect();
    let best = (0..head.len()).rev().max_by_key(|at| counts[*at]);
    let known = best.filter(|at| counts[*at] > 0).map(|best| {
        // Other headings may come before the best, with rows of their own.
        let above = data.iter().take_while(|at| **at < best);
        let mut earlier = above.filter_map(|at| (0..*at).rfind(|at| counts[*at] > 0));
        earlier.next().unwrap_or(best)
    });
    // A network alone in its row may be a title.
    let first = data.iter().find(|at| filled(**at) > 1).or(data.first());
    let guessed = first.and_then(|first| {
        let texts = (0..*first).filter(|at| !data.contains(at));
        let fullest = texts.max_by_key(|at| filled(*at));
        fullest.filter(|at| filled(*at) > 1 || filled(*first) == 1)
    });
    match (known, guessed) {
        // A known word may be a title or a cell, and a table with unknown headings may come first.
        (Some(known), Some(guessed)) if filled(guessed) > 1 + usize::from(counts[known] > 1) => {
            let above = data.iter().filter(|at| **at < known).count();
            let is_inside = above > 2 || (above > 0 && guessed < known && filled(guessed) > 2);
            let is_title = filled(known) == 1 && known < guessed;
            let at = if is_inside || is_title {
                guessed
            } else {
                known
            };
            Some(Start::Headings(at))
        }
        (Some(at), _) | (None, Some(at)) => Some(Start::Headings(at)),
        (None, None) => data.first().copied().map(Start::Data),
    }
}

/// How well some rows are split: by their known headings, else by their cells that are addresses.
pub(super) fn score(head: &[Row], stated: &[(String, String)]) -> (usize, usize) {
    let known = head.iter().map(|row| known(&row.cells, stated)).max();
    let data = head.iter().filter(|row| is_data(&row.cells));
    let cells = head.iter().flat_map(|row| &row.cells);
    let octets = cells.filter(|cell| has(octets::HEADINGS, &plain(cell)));
    match known {
        Some(known @ 1..) => (known, 0),
        _ => (
            0,
            data.map(|row| row.cells.len().min(2)).sum::<usize>() + octets.count(),
        ),
    }
}

/// Whether a row without addresses has the known headings of another table.
pub(super) fn is_header_row(cells: &[String], stated: &[(String, String)]) -> bool {
    let known = match known(cells, stated) {
        // Without one for addresses, it takes more to be sure.
        0 => Some(cells.iter().filter_map(|cell| meaning(cell)).count()).filter(|count| *count > 2),
        known => Some(known),
    };
    known.is_some_and(|known| known > 1 && known * 2 > filled(cells))
}

/// Whether a row without addresses could be unknown headings: it has three or more cells, none empty or a number.
pub(super) fn may_be_headings(cells: &[String]) -> bool {
    let count = filled(cells);
    let is_word = |cell: &String| cell.starts_with(char::is_alphabetic) || cell == "#";
    count > 2
        && cells
            .iter()
            .skip_while(|cell| cell.is_empty())
            .take(count)
            .all(is_word)
}

/// Whether any cell consists of addresses.
pub(super) fn is_data(cells: &[impl AsRef<str>]) -> bool {
    let mut cells = cells.iter();
    cells.any(|cell| address::scan(unescape_formula(cell.as_ref())).is_addresses())
}

fn filled(cells: &[String]) -> usize {
    cells.iter().filter(|cell| !cell.is_empty()).count()
}

/// How many cells of a row are known headings; 0 unless one of them is for addresses, and no cell is an address.
fn known(cells: &[String], extra: &[(String, String)]) -> usize {
    let is_for_addresses = |cell: &String| {
        matches!(stated(cell, extra), Some("cidr" | "network"))
            || plain(cell) == "cidrs"
            || matches!(
                meaning(cell),
                Some(Meaning::Address | Meaning::First | Meaning::Network)
            )
    };
    if is_data(cells) || !cells.iter().any(is_for_addresses) {
        return 0;
    }
    let known = cells.iter().filter(|cell| {
        plain(cell).starts_with("cidr") || meaning(cell).is_some() || stated(cell, extra).is_some()
    });
    known.count()
}

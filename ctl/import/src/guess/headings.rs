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

use crate::grid::InputRow;
use crate::text::address;
use crate::text::formula_escape::unescape_formula;

/// The meaning of a column in an imported table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ColumnMeaning {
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
    Ignored,
    /// The heading is not known.
    Unknown,
}

impl ColumnMeaning {
    /// Whether the column has free text, which may mention an address.
    pub(crate) fn is_free_text(&self) -> bool {
        matches!(
            self,
            Self::Name | Self::Description | Self::Owner | Self::Label(_)
        )
    }
}

/// Headings without case, accents, spaces and marks, with what they mean.
const KNOWN_HEADINGS: &[(&str, ColumnMeaning)] = &[
    (
        "cidr ip ipaddress ipaddr ipaddresses address addresses ipv4 ipv6 ipv4address ipv6address hostaddress clientipaddress ipadresse adresse",
        ColumnMeaning::Address,
    ),
    (
        "startaddress startip startipaddress firstaddress firstip firstipaddress ipfrom fromip ipvon vonip",
        ColumnMeaning::First,
    ),
    (
        "endaddress endip endipaddress lastaddress lastip lastipaddress ipto toip ipbis bisip",
        ColumnMeaning::Last,
    ),
    (
        "subnet network prefix networkaddress subnetaddress netz netzwerk subnetz netzadresse netzwerkadresse adressereseau scopeid",
        ColumnMeaning::Network,
    ),
    (
        "mask netmask subnetmask prefixlength prefixlen masklength bits maske netzmaske subnetzmaske",
        ColumnMeaning::Mask,
    ),
    (
        "name hostname host dnsname fqdn dns computername devicename machinename systemname servername nodename vmname rechnername geratename geraetename bezeichnung",
        ColumnMeaning::Name,
    ),
    (
        "description comment comments note notes remark remarks purpose usage beschreibung bemerkung bemerkungen anmerkung anmerkungen kommentar notiz notizen zweck verwendung verwendungszweck",
        ColumnMeaning::Description,
    ),
    (
        "owner contact responsible user assignedto usedby besitzer eigentumer eigentuemer verantwortlich verantwortlicher ansprechpartner benutzer nutzer",
        ColumnMeaning::Owner,
    ),
    (
        "state status ipstate addressstate bindingstate zustand",
        ColumnMeaning::State,
    ),
    ("vrf networkview space routingdomain", ColumnMeaning::Space),
    (
        "gateway defaultgateway router eagateway",
        ColumnMeaning::Gateway,
    ),
    ("expire", ColumnMeaning::Expires),
    (
        "leaseexpirytime leaseexpires leaseend",
        ColumnMeaning::ExpiresText,
    ),
    (
        "id pk children utilization depth subnetid fqdnfwd fqdnrev validlifetime assigned usercontext poolid leasetype preflifetime iaid hwtype hwaddrsource",
        ColumnMeaning::Ignored,
    ),
];

/// Words that say what a column is for, if its heading is not known and its cells are addresses. The first match counts.
const HEADING_HINT_WORDS: &[(&str, ColumnMeaning)] = &[
    ("gateway", ColumnMeaning::Gateway),
    (
        "dns nameserver nameservers domainnameservers resolver ntp wins syslog tftp nextserver dhcpserver dhcpmembers relay helper nexthop broadcast diffusion wildcard usable useable utilisable utilizable assignable available free",
        ColumnMeaning::Reference,
    ),
    (
        "start begin first from min von anfang erste debut inicio inicial primer primera primeiro premier premiere",
        ColumnMeaning::First,
    ),
    (
        "end stop last to max bis ende endadresse endrange letzte fin final ultimo ultima dernier derniere",
        ColumnMeaning::Last,
    ),
    (
        "gw router routers passerelle puerta шлюз 网关",
        ColumnMeaning::Gateway,
    ),
    (RESERVED_RANGE_KEYWORDS, ColumnMeaning::Reserved),
];

/// Words that mark a range as reserved.
pub(crate) const RESERVED_RANGE_KEYWORDS: &str = "dhcp pool scope dynamic reserv exclu";

/// Words for a further address of a host, which is not the end of a range.
pub(crate) const EXTRA_INTERFACE_KEYWORDS: &str =
    "ilo idrac drac bmc ipmi oob vip mgmt management secondary";

/// Headings of a column of last octets, besides those of addresses.
pub(crate) const LAST_OCTET_HEADINGS: &str = "host hostno hostnr hostnum hostnumber hostid hostpart hostip octet lastoctet 4thoctet oktett letztesoktett";

/// Headings that become labels of the same name.
const LABEL_HEADINGS: &str = "vlan mac duid site role location device port interface tenant rack building room floor department environment type";

/// The labels that describe a network's location rather than the holder of an address.
pub(crate) const NETWORK_LOCATION_LABELS: &str = "vlan site location building floor";

/// Synonyms of label headings.
const LABEL_SYNONYMS: &[(&str, &str)] = &[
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
pub(crate) fn normalize_heading(heading: &str) -> String {
    let characters = heading
        .nfkd()
        .filter(|character| character.is_alphanumeric() && !is_combining_mark(*character));
    characters.flat_map(char::to_lowercase).collect()
}

/// Whether `word` is in a space-separated list.
pub(crate) fn word_list_contains(words: &str, word: &str) -> bool {
    words.split(' ').any(|one| one == word)
}

/// What a heading means; `None` for one that is not known.
pub(crate) fn known_heading_meaning(heading: &str) -> Option<ColumnMeaning> {
    single_heading_meaning(heading).or_else(|| {
        // Alternatives, as in `Device/Host` or `Notes (purpose)`.
        let parts = heading.split(['/', '(', '&']).map(single_heading_meaning);
        let parts = parts.map(|it| it.filter(ColumnMeaning::is_free_text));
        let parts: Vec<ColumnMeaning> = parts.collect::<Option<_>>()?;
        parts
            .into_iter()
            .min_by_key(|it| *it != ColumnMeaning::Name)
    })
}

fn single_heading_meaning(heading: &str) -> Option<ColumnMeaning> {
    let plain = normalize_heading(heading);
    let usual = KNOWN_HEADINGS
        .iter()
        .find(|(headings, _)| word_list_contains(headings, &plain));
    if let Some((_, meaning)) = usual {
        return Some(meaning.clone());
    }
    if let Some((_, label)) = LABEL_SYNONYMS
        .iter()
        .find(|(headings, _)| word_list_contains(headings, &plain))
    {
        return Some(ColumnMeaning::Label((*label).to_owned()));
    }
    let mut endings = ["id", "number", "nummer", "nr", "no"].iter();
    let vlan = endings.find_map(|ending| plain.strip_suffix(ending));
    [Some(plain.as_str()), vlan]
        .into_iter()
        .flatten()
        .find(|label| word_list_contains(LABEL_HEADINGS, label))
        .map(|label| ColumnMeaning::Label(label.to_owned()))
}

/// What a heading that is not known suggests about a column of addresses.
pub(crate) fn guess_heading_meaning(heading: &str) -> ColumnMeaning {
    let found = HEADING_HINT_WORDS
        .iter()
        .find(|(words, _)| heading_has_any_word(heading, words));
    found.map_or(ColumnMeaning::Other, |(_, meaning)| meaning.clone())
}

/// Whether a heading has one of some words, such as `dns` in `PrimaryDNS1`. A long word may be part of a compound.
pub(crate) fn heading_has_any_word(heading: &str, words: &str) -> bool {
    let letters: Vec<char> = heading.nfc().collect();
    let mut spaced = String::new();
    for (at, letter) in letters.iter().enumerate() {
        let is_lower = |at: usize| letters.get(at).is_some_and(|one| one.is_lowercase());
        if letter.is_uppercase() && (is_lower(at.wrapping_sub(1)) || is_lower(at + 1)) {
            spaced.push(' ');
        }
        spaced.push(*letter);
    }
    // A capital may also be inside a word, as in `iLO`.
    spaced.push(' ');
    spaced.extend(letters);
    let parts = spaced.split(|one: char| !one.is_alphabetic());
    let whole = normalize_heading(heading);
    parts
        .map(normalize_heading)
        .any(|part| word_list_contains(words, &part))
        || (words.split(' ')).any(|word| word.len() > 4 && whole.contains(word))
}

pub(crate) fn is_same_heading(one: &str, other: &str) -> bool {
    let plain = normalize_heading(one);
    one == other || (!plain.is_empty() && plain == normalize_heading(other))
}

/// The field that `--column` gives a heading.
pub(crate) fn column_flag_override<'a>(
    heading: &str,
    stated: &'a [(String, String)],
) -> Option<&'a str> {
    let found = stated.iter().find(|(it, _)| is_same_heading(it, heading));
    found.map(|(_, field)| field.as_str())
}

/// A column of ipamd's own exports by its heading, however it is spelled.
pub(crate) fn match_native_column(heading: &str, fields: &[&'static str]) -> Option<&'static str> {
    let heading = normalize_heading(heading);
    fields
        .iter()
        .copied()
        .find(|field| normalize_heading(field) == heading)
}

/// Where a table begins, as an index into its first rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableStart {
    Headings(usize),
    /// It has no headings.
    Data(usize),
}

/// Finds where the first table begins: at known headings, else at the fullest row above the first row with an address.
pub(crate) fn find_table_start(
    head: &[InputRow],
    stated: &[(String, String)],
) -> Option<TableStart> {
    let filled = |at: usize| count_non_empty_cells(&head[at].cells);
    let data: Vec<usize> = (0..head.len())
        .filter(|at| has_address_cell(&head[*at].cells))
        .collect();
    let counts: Vec<usize> = head
        .iter()
        .map(|row| count_known_headings(&row.cells, stated))
        .collect();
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
    let is_mistyped = |cell: &String| {
        cell.split('.').filter(|it| !it.is_empty()).count() > 3
            && cell.chars().all(|it| it == '.' || it.is_ascii_digit())
    };
    match (known, guessed) {
        (None, Some(at)) if head[at].cells.iter().any(is_mistyped) => Some(TableStart::Data(at)),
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
            Some(TableStart::Headings(at))
        }
        (Some(at), _) | (None, Some(at)) => Some(TableStart::Headings(at)),
        (None, None) => data.first().copied().map(TableStart::Data),
    }
}

/// Whether some rows are rather text than a table: they have no known headings, and most rows with addresses only mention them.
pub(crate) fn is_prose(head: &[InputRow], stated: &[(String, String)]) -> bool {
    let mentions = |row: &&InputRow| {
        row.cells
            .iter()
            .any(|cell| !address::scan_for_addresses(cell).items.is_empty())
    };
    let (data, prose): (Vec<&InputRow>, Vec<&InputRow>) = head
        .iter()
        .filter(mentions)
        .partition(|row| has_address_cell(&row.cells));
    prose.len() > data.len() && score_column_split(head, stated).0 == 0
}

/// How well some rows are split: by their known headings, else by their cells that are addresses.
pub(crate) fn score_column_split(head: &[InputRow], stated: &[(String, String)]) -> (usize, usize) {
    let known = head
        .iter()
        .map(|row| count_known_headings(&row.cells, stated))
        .max();
    let data = head.iter().filter(|row| has_address_cell(&row.cells));
    let cells = head.iter().flat_map(|row| &row.cells);
    let octets =
        cells.filter(|cell| word_list_contains(LAST_OCTET_HEADINGS, &normalize_heading(cell)));
    match known {
        Some(known @ 1..) => (known, 0),
        _ => (
            0,
            data.map(|row| row.cells.len().min(2)).sum::<usize>() + octets.count(),
        ),
    }
}

/// Whether a row without addresses has the known headings of another table.
pub(crate) fn is_header_row(cells: &[String], stated: &[(String, String)]) -> bool {
    let known = match count_known_headings(cells, stated) {
        // Without one for addresses, it takes more to be sure.
        0 => Some(
            cells
                .iter()
                .filter_map(|cell| known_heading_meaning(cell))
                .count(),
        )
        .filter(|count| *count > 2),
        known => Some(known),
    };
    known.is_some_and(|known| known > 1 && known * 2 > count_non_empty_cells(cells))
}

/// Whether a row without addresses could be unknown headings: it has only words, three or more unless one is for addresses.
pub(crate) fn may_be_unknown_header_row(cells: &[String]) -> bool {
    let is_word = |it: &String| it.is_empty() || it.starts_with(char::is_alphabetic) || it == "#";
    cells.iter().all(is_word)
        && count_non_empty_cells(cells) + count_known_headings(cells, &[]).min(1) > 2
}

/// Whether any cell consists of addresses.
pub(crate) fn has_address_cell(cells: &[impl AsRef<str>]) -> bool {
    let mut cells = cells.iter();
    cells.any(|cell| {
        address::scan_for_addresses(unescape_formula(cell.as_ref())).has_only_addresses()
    })
}

pub(crate) fn count_non_empty_cells(cells: &[String]) -> usize {
    cells.iter().filter(|cell| !cell.is_empty()).count()
}

/// How many cells of a row are known headings; 0 unless one of them is for addresses, and no cell is an address.
pub(crate) fn count_known_headings(cells: &[String], extra: &[(String, String)]) -> usize {
    let is_for_addresses = |cell: &String| {
        matches!(column_flag_override(cell, extra), Some("cidr" | "network"))
            || normalize_heading(cell) == "cidrs"
            || matches!(
                known_heading_meaning(cell),
                Some(ColumnMeaning::Address | ColumnMeaning::First | ColumnMeaning::Network)
            )
    };
    if has_address_cell(cells) || !cells.iter().any(is_for_addresses) {
        return 0;
    }
    let known = cells.iter().filter(|cell| {
        normalize_heading(cell).starts_with("cidr")
            || known_heading_meaning(cell).is_some()
            || column_flag_override(cell, extra).is_some()
    });
    known.count()
}

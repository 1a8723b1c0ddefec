//! What the columns of a table mean: ipamd's own headings, and those that people and other systems write.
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

use super::address;
use super::guard::unguarded;
use crate::input::table::Seen;

/// What a column of somebody's sheet says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Meaning {
    /// An address, alone or with a length.
    Address,
    /// A network; beside an address the one that it is in.
    Network,
    /// The last address of a range, whose first stands in the column of addresses.
    Last,
    /// The length or mask of what stands in the column of addresses.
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
    /// The same as people read it, in the form of the machine that wrote it.
    ExpiresText,
    Label(String),
    /// It says nothing that is kept here.
    Nothing,
    /// What nobody has said: the heading is not known.
    Unknown,
}

/// Headings without case, accents, spaces and marks, with what they mean.
const USUAL: &[(&str, Meaning)] = &[
    (
        "cidr ip ipaddress ipaddr ipaddresses address addresses ipv4 ipv6 ipv4address ipv6address hostaddress clientipaddress ipadresse adresse startaddress startip startipaddress firstaddress firstip firstipaddress ipfrom fromip ipvon vonip",
        Meaning::Address,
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

/// Headings that become labels of the same name.
const LABELS: &str = "vlan mac duid site role location device port interface tenant rack building room floor department environment type";

/// Those of them that say where a network is, not who has an address of it.
pub(super) const OF_NETWORKS: &str = "vlan site location building floor";

/// Labels that have other names, too.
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

/// One of some words.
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

/// A row begins a table of its own, as Infoblox writes one for each kind of object.
pub(super) fn begins_a_table(cells: &[String]) -> bool {
    let first = cells.first().map(|cell| cell.to_lowercase());
    first.is_some_and(|first| first.starts_with("header-"))
}

/// A column of ipamd's own exports by its heading, however it is spelled.
pub(super) fn own(heading: &str, fields: &[&'static str]) -> Option<&'static str> {
    let heading = plain(heading);
    fields.iter().copied().find(|field| plain(field) == heading)
}

/// What a row is, by its cells: headings say no address, and one of them is of addresses.
pub(super) fn seen(cells: &[String], extra: &[(String, String)]) -> Seen {
    let says_address = |cell: &String| address::read(unguarded(cell).trim(), "").is_ok();
    if cells.iter().any(says_address) {
        return Seen::Data;
    }
    match count(cells, extra) {
        0 => Seen::Other,
        known => Seen::Headings(known),
    }
}

/// Headings stand between the rows: of another table, or once more on each page.
pub(super) fn stand_again(cells: &[String], extra: &[(String, String)]) -> bool {
    let said = cells.iter().filter(|cell| !cell.is_empty()).count();
    begins_a_table(cells)
        || matches!(seen(cells, extra), Seen::Headings(known) if known > 1 && known * 2 > said)
}

/// How many cells of a row are headings that are known, if one of them is of addresses; else 0.
fn count(cells: &[String], extra: &[(String, String)]) -> usize {
    let is_stated = |cell: &&String| {
        extra
            .iter()
            .any(|(heading, _)| plain(heading) == plain(cell))
    };
    let stated = extra.iter().any(|(heading, field)| {
        field == "cidr" && cells.iter().any(|cell| plain(cell) == plain(heading))
    });
    let has_addresses = stated
        || cells.iter().any(|cell| {
            matches!(plain(cell).as_str(), "cidr" | "cidrs")
                || matches!(meaning(cell), Some(Meaning::Address | Meaning::Network))
        });
    if !has_addresses {
        return 0;
    }
    let known = cells.iter().filter(|cell| {
        plain(cell).starts_with("cidr") || meaning(cell).is_some() || is_stated(cell)
    });
    known.count()
}

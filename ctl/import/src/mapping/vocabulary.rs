//! The usual meanings of headings. The vocabulary has ipamd's own headings, common English and German headings, and
//! those of these systems:
//!
//! | | headings |
//! |---|---|
//! | `NetBox` | Prefix, IP Address, VRF, Status, Role, DNS Name, Description, VLAN, Site (`ipam/tables/ip.py`) |
//! | phpIPAM | ip address, ip state, hostname, description, mac, owner, device, port, note, location (`export-subnet.php`) |
//! | Infoblox | a row `HEADER-…` for each kind of object: ADDRESS*, NETMASK*, FQDN*, ADDRESSES, comment |
//! | Kea | address, hwaddr, client_id, valid_lifetime, expire, hostname, state (`csv_lease_file4.cc`) |
//! | Windows DHCP | IPAddress, ScopeId, ClientId, HostName, AddressState, Description (`Get-DhcpServerv4Lease`) |

use std::sync::LazyLock;

use super::field::{ColumnMeaning, Field};
use crate::text::word_list::WORD_LIST;
use crate::text::words::{heading_has_any_word, normalize_heading, word_list_contains};

/// Lists of known headings, each with their meaning. The headings are normalized: lowercase, without accents, spaces or
/// punctuation.
static KNOWN_HEADINGS: LazyLock<Vec<(&str, ColumnMeaning)>> = LazyLock::new(|| {
    let lists = WORD_LIST.headings.iter();
    lists
        .map(|(field, headings)| {
            let field: Field = field.parse().expect("words.json names only known fields");
            (headings.as_str(), field.meaning)
        })
        .collect()
});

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

/// Words in a heading that say that each cell is a range, and not a list of addresses.
pub(crate) const RANGE_HEADING_WORDS: &str = "range bereich plage rango pool pools scope";

/// Words in a heading that show that the column's numbers are not parts of addresses, as in `VLAN range` or `Reserved until`.
pub(crate) const QUANTITY_HEADING_WORDS: &str = "vlan vlans vid vni asn port ports date datum time until by for name size count total option options";

/// Words for a further address of a host, which is not the end of a range.
pub(crate) const EXTRA_INTERFACE_KEYWORDS: &str =
    "ilo idrac drac bmc ipmi oob vip mgmt management secondary";

/// Words in a heading for the devices that often have the first or last address of a network.
pub(crate) const DEVICE_WORDS: &str = "switch sw svi firewall fw router vip hsrp vrrp server";

/// Headings of a column of last octets, besides those of addresses.
pub(crate) const LAST_OCTET_HEADINGS: &str = "host hostno hostnr hostnum hostnumber hostid hostpart hostip octet lastoctet 4thoctet oktett letztesoktett";

/// The labels that describe a network's location rather than the holder of an address.
pub(crate) const NETWORK_LOCATION_LABELS: &str = "vlan site location building floor";

/// What a heading means; `None` for one that is not known.
pub(crate) fn known_heading_meaning(heading: &str) -> Option<ColumnMeaning> {
    single_heading_meaning(heading).or_else(|| {
        // A heading may list alternatives, as in `Device/Host` or `Notes (purpose)`. Accept it if each part is a known
        // heading for free text, and prefer a name.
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
    let mut endings = ["id", "number", "nummer", "nr", "no"].iter();
    let vlan = endings.find_map(|ending| plain.strip_suffix(ending));
    [Some(plain.as_str()), vlan]
        .into_iter()
        .flatten()
        .find(|label| word_list_contains(&WORD_LIST.labels, label))
        .map(|label| ColumnMeaning::Label(label.to_owned()))
}

/// What a heading that is not known suggests about a column of addresses.
pub(crate) fn guess_heading_meaning(heading: &str) -> ColumnMeaning {
    let found = HEADING_HINT_WORDS
        .iter()
        .find(|(words, _)| heading_has_any_word(heading, words));
    found.map_or(ColumnMeaning::Other, |(_, meaning)| meaning.clone())
}

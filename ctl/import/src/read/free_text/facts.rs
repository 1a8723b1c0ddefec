//! Finds the MAC address and the host name in a statement, and merges them into the facts of an element.

use api::host_labels::parse_mac;
use ipam_types::prefix::Address;
use quick_xml::XmlVersion;
use quick_xml::events::attributes::Attributes;

use crate::scanner::{self, AddressToken};

/// Words that precede a host name.
const HOST_NAME_KEYWORDS: [&str; 6] = [
    "host",
    "hostname",
    "host-name",
    "host_name",
    "client-hostname",
    "name",
];
/// Text that says that nothing has answered at an address.
const NO_RESPONSE_PHRASES: [&str; 7] = [
    "incomplete",
    "INCOMPLETE",
    "Incomplete",
    "FAILED",
    "Status: Down",
    "Status: Unknown",
    "[host down]",
];
/// Phrases in nmap's output that show that a host has answered. A port in the state `open|filtered` has not answered,
/// so it must not match.
const RESPONSE_PHRASES: [&str; 7] = [
    "s latency)",
    " open ",
    "/open/",
    "/closed/",
    " closed ",
    "/tcp open",
    "/tcp closed",
];

/// Whether a host has answered a scan or an ARP request. If several statements describe one host, the variant that is
/// declared last wins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Liveness {
    #[default]
    Unknown,
    /// The scan was told to assume that the host is up, as with `nmap -Pn`.
    Assumed,
    Answered,
    Silent,
}

impl Liveness {
    fn of_statement(text: &str) -> Self {
        let tag = text
            .strip_prefix('<')
            .and_then(|tag| tag.split_once(char::is_whitespace));
        let attribute = |key: &str| {
            let found = Attributes::new(tag?.1, 0)
                .map_while(Result::ok)
                .find(|it| it.key.0 == key)?;
            Some(
                found
                    .normalized_value(XmlVersion::Implicit1_0)
                    .ok()?
                    .into_owned(),
            )
        };
        let is_status = tag.is_some_and(|(name, _)| name == "status");
        match attribute("state").as_deref() {
            Some("down" | "unknown" | "skipped") if is_status => Self::Silent,
            Some("up") if attribute("reason").as_deref() == Some("user-set") => Self::Assumed,
            Some("open" | "closed" | "unfiltered") => Self::Answered,
            _ if NO_RESPONSE_PHRASES.iter().any(|it| text.contains(it)) => Self::Silent,
            _ if RESPONSE_PHRASES.iter().any(|it| text.contains(it)) => Self::Answered,
            _ if text.contains("received user-set") => Self::Assumed,
            _ => Self::Unknown,
        }
    }
}

/// Tracks whether no value, one value or several different values have been seen. Only a single value is usable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum UniqueValue<T> {
    #[default]
    None,
    One(T),
    Several,
}

impl<T: PartialEq + Copy> UniqueValue<T> {
    /// Finds the first of the `scopes` that has any value, and returns that value. Returns `None` if that scope has
    /// several values.
    pub(super) fn from_nearest_scope(mut scopes: impl Iterator<Item = Self>) -> Option<T> {
        match scopes.find(|one| *one != Self::None)? {
            Self::One(value) => Some(value),
            Self::None | Self::Several => None,
        }
    }

    pub(super) fn merge(&mut self, other: Self) {
        if *self == Self::None {
            *self = other;
        } else if other != Self::None && other != *self {
            *self = Self::Several;
        }
    }
}

/// What a statement or an element says about a host.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct HostFacts<'a> {
    /// The host's IPv4 and IPv6 address.
    pub(super) addresses: [UniqueValue<Address>; 2],
    pub(super) mac: UniqueValue<&'a str>,
    pub(super) name: UniqueValue<&'a str>,
    pub(super) liveness: Liveness,
}

impl<'a> HostFacts<'a> {
    /// Extracts a host's MAC address, name and liveness from one statement. `heading` is the last YAML key without a
    /// value, which is the host's name in an Ansible inventory.
    pub(super) fn from_statement(text: &'a str, tokens: &[AddressToken], heading: &'a str) -> Self {
        let mut facts = Self {
            liveness: Liveness::of_statement(text),
            ..Self::default()
        };
        for word in text.split(|one| !is_host_name_char(one) && one != ':') {
            let word = word.trim_matches(['.', ':']);
            // Require at least three groups for a MAC address, because twelve digits in one or two groups could be any
            // number.
            let is_grouped = word.len() > 10 && word.matches([':', '-', '.']).count() > 1;
            if word == "00:00:00:00:00:00" && text.contains("0x0 ") {
                facts.liveness = Liveness::Silent;
            } else if is_grouped && parse_mac(word).is_ok() {
                facts.mac.merge(UniqueValue::One(word));
                facts.liveness = facts.liveness.max(Liveness::Answered);
            }
        }
        // In XML, take `name` for a host name only in a host's tag or next to a MAC address. Services and interfaces
        // have that attribute too.
        let is_host_tag =
            !text.starts_with('<') || text.starts_with("<host") || facts.mac != UniqueValue::None;
        let mut names = Vec::new();
        for key in HOST_NAME_KEYWORDS
            .iter()
            .filter(|key| **key != "name" || is_host_tag)
        {
            let starts = text
                .match_indices(key)
                .filter(|(at, _)| !text[..*at].ends_with(is_host_name_char));
            names.extend(
                starts.filter_map(|(at, _)| parse_value_after_key(&text[at + key.len()..])),
            );
        }
        if let Some(token) = tokens.first() {
            // Take the word before the parenthesis as a name, because `arp -a` and nmap write `NAME (ADDRESS)`.
            let before = text[..token.start].strip_suffix(" (");
            names.extend(before.and_then(|before| before.rsplit(' ').next()));
            let mut words = text[..token.start].split_whitespace();
            match (words.next(), words.last()) {
                (Some("ansible_host:"), _) => names.push(heading),
                (Some("IN" | "@"), _) => {}
                (Some(name), Some("A" | "AAAA")) => names.push(name),
                (Some(name), _) if text.contains("ansible_host=") => names.push(name),
                _ => {}
            }
        }
        for name in names {
            if name.contains(char::is_alphabetic)
                && name.chars().all(is_host_name_char)
                && scanner::scan_address_tokens(name).is_empty()
            {
                facts
                    .name
                    .merge(UniqueValue::One(name.trim_end_matches('.')));
            }
        }
        facts
    }

    pub(super) fn merge(&mut self, other: &Self) {
        for (own, other) in self.addresses.iter_mut().zip(other.addresses) {
            own.merge(other);
        }
        self.mac.merge(other.mac);
        self.name.merge(other.name);
        self.liveness = self.liveness.max(other.liveness);
    }
}

/// Returns the word that follows a key such as `hostname`, or `None` if that word is not the key's whole value.
fn parse_value_after_key(after_key: &str) -> Option<&str> {
    let text = after_key.trim_start_matches(['"', '\'', ':', '=', '>', ' ', '\t']);
    let (word, rest) = text.split_at(
        text.find(|one| !is_host_name_char(one))
            .unwrap_or(text.len()),
    );
    let is_assigned = after_key.starts_with('=') && !after_key.starts_with("=\"");
    let is_whole = is_assigned
        || rest.starts_with(['"', '\''])
        || matches!(
            rest.trim_start().chars().next(),
            None | Some(',' | ';' | '{' | '}')
        );
    (is_whole && text.len() < after_key.len()).then_some(word)
}

fn is_host_name_char(one: char) -> bool {
    one.is_alphanumeric() || matches!(one, '-' | '_' | '.')
}

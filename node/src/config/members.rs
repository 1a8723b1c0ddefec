//! Parses `--cluster`, the list of initial members: `1=HOST:PORT,2=HOST:PORT,3=HOST:PORT`.

use std::collections::BTreeMap;
use std::str::FromStr;

/// Peer addresses by node id. There is at least one member, and ids and addresses are unique.
#[derive(Debug, Clone, PartialEq, Eq, serde::Deserialize)]
#[serde(try_from = "String")]
pub struct Members(BTreeMap<u64, String>);

/// The syntax of a member list, for error messages.
const MEMBER_LIST_SYNTAX: &str = "a comma-separated list of ID=HOST:PORT, such as 1=10.0.0.1:7401,2=10.0.0.2:7401,3=10.0.0.3:7401";

/// The error for a `--cluster` value that is not a valid list of members.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{problem}; expected {MEMBER_LIST_SYNTAX}")]
pub struct InvalidMembers {
    problem: String,
}

impl Members {
    /// Creates a member list that numbers `addresses` in order, starting with the id `first`.
    pub(super) fn with_consecutive_ids(
        first: u64,
        addresses: impl IntoIterator<Item = String>,
    ) -> Self {
        Self((first..).zip(addresses).collect())
    }

    /// Iterates over the members' ids and peer addresses, in the order of the ids.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &str)> {
        self.0.iter().map(|(id, address)| (*id, address.as_str()))
    }

    /// The host of a member, without the port.
    pub fn host(&self, id: u64) -> Option<&str> {
        self.0
            .get(&id)
            .and_then(|address| address.rsplit_once(':'))
            .map(|(host, _)| host)
    }
}

impl FromStr for Members {
    type Err = InvalidMembers;

    fn from_str(text: &str) -> Result<Self, InvalidMembers> {
        let mut members = BTreeMap::new();
        for item in text.split(',') {
            let (id, address) = parse_member(item.trim())?;
            if members.values().any(|other| *other == address) {
                return Err(InvalidMembers {
                    problem: format!("{address} is listed twice"),
                });
            }
            if members.insert(id, address).is_some() {
                return Err(InvalidMembers {
                    problem: format!("node {id} is listed twice"),
                });
            }
        }
        Ok(Self(members))
    }
}

impl TryFrom<String> for Members {
    type Error = InvalidMembers;

    fn try_from(text: String) -> Result<Self, InvalidMembers> {
        text.parse()
    }
}

fn parse_member(item: &str) -> Result<(u64, String), InvalidMembers> {
    let wrong = |problem: &str| InvalidMembers {
        problem: format!("`{item}` {problem}"),
    };
    let (id, address) = item.split_once('=').ok_or_else(|| wrong("has no `=`"))?;
    let id = id
        .parse::<u64>()
        .ok()
        .filter(|id| *id > 0)
        .ok_or_else(|| wrong("has no id of 1 or more"))?;
    parse_host_and_port(address).map_err(wrong)?;
    Ok((id, address.to_owned()))
}

/// The parts of `HOST:PORT`, or what is wrong with it.
pub(super) fn parse_host_and_port(address: &str) -> Result<(&str, u16), &'static str> {
    let (host, port) = address.rsplit_once(':').ok_or("has no port")?;
    let port = port.parse::<u16>().ok().filter(|port| *port > 0);
    // Require brackets around an IPv6 address. Without them, its last group would be mistaken for the port.
    let host_fits = !host.is_empty()
        && (!host.contains(':') || (host.starts_with('[') && host.ends_with(']')))
        && host.bytes().all(|byte| byte.is_ascii_graphic());
    let port = port.ok_or("has no port from 1 to 65535")?;
    if !host_fits {
        return Err("has no valid host; put an IPv6 address in brackets");
    }
    Ok((host, port))
}

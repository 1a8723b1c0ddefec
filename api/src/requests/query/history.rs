//! Query parameters of the history list, the change logs, the event list and the address lookup.

use ipam_types::history::{ChangeLogKey, HistoryFilter, HistoryKey, Moment};
use ipam_types::name::Name;
use ipam_types::view::EventId;

use super::parameters::QueryParameters;
use super::watch::parse_event_id;
use super::{List, PageKey, Reading, parse_space_parameter};
use crate::parse;
use crate::problem::Problem;
use crate::scalar::JSON_SAFE_INTEGER_MAX;

/// Parameters of `history_list` and `history_list_all`.
pub type HistoryList = List<HistoryFilter, HistoryKey>;

impl HistoryList {
    /// Parses the query string for the history of one tenant, or of all.
    pub fn parse(query: Option<&str>, tenant: Option<&Name>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("history_list", query)?;
        let filter = HistoryFilter {
            tenant: tenant.cloned(),
            space: parameters.parse_value("space", parse::name)?,
            cidr: parameters.parse_value("cidr", parse::block)?,
            claim: parameters.parse_value("claim", parse::name)?,
            pool: parameters.parse_value("pool", parse::name)?,
            owner: parameters.parse_value("owner", parse::owner)?,
            phase: parameters.enum_value("phase"),
            since: parameters.parse_value("since", parse_moment)?,
            labels: parameters.label_selector()?,
        };
        let scope = tenant.map_or("", Name::as_str);
        Self::new("history_list", scope, &parameters, filter)
    }
}

impl PageKey for HistoryKey {
    fn to_text(&self) -> String {
        match self {
            Self::Ended(number) => format!("e {number}"),
            Self::Held { tenant, pool, cidr } => format!("h {tenant} {pool} {cidr}"),
        }
    }

    fn from_text(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let key = match words.next()? {
            "e" => Self::Ended(words.next()?.parse().ok()?),
            "h" => Self::Held {
                tenant: Name::new(words.next()?).ok()?,
                pool: Name::new(words.next()?).ok()?,
                cidr: words.next()?.parse().ok()?,
            },
            _ => return None,
        };
        words.next().is_none().then_some(key)
    }
}

/// Parameters of `claim_changes` and `pool_changes`.
pub type ChangeLog = List<(), ChangeLogKey>;

impl ChangeLog {
    /// Parses the query string. A page token is valid only for the same `object`.
    pub fn parse(query: Option<&str>, object: &str) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("claim_changes", query)?;
        Self::new("claim_changes", object, &parameters, ())
    }
}

impl PageKey for ChangeLogKey {
    fn to_text(&self) -> String {
        format!("{} {}", self.revision, self.name)
    }

    fn from_text(text: &str) -> Option<Self> {
        let (revision, name) = text.split_once(' ')?;
        Some(Self {
            revision: revision.parse().ok()?,
            name: Name::new(name).ok()?,
        })
    }
}

/// Parameters of `event_list`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventList {
    /// The read's consistency options.
    pub reading: Reading,
    /// The parameter `after`: the event after which the page starts. By default the page starts at the oldest event.
    pub after: EventId,
    /// The parameter `limit`: the maximum number of events on the page.
    pub limit: u64,
}

impl EventList {
    /// Parses the query string.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("event_list", query)?;
        let after = parameters
            .text("after")
            .map(|text| parse_event_id(text, "after"));
        Ok(Self {
            reading: parameters.read_consistency(),
            after: after.transpose()?.unwrap_or(EventId::end_of(0)),
            limit: parameters.limit(),
        })
    }
}

/// Parameters of `lookup_show`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lookup {
    /// The read's consistency options.
    pub reading: Reading,
    /// The parameter `space`: the address space to search. Defaults to `default`.
    pub space: Name,
    /// The parameter `at`: the past revision or time to look up. `None` means the present.
    pub at: Option<Moment>,
}

impl Lookup {
    /// Parses the query string.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("lookup_show", query)?;
        Ok(Self {
            reading: parameters.read_consistency(),
            space: parse_space_parameter(&parameters)?,
            at: parameters.parse_value("at", parse_moment)?,
        })
    }
}

fn parse_moment(text: &str) -> Result<Moment, parse::ParseError> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        parse::whole_number(text, 0, JSON_SAFE_INTEGER_MAX).map(Moment::Revision)
    } else {
        parse::time(text).map(Moment::Time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookup_at_accepts_a_revision_or_a_time() {
        let at = |text: &str| Lookup::parse(Some(&format!("at={text}"))).map(|lookup| lookup.at);
        let table = [
            ("17", Moment::Revision(17)),
            ("0", Moment::Revision(0)),
            ("2026-03-01T12:00:00Z", Moment::Time(1_772_366_400_000)),
            (
                "2026-03-01T13:00:00.5%2B01:00",
                Moment::Time(1_772_366_400_500),
            ),
        ];
        for (text, expected) in table {
            assert_eq!(at(text), Ok(Some(expected)), "{text}");
        }
        for bad in ["", "-1", "yesterday", "2026-03-01", "99999999999999999999"] {
            let problem = at(bad).unwrap_err();
            assert_eq!(problem.facts["parameter"], "at", "{bad:?}");
        }
        assert_eq!(Lookup::parse(None).unwrap().at, None);
    }

    #[test]
    fn history_key_round_trips_through_its_page_token() {
        let keys = [
            HistoryKey::Ended(7),
            HistoryKey::Held {
                tenant: Name::new("acme").unwrap(),
                pool: Name::new("p").unwrap(),
                cidr: "2001:db8::/64".parse().unwrap(),
            },
        ];
        for key in keys {
            assert_eq!(HistoryKey::from_text(&key.to_text()), Some(key));
        }
        for bad in [
            "",
            "e",
            "e x",
            "e 1 2",
            "h a b",
            "h a b c",
            "x 1",
            "h a b 10.0.0.0/24 z",
        ] {
            assert_eq!(HistoryKey::from_text(bad), None, "{bad:?}");
        }
        for (query, parameter) in [("cidr=x", "cidr"), ("claim=", "claim"), ("at=1", "at")] {
            let problem = HistoryList::parse(Some(query), None).unwrap_err();
            assert_eq!(problem.facts["parameter"], parameter, "{query}");
        }
    }
}

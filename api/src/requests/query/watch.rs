//! Query parameters of a watch (`event_watch` and `event_watch_all`): filters and the resume position.

use ipam_types::name::Name;
use ipam_types::view::EventId;
use ipam_types::watch::EventFilter;

use super::parameters::QueryParameters;
use crate::parse::{self, ParseError};
use crate::problem::Problem;
use crate::scalar::JSON_SAFE_INTEGER_MAX;

/// Parameters of `event_watch` and `event_watch_all`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watch {
    /// The filter that an event must match.
    pub filter: EventFilter,
    /// `fromRevision`: start after this revision. If absent, only new events are sent.
    pub from_revision: Option<u64>,
    /// The watch's tenant and filters as text. Two watches with the same identity send identical events, so they can
    /// share the encoded events.
    pub identity: String,
}

impl Watch {
    /// Parses the query string for the events of one tenant, or of all.
    pub fn parse(query: Option<&str>, tenant: Option<&Name>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("event_watch", query)?;
        let scope = tenant.map_or("", Name::as_str);
        Ok(Self {
            filter: EventFilter {
                tenant: tenant.cloned(),
                kind: parameters.enum_value("kind"),
                pool: parameters.parse_value("pool", parse::name)?,
                owner: parameters.parse_value("owner", parse::owner)?,
                labels: parameters.label_selector()?,
            },
            from_revision: parameters.number("fromRevision"),
            identity: format!("{scope}\n{}", parameters.canonical_filters().join("\n")),
        })
    }

    /// The event after which to start: `Last-Event-ID`, or else `fromRevision`; `None` without either.
    ///
    /// # Errors
    /// `invalid_parameter` if `Last-Event-ID` is not an event id.
    pub fn after(&self, last_event_id: Option<&str>) -> Result<Option<EventId>, Problem> {
        match last_event_id {
            Some(text) => parse_event_id(text, "Last-Event-ID").map(Some),
            None => Ok(self.from_revision.map(EventId::end_of)),
        }
    }
}

/// Parses an event position: `revision.ordinal`, or `revision` for the end of that revision.
pub(super) fn parse_event_id(text: &str, parameter: &str) -> Result<EventId, Problem> {
    let number = |part: &str, max: u64| {
        parse::whole_number(part, 0, max).map_err(|_| {
            let allowed = "the id of an event: revision.ordinal, or a revision";
            ParseError::new(text, allowed).into_parameter_problem(parameter)
        })
    };
    match text.split_once('.') {
        None => Ok(EventId::end_of(number(text, JSON_SAFE_INTEGER_MAX)?)),
        Some((revision, ordinal)) => Ok(EventId {
            revision: number(revision, JSON_SAFE_INTEGER_MAX)?,
            ordinal: u32::try_from(number(ordinal, u64::from(u32::MAX))?).unwrap_or(u32::MAX),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event_id(revision: u64, ordinal: u32) -> EventId {
        EventId { revision, ordinal }
    }

    #[test]
    fn watch_resumes_after_the_last_seen_event() {
        let watch = Watch::parse(Some("fromRevision=5&kind=Pool"), None).unwrap();
        let table = [
            (None, event_id(5, u32::MAX)),
            (Some("7.3"), event_id(7, 3)),
            (Some("7"), event_id(7, u32::MAX)),
            (Some("0.0"), event_id(0, 0)),
        ];
        for (last, expected) in table {
            assert_eq!(watch.after(last), Ok(Some(expected)), "{last:?}");
        }
        for bad in [
            "",
            ".",
            "7.",
            ".3",
            "7.3.1",
            "-1",
            "7.4294967296",
            "x",
            " 7",
        ] {
            let problem = watch.after(Some(bad)).unwrap_err();
            assert_eq!(problem.facts["parameter"], "Last-Event-ID", "{bad:?}");
        }
        let now = Watch::parse(None, None).unwrap();
        assert_eq!(now.after(None), Ok(None));
    }

    #[test]
    fn watch_identity_depends_only_on_tenant_and_filters() {
        let tenant = Name::new("acme").unwrap();
        let identity = |query: &str, tenant| Watch::parse(Some(query), tenant).unwrap().identity;
        let first = identity("kind=Claim&pool=p", Some(&tenant));
        assert_eq!(
            first,
            identity("pool=p&fromRevision=9&kind=Claim", Some(&tenant))
        );
        for other in [
            identity("kind=Claim&pool=p", None),
            identity("kind=Claim", Some(&tenant)),
        ] {
            assert_ne!(first, other);
        }
        for (query, parameter) in [
            ("kind=claim", "kind"),
            ("fromRevision=x", "fromRevision"),
            ("pool=", "pool"),
            ("owner=", "owner"),
            ("labelSelector=,", "labelSelector"),
            ("limit=1", "limit"),
        ] {
            let problem = Watch::parse(Some(query), None).unwrap_err();
            assert_eq!(problem.facts["parameter"], parameter, "{query}");
        }
    }
}

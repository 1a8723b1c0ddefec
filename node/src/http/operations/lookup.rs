//! Who has an address, or had it.

use std::collections::BTreeSet;

use allocator::State;
use allocator::answer::Rejection;
use allocator::filter::PoolFilter;
use allocator::history::{Moment, PastError};
use allocator::name::Name;
use allocator::prefix::Prefix;
use allocator::view::LookupView;
use api::problem::{Problem, Viewer};
use api::requests::{path, query};
use api::scalar::Time;
use api::views::Lookup;
use hyper::StatusCode;

use crate::http::answer::{self, Answered, Failure};
use crate::http::call::Call;
use crate::http::read::{read, read_reached};
use crate::http::server::Server;

pub(super) async fn lookup_show(server: &Server, call: Call) -> Answered {
    let (tenant, cidr) = (call.path_name("tenant")?, path::block(call.path("cidr"))?);
    let lookup = query::Lookup::parse(call.query())?;
    let viewer = Viewer::Tenant(&tenant);
    if let Some(at) = lookup.at {
        return past(server, &call, &tenant, cidr, &lookup, at).await;
    }
    let ((view, others), stamp) = read(server, &call, lookup.reading, viewer, |state| {
        let view = state.lookup(&tenant, &lookup.space, cidr)?;
        let others = elsewhere(state, &tenant, &lookup.space, cidr)?;
        Ok((view, others))
    })
    .await?;
    let mut document = Lookup::of(&view, &lookup.space, viewer, stamp.revision);
    let others = others.iter();
    document.elsewhere = others
        .map(|(space, view)| Lookup::of(view, space, viewer, stamp.revision))
        .collect();
    Ok(answer::json(StatusCode::OK, &document, stamp))
}

/// Most pools among which other spaces are looked for, and most of these that are shown.
const ELSEWHERE_MAX: (usize, usize) = (64, 16);

/// The same address in the tenant's other spaces.
fn elsewhere(
    state: &State,
    tenant: &Name,
    asked: &Name,
    cidr: Prefix,
) -> Result<Vec<(Name, LookupView)>, Rejection> {
    let filter = PoolFilter {
        contains: Some(cidr.first()),
        ..PoolFilter::default()
    };
    let pools = state.pools(tenant, &filter, None, ELSEWHERE_MAX.0)?.items;
    let spaces: BTreeSet<Name> = pools.into_iter().map(|pool| pool.space).collect();
    let others = spaces.into_iter().filter(|space| space != asked);
    let mut found = Vec::new();
    for space in others.take(ELSEWHERE_MAX.1) {
        let view = state.lookup(tenant, &space, cidr)?;
        if !view.pools.is_empty() {
            found.push((space, view));
        }
    }
    Ok(found)
}

/// A revision that this node has not applied yet is waited for.
async fn past(
    server: &Server,
    call: &Call,
    tenant: &Name,
    cidr: Prefix,
    lookup: &query::Lookup,
    at: Moment,
) -> Answered {
    let viewer = Viewer::Tenant(tenant);
    let reached = match at {
        Moment::Revision(revision) => Some(revision),
        Moment::Time(_) => None,
    };
    let (past, stamp) = read_reached(server, call, lookup.reading, reached, viewer, |state| {
        let look = |at| state.lookup_at(tenant, &lookup.space, cidr, at);
        let from = call.admitted.sees_from(state);
        Ok(look(at).and_then(|mut past| {
            if past.revision < from {
                // Before its tenant was made, a role sees what the tenant began with: nothing.
                past.lookup = look(Moment::Revision(from))?.lookup;
            }
            Ok(past)
        }))
    })
    .await?;
    let past = past.map_err(|error| {
        let problem = match error {
            PastError::Compacted(compacted) => Problem::past_compacted(
                match at {
                    Moment::Revision(revision) => format!("revision {revision}"),
                    Moment::Time(ms) => Time(ms).to_string(),
                },
                compacted.oldest,
            ),
            PastError::NotReached(present) => Problem::invalid_parameter(
                "at",
                "is above the present revision",
                format_args!("a revision up to {present}, or a time"),
            ),
            PastError::Refused(rejection) => {
                Problem::from_rejection(&rejection, stamp.revision, viewer)
            }
        };
        Failure::at(problem, stamp)
    })?;
    Ok(answer::json(
        StatusCode::OK,
        &Lookup::of(&past.lookup, &lookup.space, viewer, past.revision),
        stamp,
    ))
}

//! The HTTP handler that looks up who holds an address, now or at a past revision or time.

use std::collections::BTreeSet;

use allocator::State;
use allocator::memory::PAGE_VIEW_BYTES;
use api::problem::{Problem, Viewer};
use api::requests::{path, query};
use api::scalar::Time;
use api::views::{Lookup, redated_warning};
use hyper::StatusCode;
use ipam_types::answer::Rejection;
use ipam_types::filter::PoolFilter;
use ipam_types::history::{Moment, PastError, PastView};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::LookupView;

use crate::http::answer::{self, HandlerError, HandlerResult};
use crate::http::budget::OBJECT_RESERVATION_BYTES;
use crate::http::call::ApiRequest;
use crate::http::page_size::total_view_bytes;
use crate::http::read::{read_state, read_state_min_revision};
use crate::http::server::Server;
use crate::replica::time_ahead_warning;

pub(super) async fn lookup_show(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, cidr) = (
        call.parse_path_name("tenant")?,
        path::block(call.path_parameter("cidr"))?,
    );
    let lookup = query::Lookup::parse(call.query())?;
    let viewer = Viewer::Tenant(&tenant);
    if let Some(at) = lookup.at {
        return lookup_in_history(server, &call, &tenant, cidr, &lookup, at).await;
    }
    let ((view, others), stamp) = read_state(server, &call, lookup.reading, viewer, |state| {
        let view = state.lookup(&tenant, &lookup.space, cidr)?;
        let others = lookup_in_other_spaces(state, &tenant, &lookup.space, cidr)?;
        Ok((view, others))
    })
    .await?;
    let mut document = Lookup::of(&view, &lookup.space, viewer, stamp.revision);
    let others = others.iter();
    document.elsewhere = others
        .map(|(space, view)| Lookup::of(view, space, viewer, stamp.revision))
        .collect();
    Ok(answer::json_response(StatusCode::OK, &document, stamp))
}

/// The limits for looking up an address in other spaces: the maximum number of pools searched, and of spaces shown.
const OTHER_SPACES_SEARCH_LIMITS: (usize, usize) = (64, 16);

/// Looks up `cidr` in the tenant's spaces other than `asked`, and returns each space that has it, with the result.
fn lookup_in_other_spaces(
    state: &State,
    tenant: &Name,
    asked: &Name,
    cidr: Prefix,
) -> Result<Vec<(Name, LookupView)>, Rejection> {
    let spaces = spaces_containing_address(state, tenant, cidr)?;
    let others = spaces.into_iter().filter(|space| space != asked);
    let mut found = Vec::new();
    for space in others.take(OTHER_SPACES_SEARCH_LIMITS.1) {
        let view = state.lookup(tenant, &space, cidr)?;
        if !view.pools.is_empty() {
            found.push((space, view));
        }
    }
    Ok(found)
}

/// The spaces in which a pool of the tenant contains the address.
fn spaces_containing_address(
    state: &State,
    tenant: &Name,
    cidr: Prefix,
) -> Result<BTreeSet<Name>, Rejection> {
    let filter = PoolFilter {
        contains: Some(cidr.first()),
        ..PoolFilter::default()
    };
    let (mut spaces, mut after) = (Vec::new(), None);
    loop {
        let page = state.lists().pools(
            tenant,
            &filter,
            after.as_ref(),
            OTHER_SPACES_SEARCH_LIMITS.0 - spaces.len(),
        )?;
        let has_large_pools = total_view_bytes(&page.items) >= PAGE_VIEW_BYTES;
        spaces.extend(page.items.into_iter().map(|pool| pool.space));
        after = page.next;
        if after.is_none() || !has_large_pools || spaces.len() >= OTHER_SPACES_SEARCH_LIMITS.0 {
            return Ok(spaces.into_iter().collect());
        }
    }
}

/// Looks up who held `cidr` at the revision or time `at`. Waits for a revision that this node has not applied yet.
async fn lookup_in_history(
    server: &Server,
    call: &ApiRequest,
    tenant: &Name,
    cidr: Prefix,
    lookup: &query::Lookup,
    at: Moment,
) -> HandlerResult {
    let viewer = Viewer::Tenant(tenant);
    let reached = match at {
        Moment::Revision(revision) => Some(revision),
        Moment::Time(_) => None,
    };
    let ahead_ms = server.replica().state_time_ahead_ms();
    let (seen, stamp) = read_state_min_revision(
        server,
        call,
        lookup.reading,
        reached,
        OBJECT_RESERVATION_BYTES,
        viewer,
        |state| {
            let from = call.authorization.first_visible_revision(state);
            let found = historical_lookup_views(state, tenant, &lookup.space, cidr, (at, from));
            let warning = match at {
                Moment::Time(at_ms) => wrong_timestamp_warning(state, at_ms, ahead_ms),
                Moment::Revision(_) => None,
            };
            let is_lost = reached.is_some_and(|it| state.restore_that_lost(it).is_some());
            Ok((
                found,
                Time(state.history_reach().since_ms),
                warning,
                is_lost,
            ))
        },
    )
    .await?;
    let (found, since, warning, is_lost) = seen;
    let (past, others) = found.map_err(|error| {
        let problem = match error {
            PastError::Compacted(compacted) => {
                let moment = match at {
                    Moment::Revision(revision) => format!("revision {revision}"),
                    Moment::Time(ms) => Time(ms).to_string(),
                };
                let mut problem = Problem::past_compacted(&moment, compacted.oldest);
                problem.detail = if is_lost || matches!(at, Moment::Time(ms) if ms > since.0) {
                    format!("The holder at {moment} is unknown: the cluster was restored from an older backup, and had not recovered this address yet.")
                } else {
                    format!("{} The history reaches back to {since}.", problem.detail)
                };
                problem.with("historySince", since.to_string())
            }
            PastError::NotReached(present) => Problem::invalid_parameter(
                "at",
                "is above the current revision",
                format_args!("a revision up to {present}, or a time"),
            ),
            PastError::Refused(rejection) => {
                Problem::from_rejection(&rejection, stamp.revision, viewer)
            }
        };
        HandlerError::with_revision_headers(problem, stamp)
    })?;
    let shown = |view, space| Lookup::of(view, space, viewer, past.revision);
    let mut document = Lookup {
        elsewhere: others
            .iter()
            .map(|(space, view)| shown(view, space))
            .collect(),
        history_since: Some(since),
        warning,
        ..shown(&past.lookup, &lookup.space)
    };
    if matches!(at, Moment::Time(ms) if ms < since.0) {
        document.values_unknown = true;
        document.warn(format!(
            "The history begins at {since}. Who used the address before that is unknown."
        ));
    }
    if let Some(at) = past.values_unknown_before_ms.map(Time) {
        document.warn_of_unknown_values(&format!(
            "the holder or its pool was changed at {at}, before state version 6"
        ));
    }
    Ok(answer::json_response(StatusCode::OK, &document, stamp))
}

/// Returns the block's holder at the moment `at`, in the space `asked` and in the tenant's other spaces. The caller may
/// see only revisions from `from` on.
fn historical_lookup_views(
    state: &State,
    tenant: &Name,
    asked: &Name,
    cidr: Prefix,
    (at, from): (Moment, u64),
) -> Result<(PastView, Vec<(Name, LookupView)>), PastError> {
    let mut past = state.lookup_at(tenant, asked, cidr, at)?;
    let mut at = at;
    if past.revision < from {
        // Look up the first visible revision instead, because an access role in a tenant may see nothing from before
        // that tenant was created.
        at = Moment::Revision(from);
        past = PastView {
            revision: past.revision,
            ..state.lookup_at(tenant, asked, cidr, at)?
        };
    }
    // The pools that contained the address may have been deleted, and the tenant too. So ignore an error, and add the
    // spaces from the history.
    let mut spaces = spaces_containing_address(state, tenant, cidr).unwrap_or_default();
    spaces.extend(state.former_spaces(tenant, cidr, OTHER_SPACES_SEARCH_LIMITS.0));
    let others = spaces.into_iter().filter(|space| space != asked);
    let found = others.filter_map(|space| {
        let view = state.lookup_at(tenant, &space, cidr, at).ok()?;
        past.values_unknown_before_ms = past
            .values_unknown_before_ms
            .max(view.values_unknown_before_ms);
        (!view.lookup.pools.is_empty()).then_some((space, view.lookup))
    });
    let found = found.take(OTHER_SPACES_SEARCH_LIMITS.1).collect();
    Ok((past, found))
}

/// Returns a warning if the events around `at_ms` may have wrong timestamps.
fn wrong_timestamp_warning(state: &State, at_ms: u64, ahead_ms: Option<u64>) -> Option<String> {
    if let Some(warning) = ahead_ms.and_then(time_ahead_warning) {
        return Some(format!("The answer may be wrong: {warning}"));
    }
    state.uncertain_correction(at_ms).map(redated_warning)
}

//! HTTP handlers for allocations: the blocks held by claims, child pools and reservations.

use api::problem::{Problem, Viewer};
use api::requests::query::{AllocationList, Consistency, InSpace, Mutation};
use api::requests::{AllocationReclaim, path};
use api::views::Allocation;
use hyper::StatusCode;

use crate::http::answer::{self, HandlerError, HandlerResult};
use crate::http::call::ApiRequest;
use crate::http::observe::count_and_log_claim_outcome;
use crate::http::read::{ALLOCATIONS_PER_LOCK, read_page, read_state};
use crate::http::server::Server;
use crate::http::write::propose_command;

pub(super) async fn allocation_list(server: &Server, call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let list = AllocationList::parse(call.query(), &tenant)?;
    let viewer = Viewer::Tenant(&tenant);
    let page = read_page(
        server,
        &call,
        &list,
        viewer,
        ALLOCATIONS_PER_LOCK,
        |lists, after, limit| lists.allocations(&tenant, &list.filter, after, limit),
    )
    .await?;
    Ok(answer::list_response(page, |view| {
        Allocation::of(view, viewer)
    }))
}

pub(super) async fn allocation_show(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, cidr) = (
        call.parse_path_name("tenant")?,
        path::block(call.path_parameter("cidr"))?,
    );
    let InSpace { reading, space } = InSpace::parse(call.query())?;
    let viewer = Viewer::Tenant(&tenant);
    let (view, stamp) = read_state(server, &call, reading, viewer, |state| {
        state.allocation(&tenant, &space, cidr)
    })
    .await?;
    Ok(answer::json_response(
        StatusCode::OK,
        &Allocation::of(&view, viewer),
        stamp,
    ))
}

pub(super) async fn allocation_reclaim(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let command = AllocationReclaim::parse(&body, &tenant)?;
    let written = propose_command(server, &call, command, dry_run).await?;
    if let (Ok(outcome), false) = (&written.answer.result, dry_run) {
        count_and_log_claim_outcome(server, &call, outcome, written.answer.revision);
    }
    written.to_response(Viewer::Tenant(&tenant))
}

/// Refuses to delete an allocation directly. The response names what to delete instead.
pub(super) async fn allocation_delete(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, cidr) = (
        call.parse_path_name("tenant")?,
        path::block(call.path_parameter("cidr"))?,
    );
    let InSpace { mut reading, space } = InSpace::parse_mutation(call.query())?;
    reading.consistency = Consistency::Local;
    let viewer = Viewer::Tenant(&tenant);
    let (view, stamp) = read_state(server, &call, reading, viewer, |state| {
        state.allocation(&tenant, &space, cidr)
    })
    .await?;
    Err(HandlerError::with_revision_headers(
        Problem::delete_the_claim(&Allocation::of(&view, viewer)),
        stamp,
    ))
}

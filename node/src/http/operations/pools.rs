//! HTTP handlers that create, read, edit and delete pools.

use api::headers::IF_REVISION;
use api::problem::{Problem, Viewer};
use api::requests::query::{self, Mutation, PoolCreation, PoolDelete, PoolList, Reading};
use api::requests::{PoolCreate, PoolPatch};
use api::scalar::{Cidr, Decimal};
use api::views::{Free, Pool, PoolCells, PoolMap, PoolTree};
use hyper::StatusCode;
use ipam_types::answer::Rejection;
use ipam_types::command::Command;

use crate::http::answer::{self, HandlerError, HandlerResult};
use crate::http::budget::estimate_bulk_response_bytes;
use crate::http::call::ApiRequest;
use crate::http::observe::count_and_log_claim_outcome;
use crate::http::page_size::page_limit_to_usize;
use crate::http::read::{POOLS_PER_LOCK, read_page, read_state, read_state_min_revision};
use crate::http::server::Server;
use crate::http::write::propose_command;

pub(super) async fn pool_create(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let PoolCreation { dry_run, recovery } = PoolCreation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let command = match PoolCreate::parse(&body, &tenant)? {
        Command::PoolCreate(spec) if recovery => Command::PoolRecover(spec),
        command => command,
    };
    propose_command(server, &call, command, dry_run)
        .await?
        .to_response(Viewer::Tenant(&tenant))
}

pub(super) async fn pool_list(server: &Server, call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let list = PoolList::parse(call.query(), &tenant)?;
    let page = read_page(
        server,
        &call,
        &list,
        Viewer::Tenant(&tenant),
        POOLS_PER_LOCK,
        |lists, after, limit| lists.pools(&tenant, &list.filter, after, limit),
    )
    .await?;
    Ok(answer::list_response(page, |view| Pool::from(view)))
}

pub(super) async fn pool_show(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, name) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("pool")?,
    );
    let reading = Reading::parse(call.query())?;
    let (pool, stamp) = read_state(server, &call, reading, Viewer::Tenant(&tenant), |state| {
        state.pool(&tenant, &name)
    })
    .await?;
    Ok(answer::json_response(
        StatusCode::OK,
        &Pool::from(&pool),
        stamp,
    ))
}

pub(super) async fn pool_edit(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let (tenant, pool) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("pool")?,
    );
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let if_revision = call.parse_revision_header(IF_REVISION)?;
    let body = call.read_json_body(server.limits()).await?;
    let command = PoolPatch::parse(&body, &tenant, &pool, if_revision)?;
    propose_command(server, &call, command, dry_run)
        .await?
        .to_response(Viewer::Tenant(&tenant))
}

pub(super) async fn pool_delete(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, pool) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("pool")?,
    );
    let removal = PoolDelete::parse(call.query())?;
    let if_revision = call.parse_revision_header(IF_REVISION)?;
    let command = removal.command(tenant.clone(), pool, if_revision);
    let written = propose_command(server, &call, command, removal.dry_run).await?;
    if let (Ok(outcome), false) = (&written.answer.result, removal.dry_run) {
        count_and_log_claim_outcome(server, &call, outcome, written.answer.revision);
    }
    written.to_response(Viewer::Tenant(&tenant))
}

pub(super) async fn pool_free(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, pool) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("pool")?,
    );
    let free = query::Free::parse(call.query())?;
    let length = free.prefix_length;
    let ((family, blocks, count), stamp) = read_state(
        server,
        &call,
        free.reading,
        Viewer::Tenant(&tenant),
        |state| {
            let family = state.pool_family(&tenant, &pool)?;
            let (blocks, count) = if free.count {
                let count = state.free_count(&tenant, &pool, length)?;
                (Vec::new(), Some(count))
            } else {
                let limit = page_limit_to_usize(free.limit);
                (state.free_blocks(&tenant, &pool, length, limit)?, None)
            };
            Ok((family, blocks, count))
        },
    )
    .await?;
    free.require_length_of(family)
        .map_err(|problem| HandlerError::with_revision_headers(problem, stamp))?;
    let document = Free {
        items: blocks.into_iter().map(Cidr).collect(),
        count: count.map(Decimal),
        revision: stamp.revision,
    };
    Ok(answer::json_response(StatusCode::OK, &document, stamp))
}

pub(super) async fn pool_map(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, pool) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("pool")?,
    );
    let wanted = query::Map::parse(call.query())?;
    let viewer = Viewer::Tenant(&tenant);
    let (map, stamp) = read_state(server, &call, wanted.reading, viewer, |state| {
        let fits = wanted.require_family(state.pool_family(&tenant, &pool)?);
        match fits {
            Ok(()) => {
                let (length, from) = (wanted.prefix_length, wanted.from);
                let limit = page_limit_to_usize(wanted.limit);
                state.map(&tenant, &pool, length, from, limit).map(Ok)
            }
            Err(problem) => Ok(Err(problem)),
        }
    })
    .await?;
    let map = map.map_err(|problem| HandlerError::with_revision_headers(problem, stamp))?;
    let document = PoolMap::of(&map, viewer, stamp.revision);
    Ok(answer::json_response(StatusCode::OK, &document, stamp))
}

pub(super) async fn pool_cells(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, pool) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("pool")?,
    );
    let wanted = query::Cells::parse(call.query())?;
    let viewer = Viewer::Tenant(&tenant);
    let (grid, stamp) = read_state(server, &call, wanted.reading, viewer, |state| {
        match state.cells(&tenant, &pool, wanted.within, wanted.prefix_length) {
            Err(Rejection::InvalidField(fields)) if !fields.is_empty() => {
                let wrong = &fields[0];
                Ok(Err(Problem::invalid_parameter(
                    &wrong.field,
                    &wrong.problem,
                    &wrong.allowed,
                )))
            }
            other => other.map(Ok),
        }
    })
    .await?;
    let grid = grid.map_err(|problem| HandlerError::with_revision_headers(problem, stamp))?;
    let document = PoolCells::of(grid, stamp.revision);
    Ok(answer::json_response(StatusCode::OK, &document, stamp))
}

pub(super) async fn pool_tree(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, pool) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("pool")?,
    );
    let reading = Reading::parse(call.query())?;
    let viewer = Viewer::Tenant(&tenant);
    let bytes = estimate_bulk_response_bytes(server.replica().applied());
    let (tree, stamp) =
        read_state_min_revision(server, &call, reading, None, bytes, viewer, |state| {
            state.tree(&tenant, &pool)
        })
        .await?;
    Ok(answer::json_response(
        StatusCode::OK,
        &PoolTree::of(&tree, viewer, stamp.revision),
        stamp,
    ))
}

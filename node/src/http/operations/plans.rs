//! HTTP handlers that change the address plan, free aliases, and grow, hand over, rename and move claims.

use api::problem::{Code, Problem, Viewer};
use api::requests::query::Mutation;
use api::requests::{
    ClaimGrow, ClaimHandover, ClaimMove, ClaimRename, PlanTarget, PoolInsert, PoolMerge, PoolMove,
    PoolRename, PoolResize, PoolSplit,
};
use ipam_types::command::Command;
use ipam_types::name::Name;

use crate::http::answer::HandlerResult;
use crate::http::call::ApiRequest;
use crate::http::server::Server;
use crate::http::write::propose_command;

pub(super) async fn pool_resize(server: &Server, call: ApiRequest) -> HandlerResult {
    handle_pool_restructure(server, call, PoolResize::parse).await
}

pub(super) async fn pool_split(server: &Server, call: ApiRequest) -> HandlerResult {
    handle_pool_restructure(server, call, PoolSplit::parse).await
}

pub(super) async fn pool_merge(server: &Server, call: ApiRequest) -> HandlerResult {
    handle_pool_restructure(server, call, PoolMerge::parse).await
}

pub(super) async fn pool_move(server: &Server, call: ApiRequest) -> HandlerResult {
    handle_pool_restructure(server, call, PoolMove::parse).await
}

pub(super) async fn pool_insert(server: &Server, call: ApiRequest) -> HandlerResult {
    handle_pool_restructure(server, call, PoolInsert::parse).await
}

pub(super) async fn pool_rename(server: &Server, call: ApiRequest) -> HandlerResult {
    handle_pool_restructure(server, call, PoolRename::parse).await
}

pub(super) async fn alias_delete(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, alias) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("name")?,
    );
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let command = Command::AliasDelete {
        tenant: tenant.clone(),
        alias,
    };
    let written = propose_command(server, &call, command, dry_run).await?;
    written.to_response(Viewer::Tenant(&tenant))
}

pub(super) async fn claim_grow(server: &Server, call: ApiRequest) -> HandlerResult {
    handle_claim_restructure(server, call, ClaimGrow::parse).await
}

pub(super) async fn claim_handover(server: &Server, call: ApiRequest) -> HandlerResult {
    handle_claim_restructure(server, call, ClaimHandover::parse).await
}

pub(super) async fn claim_rename(server: &Server, call: ApiRequest) -> HandlerResult {
    handle_claim_restructure(server, call, ClaimRename::parse).await
}

pub(super) async fn claim_move(server: &Server, call: ApiRequest) -> HandlerResult {
    handle_claim_restructure(server, call, ClaimMove::parse).await
}

async fn handle_pool_restructure(
    server: &Server,
    mut call: ApiRequest,
    parse: fn(&[u8], PlanTarget) -> Result<Command, Problem>,
) -> HandlerResult {
    let (tenant, pool) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("pool")?,
    );
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let target = PlanTarget {
        tenant: tenant.clone(),
        pool,
        dry_run,
    };
    let written = propose_command(server, &call, parse(&body, target)?, dry_run).await?;
    written.to_response(Viewer::Tenant(&tenant)).map_err(|mut failure| {
        if failure.problem.known_code() == Some(Code::RevisionMismatch) {
            let advice = " An affected pool or claim has changed since the preview. Preview the change again.";
            failure.problem.detail.push_str(advice);
        }
        failure
    })
}

async fn handle_claim_restructure(
    server: &Server,
    mut call: ApiRequest,
    parse: fn(&[u8], &Name, &Name) -> Result<Command, Problem>,
) -> HandlerResult {
    let (tenant, name) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("claim")?,
    );
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let written = propose_command(server, &call, parse(&body, &tenant, &name)?, dry_run).await?;
    written.to_response(Viewer::Tenant(&tenant))
}

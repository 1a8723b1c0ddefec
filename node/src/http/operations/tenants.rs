//! HTTP handlers that create, read, edit and delete tenants.

use api::headers::IF_REVISION;
use api::problem::Viewer;
use api::requests::query::{Mutation, Reading, TenantList};
use api::requests::{TenantCreate, TenantPatch};
use api::views::Tenant;
use hyper::StatusCode;
use ipam_types::command::Command;

use crate::http::access::CallerIdentity;
use crate::http::answer::{self, HandlerResult};
use crate::http::call::ApiRequest;
use crate::http::read::{POOLS_PER_LOCK, read_page, read_state};
use crate::http::server::Server;
use crate::http::write::propose_command;

pub(super) async fn tenant_create(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let command = TenantCreate::parse(&body)?;
    propose_command(server, &call, command, dry_run)
        .await?
        .to_response(Viewer::Admin)
}

pub(super) async fn tenant_list(server: &Server, call: ApiRequest) -> HandlerResult {
    let list = TenantList::parse(call.query())?;
    let identity = call.authorization.identity.as_deref();
    let seen = identity
        .filter(|_| !server.access().allows_anonymous())
        .and_then(CallerIdentity::tenants);
    let page = read_page(
        server,
        &call,
        &list,
        Viewer::Admin,
        POOLS_PER_LOCK,
        |lists, after, limit| {
            let state = lists.state();
            Ok(match &seen {
                Some(seen) => state.tenants_among(seen, &list.filter, after, limit),
                None => state.tenants(&list.filter, after, limit),
            })
        },
    )
    .await?;
    Ok(answer::list_response(page, |view| Tenant::from(view)))
}

pub(super) async fn tenant_show(server: &Server, call: ApiRequest) -> HandlerResult {
    let name = call.parse_path_name("tenant")?;
    let reading = Reading::parse(call.query())?;
    let (tenant, stamp) = read_state(server, &call, reading, Viewer::Admin, |state| {
        state.tenant(&name)
    })
    .await?;
    Ok(answer::json_response(
        StatusCode::OK,
        &Tenant::from(&tenant),
        stamp,
    ))
}

pub(super) async fn tenant_edit(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let if_revision = call.parse_revision_header(IF_REVISION)?;
    let command = TenantPatch::parse(&body, &tenant)?.if_revision(if_revision);
    propose_command(server, &call, command, dry_run)
        .await?
        .to_response(Viewer::Admin)
}

pub(super) async fn tenant_delete(server: &Server, call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let if_revision = call.parse_revision_header(IF_REVISION)?;
    let command = Command::TenantDelete { tenant }.if_revision(if_revision);
    propose_command(server, &call, command, dry_run)
        .await?
        .to_response(Viewer::Admin)
}

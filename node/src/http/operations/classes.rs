//! HTTP handlers that create, read, edit and delete classes.

use api::headers::IF_REVISION;
use api::problem::Viewer;
use api::requests::query::{ClassList, Mutation, Reading};
use api::requests::{ClassCreate, ClassPatch};
use api::views::Class;
use hyper::StatusCode;
use ipam_types::command::Command;

use crate::http::answer::{self, HandlerResult};
use crate::http::call::ApiRequest;
use crate::http::read::{POOLS_PER_LOCK, read_page, read_state};
use crate::http::server::Server;
use crate::http::write::propose_command;

pub(super) async fn class_create(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let command = ClassCreate::parse(&body, &tenant)?;
    let written = propose_command(server, &call, command, dry_run).await?;
    written.to_response(Viewer::Tenant(&tenant))
}

pub(super) async fn class_list(server: &Server, call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let list = ClassList::parse(call.query(), &tenant)?;
    let viewer = Viewer::Tenant(&tenant);
    let page = read_page(
        server,
        &call,
        &list,
        viewer,
        POOLS_PER_LOCK,
        |lists, after, limit| lists.classes(&tenant, &list.filter, after, limit),
    )
    .await?;
    Ok(answer::list_response(page, |view| Class::from(view)))
}

pub(super) async fn class_show(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, name) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("class")?,
    );
    let reading = Reading::parse(call.query())?;
    let (class, stamp) = read_state(server, &call, reading, Viewer::Tenant(&tenant), |state| {
        state.class(&tenant, &name)
    })
    .await?;
    Ok(answer::json_response(
        StatusCode::OK,
        &Class::from(&class),
        stamp,
    ))
}

pub(super) async fn class_edit(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let (tenant, name) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("class")?,
    );
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let command = ClassPatch::parse(
        &body,
        &tenant,
        &name,
        call.parse_revision_header(IF_REVISION)?,
    )?;
    let written = propose_command(server, &call, command, dry_run).await?;
    written.to_response(Viewer::Tenant(&tenant))
}

pub(super) async fn class_delete(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, class) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("class")?,
    );
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let command = Command::ClassDelete {
        tenant: tenant.clone(),
        class,
        if_revision: call.parse_revision_header(IF_REVISION)?,
    };
    let written = propose_command(server, &call, command, dry_run).await?;
    written.to_response(Viewer::Tenant(&tenant))
}

//! HTTP handlers that create, read, edit and delete tenants.

use allocator::command::Command;
use api::headers::IF_REVISION;
use api::problem::Viewer;
use api::requests::query::{Mutation, Reading, TenantList};
use api::requests::{TenantCreate, TenantPatch};
use api::views::Tenant;
use hyper::StatusCode;

use crate::http::access::Identity;
use crate::http::answer::{self, Answered};
use crate::http::call::Call;
use crate::http::read::{page_size, read};
use crate::http::server::Server;
use crate::http::write::write;

pub(super) async fn tenant_create(server: &Server, mut call: Call) -> Answered {
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.body(server.limits()).await?;
    let command = TenantCreate::parse(&body)?;
    write(server, &call, command, dry_run)
        .await?
        .reply(Viewer::Admin)
}

pub(super) async fn tenant_list(server: &Server, call: Call) -> Answered {
    let list = TenantList::parse(call.query())?;
    let identity = call.admitted.identity.as_deref();
    let seen = identity
        .filter(|_| !server.access().is_open())
        .and_then(Identity::tenants);
    let (page, stamp) = read(server, &call, list.reading, Viewer::Admin, |state| {
        let (after, limit) = (list.after.as_ref(), page_size(list.limit));
        Ok(match &seen {
            Some(seen) => state.tenants_among(seen, &list.filter, after, limit),
            None => state.tenants(&list.filter, after, limit),
        })
    })
    .await?;
    let next = page.next.map(|key| list.next_page_token(&key));
    Ok(answer::list(
        &page.items,
        |view| Tenant::from(view),
        next,
        stamp,
    ))
}

pub(super) async fn tenant_show(server: &Server, call: Call) -> Answered {
    let name = call.path_name("tenant")?;
    let reading = Reading::parse(call.query())?;
    let (tenant, stamp) = read(server, &call, reading, Viewer::Admin, |state| {
        state.tenant(&name)
    })
    .await?;
    Ok(answer::json(StatusCode::OK, &Tenant::from(&tenant), stamp))
}

pub(super) async fn tenant_edit(server: &Server, mut call: Call) -> Answered {
    let tenant = call.path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.body(server.limits()).await?;
    let if_revision = call.header_revision(IF_REVISION)?;
    let command = TenantPatch::parse(&body, &tenant)?.if_revision(if_revision);
    write(server, &call, command, dry_run)
        .await?
        .reply(Viewer::Admin)
}

pub(super) async fn tenant_delete(server: &Server, call: Call) -> Answered {
    let tenant = call.path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let if_revision = call.header_revision(IF_REVISION)?;
    let command = Command::TenantDelete { tenant }.if_revision(if_revision);
    write(server, &call, command, dry_run)
        .await?
        .reply(Viewer::Admin)
}

//! HTTP handlers that create, read, edit and delete classes.

use allocator::command::Command;
use api::headers::IF_REVISION;
use api::problem::Viewer;
use api::requests::query::{ClassList, Mutation, Reading};
use api::requests::{ClassCreate, ClassPatch};
use api::views::Class;
use hyper::StatusCode;

use crate::http::answer::{self, Answered};
use crate::http::call::Call;
use crate::http::read::{page_size, read};
use crate::http::server::Server;
use crate::http::write::write;

pub(super) async fn class_create(server: &Server, mut call: Call) -> Answered {
    let tenant = call.path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.body(server.limits()).await?;
    let command = ClassCreate::parse(&body, &tenant)?;
    let written = write(server, &call, command, dry_run).await?;
    written.reply(Viewer::Tenant(&tenant))
}

pub(super) async fn class_list(server: &Server, call: Call) -> Answered {
    let tenant = call.path_name("tenant")?;
    let list = ClassList::parse(call.query(), &tenant)?;
    let viewer = Viewer::Tenant(&tenant);
    let (page, stamp) = read(server, &call, list.reading, viewer, |state| {
        state.classes(
            &tenant,
            &list.filter,
            list.after.as_ref(),
            page_size(list.limit),
        )
    })
    .await?;
    let next = page.next.map(|key| list.next_page_token(&key));
    Ok(answer::list(
        &page.items,
        |view| Class::from(view),
        next,
        stamp,
    ))
}

pub(super) async fn class_show(server: &Server, call: Call) -> Answered {
    let (tenant, name) = (call.path_name("tenant")?, call.path_name("class")?);
    let reading = Reading::parse(call.query())?;
    let (class, stamp) = read(server, &call, reading, Viewer::Tenant(&tenant), |state| {
        state.class(&tenant, &name)
    })
    .await?;
    Ok(answer::json(StatusCode::OK, &Class::from(&class), stamp))
}

pub(super) async fn class_edit(server: &Server, mut call: Call) -> Answered {
    let (tenant, name) = (call.path_name("tenant")?, call.path_name("class")?);
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.body(server.limits()).await?;
    let command = ClassPatch::parse(&body, &tenant, &name, call.header_revision(IF_REVISION)?)?;
    let written = write(server, &call, command, dry_run).await?;
    written.reply(Viewer::Tenant(&tenant))
}

pub(super) async fn class_delete(server: &Server, call: Call) -> Answered {
    let (tenant, class) = (call.path_name("tenant")?, call.path_name("class")?);
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let command = Command::ClassDelete {
        tenant: tenant.clone(),
        class,
        if_revision: call.header_revision(IF_REVISION)?,
    };
    let written = write(server, &call, command, dry_run).await?;
    written.reply(Viewer::Tenant(&tenant))
}

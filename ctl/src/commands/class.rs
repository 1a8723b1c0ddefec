//! `ipamctl class`: creates, lists, shows and deletes classes.

use client::Filter;
use ctl_core::args::filter;
use ctl_core::context::Context;
use ctl_core::failure::CliError;

use crate::args::ClassCommand;
use crate::confirm::confirm;

pub(super) async fn run_class_command(
    context: &Context,
    command: ClassCommand,
) -> Result<(), CliError> {
    let (client, tenant) = (&context.client, context.tenant()?);
    match command {
        ClassCommand::Create(create) => {
            let writer = context.writer(create.dry_run);
            let answer = writer.class_create(tenant, &create.request()).await?;
            context.created("class", &answer, create.dry_run)
        }
        ClassCommand::List(asked) => {
            let filter = filter([("labelSelector", asked.selector)]);
            let page = |filter: Filter| async move { client.class_list(tenant, &filter).await };
            context.list(filter, &asked.paging, page).await
        }
        ClassCommand::Show { name } => {
            let answer = client.class_show(tenant, &name).await?;
            context.output.one(&answer.body)
        }
        ClassCommand::Edit(edit) => super::edit::class_edit(context, &edit).await,
        ClassCommand::Delete {
            name,
            if_revision,
            destroy,
        } => {
            let what = format!("class {name} will be deleted");
            confirm(&what, name.as_str(), destroy.is_confirmed()).await?;
            let writer = context.writer(destroy.dry_run);
            let answer = writer.class_delete(tenant, &name, if_revision).await?;
            context.changed("class", &answer, "deleted", destroy.dry_run)
        }
    }
}

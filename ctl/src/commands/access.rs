//! The access control commands: `ipamctl token`, `binding`, `whoami` and `audit`.

use api::requests::{BindingCreate, TokenCreate};
use api::views::{RoleRequest, WhoAmI};
use client::Filter;
use ctl_core::args::{Format, filter};
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output::{self, roles};
use ipam_types::name::Name;

use crate::args::{AuditArguments, BindingCommand, TokenCommand};
use crate::confirm::confirm;

pub(super) async fn run_token_command(
    context: &Context,
    command: TokenCommand,
) -> Result<(), CliError> {
    match command {
        TokenCommand::Create {
            name,
            roles,
            expires_in,
            dry_run,
        } => {
            let roles = roles.requests()?;
            warn_of_all_tenant_roles(context, &roles);
            // Require `--node` for the role `node`: unlike a Kubernetes token, an ipamd token does not itself name a
            // host.
            if roles
                .iter()
                .any(|role| role.role == "node" && role.node.is_none())
            {
                let reason = "a token with the role node is for one host: add --node NAME";
                return Err(CliError::Usage(reason.to_owned()));
            }
            let wanted = TokenCreate {
                name,
                roles,
                expires_in_seconds: expires_in,
                ..TokenCreate::default()
            };
            let answer = context.writer(dry_run).token_create(&wanted).await?;
            let (Some(secret), Format::Table | Format::Wide) =
                (&answer.body.token, context.output.format())
            else {
                return context.created("token", &answer, dry_run);
            };
            output::note("token created; this secret cannot be shown again:");
            output::write(&format!("{secret}\n"))
        }
        TokenCommand::List { paging } => {
            let page = |filter: Filter| async move { context.client.token_list(&filter).await };
            context.list(Filter::new(), &paging, page).await
        }
        TokenCommand::Revoke { name, destroy } => {
            let what = format!("token {name} will be revoked");
            confirm(&what, name.as_str(), destroy.is_confirmed()).await?;
            let answer = context.writer(destroy.dry_run).token_revoke(&name).await?;
            print_warnings(&answer.body.warnings);
            context.changed("token", &answer, "revoked", destroy.dry_run)
        }
    }
}

pub(super) async fn run_binding_command(
    context: &Context,
    command: BindingCommand,
) -> Result<(), CliError> {
    match command {
        BindingCommand::Create {
            name,
            issuer,
            subject,
            group,
            jwt_claim,
            certificate,
            roles,
            dry_run,
        } => {
            let roles = roles.requests()?;
            warn_of_all_tenant_roles(context, &roles);
            let wanted = BindingCreate {
                name,
                issuer,
                subject,
                group,
                jwt_claim,
                certificate,
                roles,
                ..BindingCreate::default()
            };
            let answer = context.writer(dry_run).binding_create(&wanted).await?;
            print_warnings(&answer.body.warnings);
            context.created("binding", &answer, dry_run)
        }
        BindingCommand::List { paging } => {
            let page = |filter: Filter| async move { context.client.binding_list(&filter).await };
            context.list(Filter::new(), &paging, page).await
        }
        BindingCommand::Delete { name, destroy } => {
            let what = format!("binding {name} will be deleted");
            confirm(&what, name.as_str(), destroy.is_confirmed()).await?;
            let answer = context
                .writer(destroy.dry_run)
                .binding_delete(&name)
                .await?;
            print_warnings(&answer.body.warnings);
            context.changed("binding", &answer, "deleted", destroy.dry_run)
        }
    }
}

/// Warns if `--tenant` is given with a role that is valid in all tenants. The user may expect `--tenant` to limit the
/// role, but it does not.
fn warn_of_all_tenant_roles(context: &Context, roles: &[RoleRequest]) {
    let Some(tenant) = context.settings.tenant_flag() else {
        return;
    };
    for RoleRequest { role, .. } in roles
        .iter()
        .filter(|role| role.tenant.is_none() && role.pools.is_empty())
    {
        let limited = if role == "admin" { "operator" } else { role };
        output::note(&format!(
            "warning: the role {role} holds in all tenants, because --tenant does not limit it; for one tenant, use --role {limited}@{tenant}"
        ));
    }
}

fn print_warnings(warnings: &[String]) {
    for warning in warnings {
        output::note(&format!("warning: {warning}"));
    }
}

pub(super) async fn whoami(context: &Context) -> Result<(), CliError> {
    let known = context.client.whoami_show().await?.body;
    let name = known.actor.clone().unwrap_or_default();
    context
        .output
        .document(&known, &name, |_| format_whoami(&known))
}

fn format_whoami(known: &WhoAmI) -> String {
    let who = known.actor.as_deref().unwrap_or("not authenticated");
    let may = match (known.access_control, known.roles.is_empty()) {
        (false, _) => "everything: the cluster has no access control".to_owned(),
        (true, true) => "nothing".to_owned(),
        (true, false) => roles(&known.roles),
    };
    let until = known.expires_at.map(|end| format!("Until: {end}\n"));
    format!(
        "You are: {who}\nYou may: {may}\n{}",
        until.unwrap_or_default()
    )
}

pub(super) async fn run_audit_command(
    context: &Context,
    command: AuditArguments,
) -> Result<(), CliError> {
    let tenant = context.settings.optional_tenant();
    let tenant = tenant.filter(|_| !command.all_tenants);
    let filter = filter([
        ("tenant", tenant.map(Name::to_string)),
        ("who", command.who),
        (
            "since",
            command
                .since
                .map(|time| time.resolve("--since", output::note)),
        ),
    ]);
    let page = |filter: Filter| async move { context.client.change_page(&filter).await };
    super::history::print_history_list(context, filter, &command.paging, page, |items| {
        context.output.list(&items, None)
    })
    .await
}

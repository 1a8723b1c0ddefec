//! The access control commands: `ipamctl token`, `binding`, `whoami` and `audit`.

use allocator::name::Name;
use api::requests::{BindingCreate, TokenCreate};
use api::views::{Binding, Change, PassStatus, Role, Token, WhoAmI};
use client::Filter;

use crate::args::{Audit, BindingCommand, Format, TokenCommand, filter};
use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::Failure;
use crate::output::{self, Column, Row, columns, shown};

pub(super) async fn token(context: &Context, command: TokenCommand) -> Result<(), Failure> {
    match command {
        TokenCommand::Create {
            name,
            roles,
            expires_in,
            dry_run,
        } => {
            let roles = roles.requests()?;
            // Unlike a Kubernetes token, an ipamd token does not name a host.
            if roles
                .iter()
                .any(|role| role.role == "node" && role.node.is_none())
            {
                let reason = "a token with the role node is for one host: add --node NAME";
                return Err(Failure::Usage(reason.to_owned()));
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
            warn(&answer.body.warnings);
            context.changed("token", &answer, "revoked", destroy.dry_run)
        }
    }
}

pub(super) async fn binding(context: &Context, command: BindingCommand) -> Result<(), Failure> {
    match command {
        BindingCommand::Create {
            name,
            issuer,
            subject,
            group,
            certificate,
            roles,
            dry_run,
        } => {
            let wanted = BindingCreate {
                name,
                issuer,
                subject,
                group,
                certificate,
                roles: roles.requests()?,
                ..BindingCreate::default()
            };
            let answer = context.writer(dry_run).binding_create(&wanted).await?;
            warn(&answer.body.warnings);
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
            warn(&answer.body.warnings);
            context.changed("binding", &answer, "deleted", destroy.dry_run)
        }
    }
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        output::note(&format!("warning: {warning}"));
    }
}

pub(super) async fn whoami(context: &Context) -> Result<(), Failure> {
    let known = context.client.whoami_show().await?.body;
    let name = known.actor.clone().unwrap_or_default();
    context.output.document(&known, &name, |_| text(&known))
}

fn text(known: &WhoAmI) -> String {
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

pub(super) async fn audit(context: &Context, command: Audit) -> Result<(), Failure> {
    let tenant = context.settings.stated_tenant();
    let tenant = tenant.filter(|_| !command.all_tenants);
    let filter = filter([
        ("tenant", tenant.map(Name::to_string)),
        ("who", command.who),
        ("since", command.since),
    ]);
    let page = |filter: Filter| async move { context.client.change_page(&filter).await };
    super::history::list(context, filter, &command.paging, page).await
}

/// `user@acme, viewer`
fn roles(roles: &[Role]) -> String {
    let text = |role: &Role| {
        let place = role.tenant.as_ref().map(|tenant| format!("@{tenant}"));
        let node = role.node.as_ref().map(|node| format!(" as {node}"));
        format!(
            "{}{}{}",
            role.role,
            place.unwrap_or_default(),
            node.unwrap_or_default()
        )
    };
    roles.iter().map(text).collect::<Vec<_>>().join(", ")
}

fn status(status: &PassStatus) -> Vec<String> {
    vec![
        shown(status.expires_at),
        shown(status.last_used_at),
        status.created_at.to_string(),
        shown(status.created_by.as_ref()),
    ]
}

impl Row for Token {
    const COLUMNS: &'static [Column] =
        columns!("NAME" "ROLES" "EXPIRES" "LAST USED"; wide "CREATED" "BY");

    fn name(&self) -> String {
        self.name.to_string()
    }

    fn cells(&self, _: u64) -> Vec<String> {
        [
            vec![self.name.to_string(), roles(&self.roles)],
            status(&self.status),
        ]
        .concat()
    }
}

impl Row for Binding {
    const COLUMNS: &'static [Column] =
        columns!("NAME" "FOR" "ROLES" "EXPIRES" "LAST USED"; wide "CREATED" "BY" "ISSUER");

    fn name(&self) -> String {
        self.name.to_string()
    }

    fn cells(&self, _: u64) -> Vec<String> {
        let bearers = [
            ("subject", &self.subject),
            ("group", &self.group),
            ("certificate", &self.certificate),
        ];
        let mut bearer = bearers
            .into_iter()
            .filter_map(|(kind, name)| Some(format!("{kind} {}", name.as_ref()?)));
        let first = vec![
            self.name.to_string(),
            bearer.next().unwrap_or_default(),
            roles(&self.roles),
        ];
        [
            first,
            status(&self.status),
            vec![shown(self.issuer.as_ref())],
        ]
        .concat()
    }
}

impl Row for Change {
    const COLUMNS: &'static [Column] = columns!("TIME" "ACTOR" "WHAT" "TENANT" "POOL" "CLAIM" "BLOCK"; wide "SOURCE" "REVISION" "GENERATION");

    fn name(&self) -> String {
        self.revision.to_string()
    }

    fn cells(&self, _: u64) -> Vec<String> {
        let kind = serde_json::to_value(self.kind).unwrap_or_default();
        let kind = kind.as_str().unwrap_or_default();
        let of = self.name.as_ref().map(|name| format!(" {name}"));
        vec![
            self.at.to_string(),
            shown(self.actor.as_ref()),
            format!("{kind}{}", of.unwrap_or_default()),
            shown(self.tenant.as_ref()),
            shown(self.pool.as_ref()),
            shown(self.claim.as_ref()),
            shown(self.cidr),
            shown(self.source.as_ref()),
            self.revision.to_string(),
            shown(self.generation),
        ]
    }
}

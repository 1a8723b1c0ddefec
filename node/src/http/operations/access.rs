//! HTTP handlers for access control: tokens, role bindings and the caller's identity.

use allocator::access::CredentialKind;
use allocator::answer::Outcome;
use allocator::command::Command;
use api::problem::Viewer;
use api::reply::Body;
use api::requests::query::{self, Mutation, PassList};
use api::requests::{BindingCreate, TokenCreate};
use api::scalar::Time;
use api::views::{Binding, Role, Token, WhoAmI};
use hyper::StatusCode;

use crate::http::access::last_admin_warning;
use crate::http::answer::{self, Answered};
use crate::http::call::Call;
use crate::http::read::{page_size, read};
use crate::http::server::Server;
use crate::http::write::{Written, write};

pub(super) async fn whoami_show(server: &Server, call: Call) -> Answered {
    query::none(call.query())?;
    let identity = call.admitted.identity.as_deref();
    let document = WhoAmI {
        access_control: !server.access().is_open() || server.access().awaits_upgrade(),
        actor: identity.map(|identity| identity.actor.to_string()),
        roles: identity.map_or_else(Vec::new, |identity| {
            identity.grants().map(Role::from).collect()
        }),
        expires_at: identity.and_then(|identity| identity.ends_at_ms).map(Time),
    };
    Ok(answer::json(StatusCode::OK, &document, server.stamp()))
}

pub(super) async fn token_create(server: &Server, mut call: Call) -> Answered {
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.body(server.limits()).await?;
    let (secret, hash) = server.access().draw();
    let command = TokenCreate::parse(&body, hash, server.access().wall_ms())?;
    let written = write(server, &call, command, dry_run).await?;
    match &written.answer.result {
        Ok(Outcome::CredentialCreated(view)) if !dry_run => {
            let document = Token::of(view, Some(&secret));
            Ok(answer::json(
                StatusCode::CREATED,
                &document,
                written.stamp(),
            ))
        }
        _ => written.reply(Viewer::Admin),
    }
}

pub(super) async fn token_list(server: &Server, call: Call) -> Answered {
    list(server, &call, CredentialKind::Token, |view| {
        Token::of(view, None)
    })
    .await
}

pub(super) async fn token_revoke(server: &Server, call: Call) -> Answered {
    delete(server, &call, CredentialKind::Token).await
}

pub(super) async fn binding_create(server: &Server, mut call: Call) -> Answered {
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.body(server.limits()).await?;
    let command = BindingCreate::parse(&body)?;
    let warning = match &command {
        Command::CredentialCreate(spec) => server.access().binding_warning(&spec.bearer),
        _ => None,
    };
    let written = write(server, &call, command, dry_run).await?;
    reply_with(&written, warning)
}

pub(super) async fn binding_list(server: &Server, call: Call) -> Answered {
    list(server, &call, CredentialKind::Binding, |view| {
        Binding::from(view)
    })
    .await
}

pub(super) async fn binding_delete(server: &Server, call: Call) -> Answered {
    delete(server, &call, CredentialKind::Binding).await
}

async fn list<T: serde::Serialize>(
    server: &Server,
    call: &Call,
    kind: CredentialKind,
    shown: impl Fn(&allocator::access::CredentialView) -> T,
) -> Answered {
    let list = PassList::parse(call.query(), kind)?;
    let (page, stamp) = read(server, call, list.reading, Viewer::Admin, |state| {
        Ok(state.credentials(kind, list.after.as_ref(), page_size(list.limit)))
    })
    .await?;
    let next = page.next.map(|key| list.next_page_token(&key));
    Ok(answer::list(&page.items, shown, next, stamp))
}

async fn delete(server: &Server, call: &Call, kind: CredentialKind) -> Answered {
    let name = call.path_name("name")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let command = Command::CredentialDelete { kind, name };
    let written = write(server, call, command, dry_run).await?;
    let warning = match &written.answer.result {
        Ok(Outcome::CredentialDeleted(removed)) => last_admin_warning(
            server.replica().applied(),
            removed,
            server.access().wall_ms(),
        ),
        _ => None,
    };
    if let Some(warning) = warning.as_ref().filter(|_| !dry_run) {
        tracing::warn!(
            actor = call.actor(),
            "an admin credential was removed: {warning}"
        );
    }
    reply_with(&written, warning)
}

/// The token or binding that was written, with a warning in it.
fn reply_with(written: &Written, warning: Option<String>) -> Answered {
    let mut reply = written.document(Viewer::Admin)?;
    match &mut reply.body {
        Body::Token(token) => token.warnings.extend(warning),
        Body::Binding(binding) => binding.warnings.extend(warning),
        _ => {}
    }
    Ok(written.encode(&reply))
}

//! HTTP handlers for access control: single sign-on, tokens, role bindings and the caller's identity.

use api::problem::Viewer;
use api::reply::Body;
use api::requests::query::{self, Mutation, PassList};
use api::requests::{BindingCreate, TokenCreate};
use api::scalar::Time;
use api::sign_in::SignInExchange;
use api::views::{Binding, Role, Token, WhoAmI};
use hyper::StatusCode;
use ipam_types::access::CredentialKind;
use ipam_types::answer::Outcome;
use ipam_types::command::Command;

use crate::http::access::last_admin_warning;
use crate::http::answer::{self, HandlerResult};
use crate::http::call::ApiRequest;
use crate::http::read::{POOLS_PER_LOCK, read_page};
use crate::http::server::Server;
use crate::http::write::{WriteResult, propose_command};

pub(super) async fn whoami_show(server: &Server, call: ApiRequest) -> HandlerResult {
    query::none(call.query())?;
    let identity = call.authorization.identity.as_deref();
    let document = WhoAmI {
        access_control: !server.access().allows_anonymous(),
        actor: identity.map(|identity| identity.actor.to_string()),
        roles: identity.map_or_else(Vec::new, |identity| {
            identity.grants().map(Role::from).collect()
        }),
        expires_at: identity.and_then(|identity| identity.ends_at_ms).map(Time),
    };
    Ok(answer::json_response(
        StatusCode::OK,
        &document,
        server.revision_headers(),
    ))
}

pub(super) async fn sign_in_show(server: &Server, call: ApiRequest) -> HandlerResult {
    query::none(call.query())?;
    let options = server.access().sign_in.options();
    let headers = server.revision_headers();
    Ok(answer::json_response(StatusCode::OK, &options, headers))
}

pub(super) async fn sign_in_exchange(server: &Server, mut call: ApiRequest) -> HandlerResult {
    query::none(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    // Prefer `Origin` to `Host` for the site that the browser sees: a proxy may replace `Host`, but passes on the
    // browser's `Origin`.
    let site = match (call.header("Origin")?, call.parts.uri.authority()) {
        (Some(origin), _) => origin.split_once("://").map_or(origin, |(_, site)| site),
        (None, Some(authority)) => authority.as_str(),
        (None, None) => call.header("Host")?.unwrap_or_default(),
    };
    let request = SignInExchange::parse(&body, site)?;
    let signed_in = server.access().sign_in.exchange(&request).await?;
    let headers = server.revision_headers();
    Ok(answer::json_response(StatusCode::OK, &signed_in, headers))
}

pub(super) async fn token_create(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let (secret, hash) = server.access().generate_token();
    let command = TokenCreate::parse(&body, hash, server.access().wall_ms())?;
    let written = propose_command(server, &call, command, dry_run).await?;
    match &written.answer.result {
        Ok(Outcome::CredentialCreated(view)) if !dry_run => {
            let document = Token::of(view, Some(&secret));
            Ok(answer::json_response(
                StatusCode::CREATED,
                &document,
                written.revision_headers(),
            ))
        }
        _ => written.to_response(Viewer::Admin),
    }
}

pub(super) async fn token_list(server: &Server, call: ApiRequest) -> HandlerResult {
    list_credentials(server, &call, CredentialKind::Token, |view| {
        Token::of(view, None)
    })
    .await
}

pub(super) async fn token_revoke(server: &Server, call: ApiRequest) -> HandlerResult {
    delete_credential(server, &call, CredentialKind::Token).await
}

pub(super) async fn binding_create(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let command = BindingCreate::parse(&body)?;
    let warning = match &command {
        Command::CredentialCreate(spec) => server.access().unusable_binding_warning(&spec.bearer),
        _ => None,
    };
    let written = propose_command(server, &call, command, dry_run).await?;
    reply_with_warning(&written, warning)
}

pub(super) async fn binding_list(server: &Server, call: ApiRequest) -> HandlerResult {
    list_credentials(server, &call, CredentialKind::Binding, |view| {
        Binding::from(view)
    })
    .await
}

pub(super) async fn binding_delete(server: &Server, call: ApiRequest) -> HandlerResult {
    delete_credential(server, &call, CredentialKind::Binding).await
}

async fn list_credentials<T: serde::Serialize>(
    server: &Server,
    call: &ApiRequest,
    kind: CredentialKind,
    shown: impl Fn(&ipam_types::access::CredentialView) -> T,
) -> HandlerResult {
    let list = PassList::parse(call.query(), kind)?;
    let page = read_page(
        server,
        call,
        &list,
        Viewer::Admin,
        POOLS_PER_LOCK,
        |lists, after, limit| Ok(lists.state().credentials(kind, after, limit)),
    )
    .await?;
    Ok(answer::list_response(page, shown))
}

async fn delete_credential(
    server: &Server,
    call: &ApiRequest,
    kind: CredentialKind,
) -> HandlerResult {
    let name = call.parse_path_name("name")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let command = Command::CredentialDelete { kind, name };
    let written = propose_command(server, call, command, dry_run).await?;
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
    reply_with_warning(&written, warning)
}

/// Builds the response for a written token or binding, and adds `warning` to its warnings.
fn reply_with_warning(written: &WriteResult, warning: Option<String>) -> HandlerResult {
    let mut reply = written.to_reply(Viewer::Admin)?;
    match &mut reply.body {
        Body::Token(token) => token.warnings.extend(warning),
        Body::Binding(binding) => binding.warnings.extend(warning),
        _ => {}
    }
    Ok(written.reply_to_response(&reply))
}

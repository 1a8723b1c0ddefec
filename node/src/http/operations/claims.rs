//! HTTP handlers that create, read, edit, renew, release and restore claims.

use std::cell::Cell;

use api::headers::{IDEMPOTENCY_KEY, IF_REVISION};
use api::problem::{Code, Problem, Viewer};
use api::requests::query::{ClaimList, Consistency, Mutation, Reading, Release};
use api::requests::{ClaimConfirm, ClaimCreate, ClaimPatch, ClaimRenew, ClaimRestore, Naming};
use api::views::Claim;
use hyper::StatusCode;
use ipam_types::answer::Outcome;
use ipam_types::command::{self, ClaimRelease, Command};
use ipam_types::name::Name;

use crate::http::answer::{self, HandlerResult};
use crate::http::call::ApiRequest;
use crate::http::observe::{count_and_log_claim_outcome, count_refused_claim, requested_pool};
use crate::http::read::{ALLOCATIONS_PER_LOCK, read_page, read_state};
use crate::http::server::Server;
use crate::http::write::propose_command;

pub(super) async fn claim_create(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let idempotency_key = call.header(IDEMPOTENCY_KEY)?.map(str::as_bytes);
    let (command, drawn) = parse_claim_and_generate_name(server, &body, &tenant, idempotency_key)?;
    if dry_run {
        return propose_command(server, &call, command, dry_run)
            .await?
            .to_response(Viewer::Tenant(&tenant));
    }
    let pool = match &command {
        Command::ClaimCreate(spec) => requested_pool(spec),
        _ => None,
    };
    let written = match propose_command(server, &call, command, dry_run).await {
        Ok(written) => written,
        Err(mut problem) => {
            if let (Some(name), Some(Code::OutcomeUnknown)) = (&drawn, problem.known_code()) {
                problem = Problem::outcome_unknown_of(name);
            }
            count_refused_claim(server, &call, pool.as_ref(), &problem);
            return Err(problem.into());
        }
    };
    if let Ok(outcome) = &written.answer.result {
        count_and_log_claim_outcome(server, &call, outcome, written.answer.revision);
    }
    let replied = written.to_reply(Viewer::Tenant(&tenant));
    if let Err(failure) = &replied {
        count_refused_claim(server, &call, pool.as_ref(), &failure.problem);
    }
    replied.map(|reply| written.reply_to_response(&reply))
}

pub(super) async fn claim_list(server: &Server, call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let list = ClaimList::parse(call.query(), &tenant)?;
    let page = read_page(
        server,
        &call,
        &list,
        Viewer::Tenant(&tenant),
        ALLOCATIONS_PER_LOCK,
        |lists, after, limit| lists.claims(&tenant, &list.filter, after, limit),
    )
    .await?;
    Ok(answer::list_response(page, |view| Claim::from(view)))
}

pub(super) async fn claim_show(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, name) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("claim")?,
    );
    let reading = Reading::parse(call.query())?;
    let (claim, stamp) = read_state(server, &call, reading, Viewer::Tenant(&tenant), |state| {
        state.claim(&tenant, &name)
    })
    .await?;
    Ok(answer::json_response(
        StatusCode::OK,
        &Claim::from(&claim),
        stamp,
    ))
}

pub(super) async fn claim_edit(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let (tenant, name) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("claim")?,
    );
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let if_revision = call.parse_revision_header(IF_REVISION)?;
    let command = ClaimPatch::parse(&body, &tenant, &name)?.if_revision(if_revision);
    propose_command(server, &call, command, dry_run)
        .await?
        .to_response(Viewer::Tenant(&tenant))
}

pub(super) async fn claim_release(server: &Server, call: ApiRequest) -> HandlerResult {
    let (tenant, name) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("claim")?,
    );
    let Release {
        dry_run,
        generation,
    } = Release::parse(call.query())?;
    let command = Command::ClaimRelease(ClaimRelease {
        tenant: tenant.clone(),
        name,
        generation,
    });
    let command = command.if_revision(call.parse_revision_header(IF_REVISION)?);
    let written = propose_command(server, &call, command, dry_run).await?;
    if let (Ok(outcome), false) = (&written.answer.result, dry_run) {
        count_and_log_claim_outcome(server, &call, outcome, written.answer.revision);
    }
    written.to_response(Viewer::Tenant(&tenant))
}

pub(super) async fn claim_confirm(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let (tenant, name) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("claim")?,
    );
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let command = ClaimConfirm::parse(&body, &tenant, &name)?;
    let written = propose_command(server, &call, command, dry_run).await?;
    written.to_response(Viewer::Tenant(&tenant))
}

pub(super) async fn claim_renew(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let (tenant, name) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("claim")?,
    );
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let command = ClaimRenew::parse(&body, &tenant, &name)?;
    let written = propose_command(server, &call, command, dry_run).await?;
    written.to_response(Viewer::Tenant(&tenant))
}

/// Restores a released claim: reads it, and claims exactly the same block again. If the claim was in use, it is then
/// confirmed.
pub(super) async fn claim_restore(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let (tenant, name) = (
        call.parse_path_name("tenant")?,
        call.parse_path_name("claim")?,
    );
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let asked = ClaimRestore::parse(&call.read_json_body(server.limits()).await?)?;
    let viewer = Viewer::Tenant(&tenant);
    let reading = Reading {
        consistency: Consistency::Linearizable,
        max_staleness_ms: None,
    };
    let (released, _) = read_state(server, &call, reading, viewer, |state| {
        let mut found =
            state.claim_to_restore((&tenant, &name), asked.generation, asked.in_dhcp_range);
        if let Err(refusal) = &mut found {
            call.authorization.redact_holder(refusal);
        }
        found
    })
    .await?;
    let claim = Command::ClaimCreate(Box::new(released.spec));
    let mut written = propose_command(server, &call, claim, dry_run).await?;
    if let (Ok(outcome), false) = (&mut written.answer.result, dry_run) {
        count_and_log_claim_outcome(server, &call, outcome, written.answer.revision);
        if let (Outcome::ClaimCreated(claim), Some(_)) = (outcome, released.in_use_at_ms) {
            let confirm = Command::ClaimConfirm(command::ClaimConfirm {
                tenant: tenant.clone(),
                name,
                owner: claim.spec.owner.clone(),
                generation: Some(claim.generation),
            });
            // Ignore a failed confirmation. The claim is restored anyway, and the response then shows the phase
            // `Allocated`.
            if let Ok(next) = propose_command(server, &call, confirm, false).await
                && let Ok(Outcome::ClaimConfirmed(confirmed)) = next.answer.result
            {
                (*claim, written.answer.revision) = (confirmed, next.answer.revision);
            }
        }
    }
    written.to_response(viewer)
}

/// Parses a request to create a claim. Returns the command, and also the claim's name if the server generated it at
/// random, since the client does not know that name.
fn parse_claim_and_generate_name(
    server: &Server,
    body: &[u8],
    tenant: &Name,
    idempotency_key: Option<&[u8]>,
) -> Result<(Command, Option<Name>), Problem> {
    let is_drawn = Cell::new(false);
    let random = || {
        is_drawn.set(true);
        server.random_u128()
    };
    let naming = Naming {
        idempotency_key,
        random: &random,
    };
    let command = ClaimCreate::parse(body, tenant, naming)?;
    let drawn = match &command {
        Command::ClaimCreate(spec) if is_drawn.get() => Some(spec.name.clone()),
        _ => None,
    };
    Ok((command, drawn))
}

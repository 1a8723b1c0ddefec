//! HTTP handlers that create, read, edit, renew and release claims.

use std::cell::Cell;

use allocator::command::{ClaimRelease, Command};
use allocator::name::Name;
use api::headers::{IDEMPOTENCY_KEY, IF_REVISION};
use api::problem::{Code, Problem, Viewer};
use api::requests::query::{ClaimList, Mutation, Reading, Release};
use api::requests::{ClaimConfirm, ClaimCreate, ClaimPatch, ClaimRenew, Naming};
use api::views::Claim;
use hyper::StatusCode;

use crate::http::answer::{self, Answered};
use crate::http::call::Call;
use crate::http::observe::{count_refused, observe, pool_of};
use crate::http::read::{STEP_HOLDS, Wanted, read, read_page};
use crate::http::server::Server;
use crate::http::write::write;

pub(super) async fn claim_create(server: &Server, mut call: Call) -> Answered {
    let tenant = call.path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.body(server.limits()).await?;
    let idempotency_key = call.header(IDEMPOTENCY_KEY)?.map(str::as_bytes);
    let (command, drawn) = named(server, &body, &tenant, idempotency_key)?;
    if dry_run {
        return write(server, &call, command, dry_run)
            .await?
            .reply(Viewer::Tenant(&tenant));
    }
    let pool = match &command {
        Command::ClaimCreate(spec) => pool_of(spec),
        _ => None,
    };
    let written = match write(server, &call, command, dry_run).await {
        Ok(written) => written,
        Err(mut problem) => {
            if let (Some(name), Some(Code::OutcomeUnknown)) = (&drawn, problem.known_code()) {
                problem = Problem::outcome_unknown_of(name);
            }
            count_refused(server, &call, pool.as_ref(), &problem);
            return Err(problem.into());
        }
    };
    if let Ok(outcome) = &written.answer.result {
        observe(server, &call, outcome, written.answer.revision);
    }
    let replied = written.document(Viewer::Tenant(&tenant));
    if let Err(failure) = &replied {
        count_refused(server, &call, pool.as_ref(), &failure.problem);
    }
    replied.map(|reply| written.encode(&reply))
}

pub(super) async fn claim_list(server: &Server, call: Call) -> Answered {
    let tenant = call.path_name("tenant")?;
    let list = ClaimList::parse(call.query(), &tenant)?;
    let (page, stamp) = read_page(
        server,
        &call,
        list.reading,
        Viewer::Tenant(&tenant),
        Wanted {
            after: list.after.clone(),
            limit: list.limit,
            step: STEP_HOLDS,
        },
        |state, after, limit| state.claims(&tenant, &list.filter, after, limit),
    )
    .await?;
    let next = page.next.map(|key| list.next_page_token(&key));
    Ok(answer::list(
        &page.items,
        |view| Claim::from(view),
        next,
        stamp,
    ))
}

pub(super) async fn claim_show(server: &Server, call: Call) -> Answered {
    let (tenant, name) = (call.path_name("tenant")?, call.path_name("claim")?);
    let reading = Reading::parse(call.query())?;
    let (claim, stamp) = read(server, &call, reading, Viewer::Tenant(&tenant), |state| {
        state.claim(&tenant, &name)
    })
    .await?;
    Ok(answer::json(StatusCode::OK, &Claim::from(&claim), stamp))
}

pub(super) async fn claim_edit(server: &Server, mut call: Call) -> Answered {
    let (tenant, name) = (call.path_name("tenant")?, call.path_name("claim")?);
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.body(server.limits()).await?;
    let if_revision = call.header_revision(IF_REVISION)?;
    let command = ClaimPatch::parse(&body, &tenant, &name)?.if_revision(if_revision);
    write(server, &call, command, dry_run)
        .await?
        .reply(Viewer::Tenant(&tenant))
}

pub(super) async fn claim_release(server: &Server, call: Call) -> Answered {
    let (tenant, name) = (call.path_name("tenant")?, call.path_name("claim")?);
    let Release {
        dry_run,
        generation,
    } = Release::parse(call.query())?;
    let command = Command::ClaimRelease(ClaimRelease {
        tenant: tenant.clone(),
        name,
        generation,
    });
    let command = command.if_revision(call.header_revision(IF_REVISION)?);
    let written = write(server, &call, command, dry_run).await?;
    if let (Ok(outcome), false) = (&written.answer.result, dry_run) {
        observe(server, &call, outcome, written.answer.revision);
    }
    written.reply(Viewer::Tenant(&tenant))
}

pub(super) async fn claim_confirm(server: &Server, mut call: Call) -> Answered {
    let (tenant, name) = (call.path_name("tenant")?, call.path_name("claim")?);
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.body(server.limits()).await?;
    let command = ClaimConfirm::parse(&body, &tenant, &name)?;
    let written = write(server, &call, command, dry_run).await?;
    written.reply(Viewer::Tenant(&tenant))
}

pub(super) async fn claim_renew(server: &Server, mut call: Call) -> Answered {
    let (tenant, name) = (call.path_name("tenant")?, call.path_name("claim")?);
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.body(server.limits()).await?;
    let command = ClaimRenew::parse(&body, &tenant, &name)?;
    let written = write(server, &call, command, dry_run).await?;
    written.reply(Viewer::Tenant(&tenant))
}

/// The command, and its name if the server generated it, since the client does not know that name.
fn named(
    server: &Server,
    body: &[u8],
    tenant: &Name,
    idempotency_key: Option<&[u8]>,
) -> Result<(Command, Option<Name>), Problem> {
    let is_drawn = Cell::new(false);
    let random = || {
        is_drawn.set(true);
        server.random()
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

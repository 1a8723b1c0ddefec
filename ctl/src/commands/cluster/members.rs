//! Adds and replaces cluster members, and transfers leadership. Each command waits until the change is complete.

use std::time::Duration;

use api::Problem;
use api::problem::Code;
use api::requests;
use api::views::{Cluster, Member, MemberRole};
use client::{Answer, Consistency, Error};
use ctl_core::args::DryRun;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;
use tokio::time::{Instant, sleep};

use crate::args::{MemberAdd, MemberReplace, WaitFlags};
use crate::confirm::confirm;

use super::{print_cluster_status, print_membership_change};

/// The pause before a refused membership change is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

pub(super) async fn member_add(context: &Context, add: MemberAdd) -> Result<(), CliError> {
    let MemberAdd {
        id,
        address,
        http_url,
        voter,
        patience,
        dry_run,
    } = add;
    let member = requests::MemberAdd { address, http_url };
    if voter && !dry_run.dry_run {
        let cluster = add_and_promote_member(context, id, &member, patience).await?;
        return print_cluster_status(context, &cluster);
    }
    let cluster = context.writer(dry_run).member_add(id, &member).await?.body;
    let hint = format!("; 'ipamctl cluster promote {id}' makes it a voter");
    print_membership_change(id, "added as a learner", &hint, dry_run);
    if let Some(note) = &cluster.note {
        output::note(note);
    }
    print_cluster_status(context, &cluster)
}

pub(super) async fn member_replace(
    context: &Context,
    replace: MemberReplace,
) -> Result<(), CliError> {
    let MemberReplace {
        id,
        address,
        http_url,
        patience,
        destroy,
    } = replace;
    // The empty node may be the first endpoint, and knows no members. Only a member answers a linearizable read, and the
    // client then stays with that member.
    let reader = context.client.with_consistency(Consistency::Linearizable);
    reader.settings_show().await?;
    let cluster = reader.cluster_show().await?.body;
    let old = cluster.members.into_iter().find(|member| member.id == id);
    let old = old.ok_or_else(|| {
        CliError::NotFound(format!(
            "node {id} is not a member; 'ipamctl cluster add {id} --address HOST:PORT --voter' adds it"
        ))
    })?;
    let member = requests::MemberAdd {
        address: address.unwrap_or(old.address),
        http_url,
    };
    // Find an invalid address before the old member is removed. Any other refusal is expected while that member exists.
    let trial = context.writer(DryRun { dry_run: true });
    if let Err(Error::Refused(problem)) = trial.member_add(id, &member).await
        && problem.known_code() == Some(Code::InvalidField)
    {
        return Err(Error::Refused(problem).into());
    }
    let what = format!(
        "member {id} will be removed, and the node at {} added in its place; its data directory must be empty",
        member.address
    );
    confirm(&what, &id.to_string(), destroy.is_confirmed()).await?;
    let writer = context.writer(destroy.dry_run);
    let removed = writer.member_remove(id).await?.body;
    print_membership_change(id, "removed", "", destroy.dry_run);
    if destroy.dry_run.dry_run {
        return print_cluster_status(context, &removed);
    }
    let cluster = add_and_promote_member(context, id, &member, patience).await?;
    print_cluster_status(context, &cluster)
}

/// Adds a node as soon as it answers, and makes it a voter as soon as it has caught up.
async fn add_and_promote_member(
    context: &Context,
    id: u64,
    member: &requests::MemberAdd,
    patience: WaitFlags,
) -> Result<Cluster, CliError> {
    let started = Instant::now();
    let until = started + Duration::from_secs(patience.wait);
    let client = &context.client;
    let http_url = member
        .http_url
        .as_ref()
        .map(|url| format!(" --http-url {url}"));
    let add = format!(
        "add {id} --address {}{} --voter",
        member.address,
        http_url.unwrap_or_default()
    );
    let added = retry_until_accepted(until, "waiting for the node", &add, || {
        client.member_add(id, member)
    });
    let note = added.await?.body.note;
    output::note(&format!("member {id} added as a learner"));
    let promote = format!("promote {id}");
    let promoted = retry_until_accepted(until, "waiting for it to catch up", &promote, || {
        client.member_promote(id)
    });
    let cluster = promoted.await?.body;
    let seconds = started.elapsed().as_secs_f64();
    output::note(&format!("member {id} is a voter, after {seconds:.1} s"));
    if let Some(note) = note {
        output::note(&note);
    }
    Ok(cluster)
}

/// Retries `ask` while the cluster refuses it for a transient reason, and prints once what it is waiting for. After a
/// timeout, the earlier steps remain done, and the user is told to run `ipamctl cluster {rest}` for the remaining
/// steps.
async fn retry_until_accepted<F: Future<Output = Result<Answer<Cluster>, Error>>>(
    until: Instant,
    waiting: &str,
    rest: &str,
    mut ask: impl FnMut() -> F,
) -> Result<Answer<Cluster>, CliError> {
    let mut told = String::new();
    loop {
        let error = match ask().await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        let Some(problem) = as_transient_refusal(&error) else {
            return Err(error.into());
        };
        if Instant::now() >= until {
            output::note(&format!(
                "stopped {waiting}; continue later with 'ipamctl cluster {rest}'"
            ));
            return Err(error.into());
        }
        if told.is_empty()
            || is_name_resolution_error(&told) != is_name_resolution_error(&problem.detail)
        {
            told.clone_from(&problem.detail);
            output::note(&format!("{waiting}: {told}"));
        }
        sleep(RETRY_PAUSE).await;
    }
}

fn is_name_resolution_error(detail: &str) -> bool {
    detail.contains(Member::NAME_UNRESOLVED)
}

/// Returns the API problem if `error` is a refused membership change, which may succeed later.
fn as_transient_refusal(error: &Error) -> Option<&Problem> {
    match error {
        Error::Refused(problem) => {
            (problem.known_code() == Some(Code::MembershipRefused)).then_some(problem)
        }
        _ => None,
    }
}

pub(super) async fn transfer_leadership(
    context: &Context,
    id: Option<u64>,
    dry_run: DryRun,
) -> Result<(), CliError> {
    let id = match id {
        Some(id) => id,
        None => most_advanced_voter(&context.client.cluster_show().await?.body)?,
    };
    let cluster = context.writer(dry_run).member_lead(id).await?.body;
    output::note(&if dry_run.dry_run {
        format!("member {id} would become the leader (dry run)")
    } else {
        format!("member {id} leads")
    });
    print_cluster_status(context, &cluster)
}

/// The voter, other than the leader, with the most complete log.
fn most_advanced_voter(cluster: &Cluster) -> Result<u64, CliError> {
    let others = cluster
        .members
        .iter()
        .filter(|member| member.role == MemberRole::Voter && Some(member.id) != cluster.leader);
    let most_advanced_voter = others.max_by_key(|member| member.matched_index);
    most_advanced_voter
        .map(|member| member.id)
        .ok_or_else(|| CliError::NotFound("there is no other voter".to_owned()))
}

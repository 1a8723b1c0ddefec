//! `ipamctl claim restore`, and the hint that other commands print for it after a release.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use api::plural::counted;
use api::requests;
use ctl_core::args::{Format, filter};
use ctl_core::context::{Context, collect};
use ctl_core::failure::{CliError, is_outage};
use ctl_core::output;
use ctl_core::progress::Progress;
use ipam_types::name::Name;

use super::selection::require_no_failures;
use crate::args::ClaimRestore;
use crate::confirm::confirm;

/// Prints the `ipamctl claim restore` command that brings back the claims released at `revisions`.
pub(super) fn print_undo_hint(
    context: &Context,
    tenant: &Name,
    revisions: impl IntoIterator<Item = u64>,
) {
    let revisions: BTreeSet<u64> = revisions.into_iter().collect();
    let revisions = Vec::from_iter(revisions);
    let ranges = revisions
        .chunk_by(|one, next| one + 1 == *next)
        .map(|run| match run {
            [first, .., last] => format!("{first}-{last}"),
            single => output::joined(single),
        });
    let ranges = output::joined(&ranges.collect::<Vec<_>>());
    if !ranges.is_empty() {
        let cluster = &context.settings.connection_flags;
        output::note(&format!(
            "to undo: ipamctl claim restore --revision {ranges} --tenant {tenant}{cluster}"
        ));
    }
}

pub(super) async fn run_claim_restore(
    context: &Context,
    asked: &ClaimRestore,
) -> Result<(), CliError> {
    let (tenant, dry_run) = (context.tenant()?, asked.confirm.dry_run);
    let targets = match (asked.names.len(), asked.generation) {
        (0, _) => select_and_confirm(context, tenant, asked).await?,
        (2.., Some(_)) => {
            return Err(CliError::Usage(
                "--generation applies only to a single claim".to_owned(),
            ));
        }
        (_, generation) => asked
            .names
            .iter()
            .map(|it| (it.clone(), generation))
            .collect(),
    };
    let (client, progress) = (context.writer(dry_run), Progress::for_items(targets.len()));
    let (mut claims, mut failures, mut restored) = (Vec::new(), Vec::new(), 0);
    let mut blocks = BTreeSet::new();
    for (name, generation) in &targets {
        progress.done(claims.len() + failures.len());
        let request = requests::ClaimRestore {
            generation: *generation,
            in_dhcp_range: asked.in_dhcp_range,
        };
        let answer = client.claim_restore(tenant, name, &request).await;
        if asked.names.len() == 1 {
            let answer = answer?;
            let done = if answer.is_new() {
                "restored"
            } else {
                "unchanged: it has its block already"
            };
            return context.changed("claim", &answer, done, dry_run);
        }
        let is_last = answer.as_ref().is_err_and(is_outage);
        // Report a failure if an earlier claim of this run already got the same block. Dry runs do not see each other's
        // results, so the node would grant the block to both.
        let answer = answer.map_err(CliError::from).and_then(|it| {
            let (pool, block) = (
                it.body.status.pool.to_string(),
                it.body.status.allocated_cidr,
            );
            let is_first = !it.is_new() || blocks.insert((pool, block.0));
            is_first.then_some(it).ok_or_else(|| {
                CliError::Partial(format!("{block} goes to another of these claims"))
            })
        });
        match answer {
            Ok(answer) => {
                restored += usize::from(answer.is_new());
                claims.push(answer.body);
            }
            Err(failure) => failures.push((name, failure)),
        }
        if is_last {
            break;
        }
    }
    progress.end();
    if !claims.is_empty() || matches!(context.output.format(), Format::Json | Format::Yaml) {
        context.output.list(&claims, None)?;
    }
    for (name, failure) in &failures {
        output::note(&format!("claim {name}: {failure}"));
    }
    let done = if dry_run.dry_run {
        "would be restored (dry run)"
    } else {
        "restored"
    };
    output::note(&format!(
        "{restored} {done}, {} unchanged",
        claims.len() - restored
    ));
    let untried = targets.len() - claims.len() - failures.len();
    let failures: Vec<CliError> = failures.into_iter().map(|(_, it)| it).collect();
    require_no_failures(&failures, untried, targets.len())
}

/// Finds the released claims that the flags select, asks for confirmation, and returns each claim's name and
/// generation. The latest release comes first, so that it gets a name or block that several releases share.
async fn select_and_confirm(
    context: &Context,
    tenant: &Name,
    asked: &ClaimRestore,
) -> Result<Vec<(Name, Option<u64>)>, CliError> {
    let first_revision = asked.revision.iter().map(|it| *it.start()).min();
    let since = asked
        .since
        .as_ref()
        .map(|it| it.resolve("--since", output::note));
    let filter = filter([
        ("phase", Some("Released".to_owned())),
        ("since", since.or(first_revision.map(|it| it.to_string()))),
        ("labelSelector", asked.selector.clone()),
        ("owner", asked.owner.clone()),
        ("pool", asked.pool.as_ref().map(Name::to_string)),
    ]);
    let client = &context.client;
    let page = |filter| async move { client.history_list(Some(tenant), &filter).await };
    let (mut rows, _) = collect(filter, None, page).await?;
    let is_listed = |revision| asked.revision.iter().any(|it| it.contains(&revision));
    rows.retain(|it| first_revision.is_none() || it.to_revision.is_some_and(is_listed));
    rows.sort_by_key(|it| Reverse(it.to_revision));
    let mut names = BTreeSet::new();
    let latest = rows.into_iter().filter_map(|row| {
        let name = row.claim.filter(|it| names.insert(it.clone()))?;
        row.replaced_by
            .is_none()
            .then_some((name, Some(row.generation)))
    });
    let targets: Vec<_> = latest.collect();
    if targets.is_empty() {
        let text = "the history has no such release of a claim; 'ipamctl history' shows how far back it reaches";
        return Err(CliError::NotFound(text.to_owned()));
    }
    let count = targets.len().to_string();
    let what = format!("{} will be restored", counted(&count, "claim"));
    confirm(
        &what,
        &count,
        first_revision.is_some() || asked.confirm.is_confirmed(),
    )
    .await?;
    Ok(targets)
}

//! `ipamctl claim release`: by name or by label. Each claim is released only if it still has the generation that was found.

use std::io;

use api::views::Claim;
use client::{Answer, Client};
use ctl_core::context::Context;
use ctl_core::failure::{CliError, is_outage};
use ctl_core::output;
use ctl_core::progress::Progress;
use ipam_types::name::Name;

use super::restore::print_undo_hint;
use super::selection::{require_no_failures, select_and_confirm};
use crate::args::ClaimRelease;
use crate::confirm::confirm;

/// An allocation to release.
struct ReleaseTarget {
    name: Name,
    generation: u64,
}

/// The results of releasing several claims.
#[derive(Default)]
struct ReleaseOutcomes {
    released: Vec<Answer<Claim>>,
    failures: Vec<CliError>,
    /// The number of claims that were not tried because the cluster became unavailable.
    untried: usize,
}

impl ReleaseOutcomes {
    /// Counts a failure, and returns whether to try the next claim.
    fn record_failure(&mut self, error: client::Error, again: impl FnOnce() -> String) -> bool {
        let goes_on = !is_outage(&error);
        self.failures.push(CliError::fenced(error, again));
        goes_on
    }

    fn total(&self) -> usize {
        self.released.len() + self.failures.len() + self.untried
    }
}

pub(super) async fn run_claim_release(
    context: &Context,
    release: &ClaimRelease,
) -> Result<(), CliError> {
    let tenant = context.tenant()?;
    match &release.selector {
        Some(selector) => release_by_selector(context, tenant, release, selector).await,
        None => release_by_name(context, tenant, release).await,
    }
}

/// Releases claims by name. Without `--generation`, the generation is looked up and printed first, so that a retry cannot release a
/// newer claim of the same name.
async fn release_by_name(
    context: &Context,
    tenant: &Name,
    release: &ClaimRelease,
) -> Result<(), CliError> {
    if release.generation.is_some() && release.names.len() > 1 {
        return Err(CliError::Usage(
            "--generation applies only to a single claim".to_owned(),
        ));
    }
    // Ask for confirmation before any request, so that the user can decline even if no node is reachable.
    let (what, word) = match release.names.as_slice() {
        [one] => (format!("claim {one}"), one.to_string()),
        several => {
            let count = several.len().to_string();
            (format!("{count} claims"), count)
        }
    };
    let what = format!("{what} will be released");
    confirm(&what, &word, release.destroy.is_confirmed()).await?;
    let mut outcomes = ReleaseOutcomes::default();
    let mut targets = Vec::new();
    for name in &release.names {
        let generation = match release.generation {
            Some(generation) => Ok(generation),
            None => fetch_claim_generation(context, tenant, name).await,
        };
        let name = name.clone();
        match generation {
            Ok(generation) => targets.push(ReleaseTarget { name, generation }),
            Err(error) => {
                if !outcomes.record_failure(error, String::new) {
                    outcomes.untried = release.names.len() - outcomes.failures.len();
                    return print_release_outcomes(context, release, outcomes);
                }
            }
        }
    }
    release_each_target(context, tenant, release, targets, &mut outcomes).await;
    print_release_outcomes(context, release, outcomes)
}

async fn fetch_claim_generation(
    context: &Context,
    tenant: &Name,
    name: &Name,
) -> Result<u64, client::Error> {
    let shown = context.client.claim_show(tenant, name).await?;
    let generation = shown.body.status.generation;
    output::note(&format!("claim {name} has generation {generation}"));
    Ok(generation)
}

/// Releases every claim that matches the selector.
async fn release_by_selector(
    context: &Context,
    tenant: &Name,
    release: &ClaimRelease,
    selector: &str,
) -> Result<(), CliError> {
    let claims = select_and_confirm(context, selector, "released", release.destroy).await?;
    let targets = claims.into_iter().map(|claim| ReleaseTarget {
        name: claim.name,
        generation: claim.generation,
    });
    let mut outcomes = ReleaseOutcomes::default();
    release_each_target(context, tenant, release, targets.collect(), &mut outcomes).await;
    print_release_outcomes(context, release, outcomes)
}

/// Releases the claims one by one. Stops if the cluster becomes unavailable.
async fn release_each_target(
    context: &Context,
    tenant: &Name,
    release: &ClaimRelease,
    targets: Vec<ReleaseTarget>,
    outcomes: &mut ReleaseOutcomes,
) {
    let client: Client = context.writer(release.destroy.dry_run);
    let progress = Progress::for_items(targets.len());
    for (index, ReleaseTarget { name, generation }) in targets.iter().enumerate() {
        progress.done(index);
        match client.claim_release(tenant, name, *generation).await {
            Ok(answer) => outcomes.released.push(answer),
            Err(error) => {
                let again = || {
                    format!(
                        "'ipamctl claim release {name} --generation {generation}' repeats exactly this release"
                    )
                };
                if !outcomes.record_failure(error, again) {
                    outcomes.untried = targets.len() - index - 1;
                    break;
                }
            }
        }
    }
    progress.end();
}

fn print_release_outcomes(
    context: &Context,
    release: &ClaimRelease,
    outcomes: ReleaseOutcomes,
) -> Result<(), CliError> {
    let blocks = outcomes
        .released
        .iter()
        .filter(|it| it.body.target.is_none());
    let revisions: Vec<u64> = blocks.map(|it| it.body.status.revision).collect();
    let result = print_released_claims(context, release, outcomes);
    if !release.destroy.dry_run.dry_run {
        print_undo_hint(context, context.tenant()?, revisions);
    }
    result
}

/// Prints the released claims and each failure, and fails if any release did. A single named claim is printed as an object; any
/// other selection as a list, whatever its length.
fn print_released_claims(
    context: &Context,
    release: &ClaimRelease,
    mut outcomes: ReleaseOutcomes,
) -> Result<(), CliError> {
    let total = outcomes.total();
    if release.selector.is_none() && total == 1 {
        return match (outcomes.released.pop(), outcomes.failures.pop()) {
            (Some(answer), _) => {
                context.changed("claim", &answer, "released", release.destroy.dry_run)
            }
            (None, Some(failure)) => Err(failure),
            (None, None) => Ok(()),
        };
    }
    let released = outcomes.released.into_iter();
    let claims: Vec<Claim> = released.map(|answer| answer.body).collect();
    context.output.list(&claims, None)?;
    for failure in &outcomes.failures {
        // Ignore a failure to write to stderr, because there is nowhere to report it.
        failure.print(&mut io::stderr().lock()).ok();
    }
    require_no_failures(&outcomes.failures, outcomes.untried, total)
}

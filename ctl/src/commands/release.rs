//! `ipamctl claim release`: by name or by label. Each claim is released only if it still has the generation that was found.

use std::io;

use allocator::name::Name;
use api::plural::counted;
use api::views::{Claim, List};
use client::{Answer, Client, Filter};

use crate::args::ClaimRelease;
use crate::confirm::confirm;
use crate::context::{Context, collect};
use crate::failure::{Failure, is_outage};
use crate::output;
use crate::progress::Progress;

/// An allocation to release.
struct PruneCandidate {
    name: Name,
    generation: u64,
}

/// The results of releasing several claims.
#[derive(Default)]
struct Outcomes {
    released: Vec<Answer<Claim>>,
    failures: Vec<Failure>,
    /// Claims that were not tried because the cluster became unavailable.
    untried: usize,
}

impl Outcomes {
    /// Counts a failure, and returns whether to try the next claim.
    fn failed(&mut self, error: client::Error, again: impl FnOnce() -> String) -> bool {
        let goes_on = !is_outage(&error);
        self.failures.push(Failure::fenced(error, again));
        goes_on
    }

    fn total(&self) -> usize {
        self.released.len() + self.failures.len() + self.untried
    }
}

pub(super) async fn run(context: &Context, release: &ClaimRelease) -> Result<(), Failure> {
    let tenant = context.tenant()?;
    match &release.selector {
        Some(selector) => selected(context, tenant, release, selector).await,
        None => named(context, tenant, release).await,
    }
}

/// Releases claims by name. Without `--generation`, the generation is looked up and printed first, so that a retry cannot release a
/// newer claim of the same name.
async fn named(context: &Context, tenant: &Name, release: &ClaimRelease) -> Result<(), Failure> {
    if release.generation.is_some() && release.names.len() > 1 {
        return Err(Failure::Usage(
            "--generation applies only to a single claim".to_owned(),
        ));
    }
    // Confirm before any request, so that declining works without a node.
    let (what, word) = match release.names.as_slice() {
        [one] => (format!("claim {one}"), one.to_string()),
        several => {
            let count = several.len().to_string();
            (format!("{count} claims"), count)
        }
    };
    let what = format!("{what} will be released");
    confirm(&what, &word, release.destroy.is_confirmed()).await?;
    let mut outcomes = Outcomes::default();
    let mut doomed = Vec::new();
    for name in &release.names {
        let generation = match release.generation {
            Some(generation) => Ok(generation),
            None => looked_up(context, tenant, name).await,
        };
        let name = name.clone();
        match generation {
            Ok(generation) => doomed.push(PruneCandidate { name, generation }),
            Err(error) => {
                if !outcomes.failed(error, String::new) {
                    outcomes.untried = release.names.len() - outcomes.failures.len();
                    return tell(context, release, outcomes);
                }
            }
        }
    }
    all(context, tenant, release, doomed, &mut outcomes).await;
    tell(context, release, outcomes)
}

async fn looked_up(context: &Context, tenant: &Name, name: &Name) -> Result<u64, client::Error> {
    let shown = context.client.claim_show(tenant, name).await?;
    let generation = shown.body.status.generation;
    output::note(&format!("claim {name} has generation {generation}"));
    Ok(generation)
}

/// Releases every claim that matches the selector.
async fn selected(
    context: &Context,
    tenant: &Name,
    release: &ClaimRelease,
    selector: &str,
) -> Result<(), Failure> {
    let filter = Filter::new().by("labelSelector", selector);
    // Keep only the fields that a release needs, to limit memory.
    let page = |filter: Filter| async move {
        let answer = context.client.claim_list(tenant, &filter).await?;
        let items = answer.body.items.into_iter().map(|claim| PruneCandidate {
            name: claim.name,
            generation: claim.status.generation,
        });
        Ok(Answer {
            status: answer.status,
            revision: answer.revision,
            body: List {
                items: items.collect(),
                next_page_token: answer.body.next_page_token,
                revision: answer.body.revision,
            },
        })
    };
    let (doomed, _) = collect(filter, None, page).await?;
    if doomed.is_empty() {
        return context.output.list::<Claim>(&[], None);
    }
    let count = doomed.len().to_string();
    let what = format!("{} will be released", counted(&count, "claim"));
    confirm(&what, &count, release.destroy.is_confirmed()).await?;
    let mut outcomes = Outcomes::default();
    all(context, tenant, release, doomed, &mut outcomes).await;
    tell(context, release, outcomes)
}

/// Releases the claims one by one. Stops if the cluster becomes unavailable.
async fn all(
    context: &Context,
    tenant: &Name,
    release: &ClaimRelease,
    doomed: Vec<PruneCandidate>,
    outcomes: &mut Outcomes,
) {
    let client: Client = context.writer(release.destroy.dry_run);
    let progress = Progress::of_things(doomed.len());
    for (index, PruneCandidate { name, generation }) in doomed.iter().enumerate() {
        progress.done(index);
        match client.claim_release(tenant, name, *generation).await {
            Ok(answer) => outcomes.released.push(answer),
            Err(error) => {
                let again = || {
                    format!(
                        "'ipamctl claim release {name} --generation {generation}' repeats exactly this release"
                    )
                };
                if !outcomes.failed(error, again) {
                    outcomes.untried = doomed.len() - index - 1;
                    break;
                }
            }
        }
    }
    progress.end();
}

/// Prints the released claims and each failure, and fails if any release did. A single named claim is printed as an object; any
/// other selection as a list, whatever its length.
fn tell(context: &Context, release: &ClaimRelease, mut outcomes: Outcomes) -> Result<(), Failure> {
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
        // A failure to write to stderr cannot be reported.
        failure.print(&mut io::stderr().lock()).ok();
    }
    match (outcomes.failures.first(), outcomes.untried) {
        (None, _) => Ok(()),
        (Some(first), 0) => Err(Failure::Several {
            failed: outcomes.failures.len(),
            total,
            code: first.exit_code(),
        }),
        (Some(_), untried) => Err(Failure::Stopped { untried, total }),
    }
}

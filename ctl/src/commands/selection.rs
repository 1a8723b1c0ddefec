//! Selects claims by label for `claim edit` and `claim release`, and sums up what failed.

use api::plural::counted;
use api::views::Claim;
use client::{Filter, Pager};
use ctl_core::args::ConfirmFlags;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ipam_types::name::Name;

use crate::confirm::confirm;

/// A claim that a selector matched. To limit memory, it has only the name, and the generation and revision that fence a
/// change.
pub(super) struct SelectedClaim {
    pub(super) name: Name,
    pub(super) generation: u64,
    pub(super) revision: u64,
}

/// Lists the claims that match the selector, and asks the user to confirm by typing their number. `done` is the verb
/// for the prompt, such as "released".
pub(super) async fn select_and_confirm(
    context: &Context,
    selector: &str,
    done: &str,
    flags: ConfirmFlags,
) -> Result<Vec<SelectedClaim>, CliError> {
    let (client, tenant) = (&context.client, context.tenant()?);
    let select = |claim: Claim| {
        Some(SelectedClaim {
            name: claim.name,
            generation: claim.status.generation,
            revision: claim.status.revision,
        })
    };
    let list = |filter| async move { client.claim_list(tenant, &filter).await };
    let pager = Pager::new(Filter::new().by("labelSelector", selector));
    let claims = pager.filter_map(list, select).await?;
    if !claims.is_empty() {
        let count = claims.len().to_string();
        let what = format!("{} will be {done}", counted(&count, "claim"));
        confirm(&what, &count, flags.is_confirmed()).await?;
    }
    Ok(claims)
}

/// Returns an error if any of the `total` changes failed. `untried` is the number of changes that an outage prevented.
pub(super) fn require_no_failures(
    failures: &[CliError],
    untried: usize,
    total: usize,
) -> Result<(), CliError> {
    match (failures.first(), untried) {
        (None, _) => Ok(()),
        (Some(first), 0) => Err(CliError::Several {
            failed: failures.len(),
            total,
            code: first.exit_code(),
        }),
        (Some(_), untried) => Err(CliError::Stopped { untried, total }),
    }
}

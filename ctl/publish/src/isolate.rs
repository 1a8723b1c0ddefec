//! Finds the subnets whose changes fail the `check` command. The search bisects the changed subnets, so it need not
//! understand the command's messages.

use ipam_types::prefix::Prefix;

use crate::candidate::CandidateFile;
use crate::command::HookError;
use crate::config::OutputConfig;
use crate::draft::DraftRequest;
use crate::error::PublishError;
use crate::hold::{HoldReason, Holds};
use crate::install::check_files;
use crate::render::render_output;
use crate::warning::Warnings;

/// The most checks that the bisection runs. This is enough to find two faulty subnets among 500 changed ones.
const CHECKS_MAX: usize = 40;

/// Returns the subnets that must keep their old data for the `check` command to pass. Returns `None` if the fault is
/// not in the `changed` subnets.
pub(crate) async fn find_refused_subnets(
    output: &OutputConfig,
    request: &DraftRequest<'_>,
    changed: &[Prefix],
) -> Result<Option<Holds>, PublishError> {
    let mut holds = Holds::default();
    for subnet in changed {
        holds.add(*subnet, HoldReason::Unchecked);
    }
    if changed.is_empty() || refusal(output, request, &holds).await?.is_some() {
        return Ok(None);
    }
    let mut groups = vec![changed];
    for _ in 0..CHECKS_MAX {
        let Some(group) = groups.pop() else {
            break;
        };
        let mut fewer = holds.clone();
        for subnet in group {
            fewer.remove(*subnet);
        }
        match (refusal(output, request, &fewer).await?, group) {
            (None, _) => holds = fewer,
            (Some(error), [subnet]) => {
                holds = fewer;
                holds.add(*subnet, HoldReason::Refused(error.to_string()));
            }
            (Some(_), _) => groups.extend(group.rchunks(group.len().div_ceil(2))),
        }
    }
    Ok(Some(holds))
}

async fn refusal(
    output: &OutputConfig,
    request: &DraftRequest<'_>,
    holds: &Holds,
) -> Result<Option<HookError>, PublishError> {
    let request = DraftRequest {
        refused: holds.clone(),
        ..*request
    };
    let draft = render_output(output, &request, &mut Warnings::default())?;
    let mut candidates = Vec::new();
    for file in &draft.files {
        candidates.push((
            file,
            CandidateFile::write(file.file, &file.text_with_serial(1), file.access_from)?,
        ));
    }
    match check_files(&candidates, &[], &output.check).await {
        Ok(_) => Ok(None),
        Err(error @ HookError::Failed { .. }) => Ok(Some(error)),
        Err(error) => Err(PublishError::Check(error)),
    }
}

//! Attachments that ended while no node could be told.
//!
//! An ADD of such an attachment waits until its end is told: otherwise the old holding would be taken for a repeat's, and
//! freed later under the new container.

use crate::call::Attachment;
use crate::failure::{Code, Failure};
use crate::host::Host;
use crate::state::{ClaimRecord, Record};

/// Tells ipamd. An error where no node answers, or where `own` is among them and could not be given back; the others wait for
/// the next call.
pub(crate) async fn flush(host: &Host, own: Option<&Attachment>) -> Result<(), Failure> {
    let is_own = |record: &Record| own.is_some_and(|own| record.attachment() == *own);
    let waiting = host.state.pending_deletes();
    if waiting.is_empty() {
        return Ok(());
    }
    let must = waiting.iter().any(is_own);
    let lock = host.state.lock(must);
    let Some(_lock) = lock.ok().flatten() else {
        // Somebody else is at it.
        return Ok(());
    };
    release_all(host, &host.state.pending_deletes()).await?;
    if must && host.state.pending_deletes().iter().any(is_own) {
        let message = "this container's earlier address could not be given back yet";
        return Err(Failure::new(Code::TryAgain, message));
    }
    Ok(())
}

/// Tells of all, those with known generations in one request.
async fn release_all(host: &Host, waiting: &[Record]) -> Result<(), Failure> {
    let claims: Vec<&ClaimRecord> = waiting.iter().flat_map(|record| &record.claims).collect();
    let mut results = host.release(&claims).await?.into_iter();
    for record in waiting {
        let mut refusals = results.by_ref().take(record.claims.len()).flatten();
        let refusal = refusals.next();
        refusals.for_each(drop);
        let refusal = match refusal {
            None => host.release_remaining(record).await?,
            refusal @ Some(_) => refusal,
        };
        match refusal {
            Some(failure) if failure.code == Code::TryAgain => {}
            refusal => {
                host.state.delete_dequeue(&record.attachment());
                if let Some(failure) = refusal {
                    crate::log(&format!("an address was not given back: {failure}"));
                }
            }
        }
    }
    Ok(())
}

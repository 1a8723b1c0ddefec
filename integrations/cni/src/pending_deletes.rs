//! Completes DELs that were queued on the host because ipamd was unreachable.
//!
//! An ADD first completes a queued DEL of the same attachment. Otherwise it would reuse the old claim, and the queued
//! DEL would later release the new container's address.

use crate::call::Attachment;
use crate::failure::{CniError, CniErrorCode};
use crate::host::HostNetworkContext;
use crate::state::{AttachmentRecord, ClaimRecord};

/// Releases the claims of all queued DELs. Fails if ipamd is unreachable, or if the DEL of `own` is still queued
/// afterwards. Other DELs that fail temporarily stay queued.
pub(crate) async fn flush_pending_deletes(
    host: &HostNetworkContext,
    own: Option<&Attachment>,
) -> Result<(), CniError> {
    let is_own = |record: &AttachmentRecord| own.is_some_and(|own| record.attachment() == *own);
    let waiting = host.state.pending_deletes();
    if waiting.is_empty() {
        return Ok(());
    }
    let must = waiting.iter().any(is_own);
    let lock = host.state.lock_delete_queue(must);
    let Some(_lock) = lock.ok().flatten() else {
        // Another process is flushing the queue.
        return Ok(());
    };
    release_queued_claims(host, &host.state.pending_deletes()).await?;
    if must && host.state.pending_deletes().iter().any(is_own) {
        let message = "the previous address of this container has not been released yet";
        return Err(CniError::new(CniErrorCode::TryAgain, message));
    }
    Ok(())
}

/// Releases the claims with known generations in one request, then looks up the rest.
async fn release_queued_claims(
    host: &HostNetworkContext,
    waiting: &[AttachmentRecord],
) -> Result<(), CniError> {
    let claims: Vec<&ClaimRecord> = waiting.iter().flat_map(|record| &record.claims).collect();
    let mut results = host.release_claims(&claims).await?.into_iter();
    for record in waiting {
        let mut refusals = results.by_ref().take(record.claims.len()).flatten();
        let refusal = refusals.next();
        refusals.for_each(drop);
        let refusal = match refusal {
            None => host.release_claims_found_by_lookup(record).await?,
            refusal @ Some(_) => refusal,
        };
        match refusal {
            Some(failure) if failure.code == CniErrorCode::TryAgain => {}
            refusal => {
                host.state.dequeue_delete(&record.attachment());
                if let Some(failure) = refusal {
                    crate::log_to_stderr(&format!("failed to release an address: {failure}"));
                }
            }
        }
    }
    Ok(())
}

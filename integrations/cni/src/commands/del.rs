//! The CNI command DEL: releases an attachment's addresses.
//!
//! It succeeds even if ipamd does not know the attachment. If ipamd is unreachable, the release is queued on the host.

use std::time::Duration;

use crate::call::CniCall;
use crate::config::CniConfig;
use crate::failure::{CniError, CniErrorCode};
use crate::host::HostNetworkContext;
use crate::identity::AttachmentIdentity;
use crate::pending_deletes;
use crate::state::{AttachmentRecord, NetworkStateDir};

/// The timeout per request. After it the release is queued, so that pod deletion is not delayed.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn cni_del(call: &CniCall, mut config: CniConfig) -> Result<(), CniError> {
    let state_dir = config.parse_state_dir()?;
    let state = NetworkStateDir::new(&state_dir, &config.network);
    let _lock = state.lock_shared_for_call(REQUEST_TIMEOUT).await;
    let known = state.read_record(&call.attachment);
    let host = config.parse_connection_config().and_then(|server| {
        HostNetworkContext::new(&state_dir, &config.network, server, REQUEST_TIMEOUT)
    });
    let host = match (host, &known) {
        (Ok(host), _) => host,
        // Queue the release instead of failing: a configuration or token that has become invalid must not block pod
        // deletion.
        (Err(_), Some(record)) => return state.enqueue_delete(record),
        // A successful ADD would have left a record, so there is probably nothing to release.
        (Err(failure), None) => {
            crate::log_to_stderr(&format!(
                "skipping the release: this container has no record, and the ipamd client could not be set up: {failure}"
            ));
            return Ok(());
        }
    };
    let record = match known {
        Some(record) => record,
        None => placeholder_record(call, &host)?,
    };
    let failure = match host.release_attachment(&record).await {
        Ok(None) => {
            host.state.remove_record(&call.attachment);
            host.save_responding_endpoint();
            // Also send the releases that earlier DELs have queued. They stay queued if this fails.
            drop(pending_deletes::flush_pending_deletes(&host, None).await);
            return Ok(());
        }
        Ok(Some(failure)) => failure,
        Err(error) => error.into(),
    };
    if failure.code == CniErrorCode::TryAgain {
        return state.enqueue_delete(&record);
    }
    // ipamd has refused the release and would refuse a retry too, so drop the record and succeed. An operator has to
    // release the remaining claims.
    host.state.remove_record(&call.attachment);
    crate::log_to_stderr(&format!("failed to release the address: {failure}"));
    Ok(())
}

/// Builds a record for an attachment that has no record on this host. It lists no claims, so the release looks them up
/// by owner.
fn placeholder_record(
    call: &CniCall,
    host: &HostNetworkContext,
) -> Result<AttachmentRecord, CniError> {
    let holder = AttachmentIdentity {
        network: &host.network,
        node: &host.node,
        host_id: &host.host_id,
        attachment: &call.attachment,
    };
    let owner = holder.owner(
        &call.parse_cni_args().unwrap_or_default(),
        host.server.sticky,
    )?;
    Ok(AttachmentRecord::new(&call.attachment, owner))
}

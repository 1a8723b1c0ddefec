//! The CNI command DEL: releases an attachment's addresses.
//!
//! It succeeds even if ipamd does not know the attachment. If ipamd is unreachable, the release is queued on the host.

use std::time::Duration;

use crate::call::Call;
use crate::config::Config;
use crate::failure::{Code, Failure};
use crate::host::Host;
use crate::identity::Holder;
use crate::pending_deletes;
use crate::state::{NetworkState, Record};

/// The timeout per request. After it the release is queued, so that pod deletion is not delayed.
const DEADLINE: Duration = Duration::from_secs(1);

pub(super) async fn del(call: &Call, mut config: Config) -> Result<(), Failure> {
    let state_dir = config.state_dir()?;
    let state = NetworkState::new(&state_dir, &config.network);
    let _lock = state.lock_for_call(DEADLINE).await;
    let known = state.held(&call.attachment);
    let host = config
        .server()
        .and_then(|server| Host::new(&state_dir, &config.network, server, DEADLINE));
    let host = match (host, &known) {
        (Ok(host), _) => host,
        // A configuration or token that has become invalid must not block pod deletion.
        (Err(_), Some(record)) => return state.delete_queue(record),
        // A successful ADD would have left a record, so there is probably nothing to release.
        (Err(failure), None) => {
            crate::log(&format!(
                "skipping the release: this container has no record, and the ipamd client could not be set up: {failure}"
            ));
            return Ok(());
        }
    };
    let record = match known {
        Some(record) => record,
        None => unknown(call, &host)?,
    };
    let failure = match host.release_record(&record).await {
        Ok(None) => {
            host.state.forget(&call.attachment);
            host.endpoint_save();
            // They stay queued if this fails.
            drop(pending_deletes::flush(&host, None).await);
            return Ok(());
        }
        Ok(Some(failure)) => failure,
        Err(error) => error.into(),
    };
    if failure.code == Code::TryAgain {
        return state.delete_queue(&record);
    }
    // A retry would be rejected too, so an operator has to release what is left.
    host.state.forget(&call.attachment);
    crate::log(&format!("failed to release the address: {failure}"));
    Ok(())
}

/// A record for an attachment that has none on this host. Its claims are looked up by owner.
fn unknown(call: &Call, host: &Host) -> Result<Record, Failure> {
    let holder = Holder {
        network: &host.network,
        node: &host.node,
        host_id: &host.host_id,
        attachment: &call.attachment,
    };
    let owner = holder.owner(&call.args().unwrap_or_default(), host.server.sticky)?;
    Ok(Record::new(&call.attachment, owner))
}

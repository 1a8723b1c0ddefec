//! DEL: an attachment has ended. It succeeds whether or not ipamd knows of it, and while no node answers.

use std::time::Duration;

use crate::call::Call;
use crate::config::Config;
use crate::failure::{Code, Failure};
use crate::host::Host;
use crate::identity::Holder;
use crate::pending_deletes;
use crate::state::{NetworkState, Record};

/// A pod that ends does not wait longer for ipamd: its address is given back later.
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
        // A configuration or a token that is broken by now keeps no pod from ending.
        (Err(_), Some(record)) => return state.delete_queue(record),
        // An ADD that succeeded would be known: a container that never got so far must not hang for it.
        (Err(failure), None) => {
            crate::log(&format!(
                "nothing is known of this container, and nobody was asked: {failure}"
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
            // They go on waiting if it fails.
            drop(pending_deletes::flush(&host, None).await);
            return Ok(());
        }
        Ok(Some(failure)) => failure,
        Err(error) => error.into(),
    };
    if failure.code == Code::TryAgain {
        return state.delete_queue(&record);
    }
    // It would be refused again. What is left, if anything, is an operator's to free.
    host.state.forget(&call.attachment);
    crate::log(&format!("the address was not given back: {failure}"));
    Ok(())
}

/// What nothing is known of here: its claims are found by their owner.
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

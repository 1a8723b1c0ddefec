//! The CNI command GC: releases this host's claims in the network, except those of the attachments that the runtime
//! lists as valid.

use std::time::Duration;

use crate::call::Attachment;
use crate::config::CniConfig;
use crate::failure::{CniError, CniErrorCode};
use crate::host::{HostNetworkContext, claim_record};
use crate::pending_deletes;
use crate::state::ClaimRecord;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn cni_gc(mut config: CniConfig) -> Result<(), CniError> {
    let (state_dir, server) = (config.parse_state_dir()?, config.parse_connection_config()?);
    let valid = config.parse_valid_attachments()?.into_iter();
    let valid: Vec<Attachment> = valid
        .map(|valid| Attachment {
            container: valid.container,
            interface: valid.interface,
        })
        .collect();
    let host = HostNetworkContext::new(&state_dir, &config.network, server, REQUEST_TIMEOUT)?;
    let _lock = host.state.lock_shared_for_call(REQUEST_TIMEOUT).await;
    pending_deletes::flush_pending_deletes(&host, None).await?;
    let own = host.list_own_claims().await?;
    host.save_responding_endpoint();
    // Drops stale records that have no claim, so that the agent does not recover them after a restore.
    for record in host.state.all_records() {
        let attachment = record.attachment();
        if !valid.contains(&attachment) && own.iter().all(|(known, _)| *known != attachment) {
            host.state.remove_record(&attachment);
        }
    }
    let left = own
        .iter()
        .filter(|(attachment, _)| !valid.contains(attachment));
    let left: Vec<(&Attachment, ClaimRecord)> = left
        .map(|(attachment, claim)| (attachment, claim_record(claim)))
        .collect();
    let claims: Vec<&ClaimRecord> = left.iter().map(|(_, held)| held).collect();
    let results = host.release_claims(&claims).await?;
    let mut failures = Vec::new();
    for ((attachment, held), refusal) in left.iter().zip(results) {
        match refusal {
            None => host.state.remove_record(attachment),
            Some(failure) => failures.push(format!("{}: {failure}", held.address)),
        }
    }
    if failures.is_empty() {
        return Ok(());
    }
    let message = format!(
        "{} of {} addresses were not freed",
        failures.len(),
        left.len()
    );
    Err(CniError::new(CniErrorCode::TryAgain, message).with_details(failures.join("; ")))
}

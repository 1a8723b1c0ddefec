//! The CNI command GC: releases this host's claims in the network, except those of the attachments that the runtime
//! lists as valid.

use std::time::Duration;

use crate::call::Attachment;
use crate::config::Config;
use crate::failure::{Code, Failure};
use crate::host::{Host, held};
use crate::pending_deletes;
use crate::state::ClaimRecord;

const DEADLINE: Duration = Duration::from_secs(10);

pub(super) async fn gc(mut config: Config) -> Result<(), Failure> {
    let (state_dir, server) = (config.state_dir()?, config.server()?);
    let valid = config.valid_attachments()?.into_iter();
    let valid: Vec<Attachment> = valid
        .map(|valid| Attachment {
            container: valid.container,
            interface: valid.interface,
        })
        .collect();
    let host = Host::new(&state_dir, &config.network, server, DEADLINE)?;
    let _lock = host.state.lock_for_call(DEADLINE).await;
    pending_deletes::flush(&host, None).await?;
    let own = host.own().await?;
    host.endpoint_save();
    // Drops stale records that have no claim, so that the agent does not recover them after a restore.
    for record in host.state.all_held() {
        let attachment = record.attachment();
        if !valid.contains(&attachment) && own.iter().all(|(known, _)| *known != attachment) {
            host.state.forget(&attachment);
        }
    }
    let left = own
        .iter()
        .filter(|(attachment, _)| !valid.contains(attachment));
    let left: Vec<(&Attachment, ClaimRecord)> = left
        .map(|(attachment, claim)| (attachment, held(claim)))
        .collect();
    let claims: Vec<&ClaimRecord> = left.iter().map(|(_, held)| held).collect();
    let results = host.release(&claims).await?;
    let mut failures = Vec::new();
    for ((attachment, held), refusal) in left.iter().zip(results) {
        match refusal {
            None => host.state.forget(attachment),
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
    Err(Failure::new(Code::TryAgain, message).with(failures.join("; ")))
}

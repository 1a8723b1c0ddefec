//! The CNI command CHECK: verifies that the attachment still holds the addresses that ADD returned, and that `prevResult`
//! has them, with their gateways and routes.

use std::time::Duration;

use api::views::Claim;

use crate::call::CniCall;
use crate::config::CniConfig;
use crate::failure::{CniError, CniErrorCode};
use crate::host::{HostNetworkContext, claim_record};
use crate::identity::AttachmentIdentity;
use crate::prev_result::PrevResult;
use crate::state::AttachmentRecord;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn cni_check(call: &CniCall, mut config: CniConfig) -> Result<(), CniError> {
    let args = call.parse_cni_args()?;
    let (state_dir, server) = (config.parse_state_dir()?, config.parse_connection_config()?);
    let previous = config.parse_prev_result()?;
    let host = HostNetworkContext::new(&state_dir, &config.network, server, REQUEST_TIMEOUT)?;
    let holder = AttachmentIdentity {
        network: &host.network,
        node: &host.node,
        host_id: &host.host_id,
        attachment: &call.attachment,
    };
    let known = host.state.read_record(&call.attachment);
    let (claims, routes) = known.map_or_default(|it| (it.claims, it.routes));
    let record = AttachmentRecord {
        claims,
        routes,
        ..AttachmentRecord::new(&call.attachment, holder.owner(&args, host.server.sticky)?)
    };
    let Err(failure) = verify_attachment_claims(&host, &record, &previous).await else {
        return Ok(());
    };
    if failure.code != CniErrorCode::TryAgain
        && let Ok(status) = host.fetch_recovery_state().await
        && status.active
        && host.state.load_recovered_revision() != status.restore_revision
    {
        let message =
            "ipamd was restored, and the agent has not recovered this host's addresses yet";
        return Err(CniError::new(CniErrorCode::TryAgain, message).with_details(failure.message));
    }
    Err(failure)
}

async fn verify_attachment_claims(
    host: &HostNetworkContext,
    record: &AttachmentRecord,
    previous: &PrevResult,
) -> Result<(), CniError> {
    let there = host.list_attachment_claims(record).await?;
    let mismatch = |message: String| Err(CniError::new(CniErrorCode::Mismatch, message));
    let container = &record.container;
    if there.is_empty() {
        return mismatch(format!("container {container} no longer holds an address"));
    }
    for claim in &there {
        let held = claim_record(claim);
        if !previous.has_address(held.ip()) {
            return mismatch(format!(
                "container {container} holds {}, which is not in prevResult",
                held.address
            ));
        }
    }
    for before in &record.claims {
        // Compare only the claim's name and address, because a recovery or a migration changes its generation.
        let is_same = |claim: &Claim| {
            claim.name.as_str() == before.name && claim_record(claim).ip() == before.ip()
        };
        if !there.iter().any(is_same) {
            return mismatch(format!(
                "container {container} no longer holds {} under its original claim",
                before.address
            ));
        }
    }
    let gateways = record
        .claims
        .iter()
        .filter_map(|it| it.ip().zip(it.gateway));
    match previous.first_missing(gateways, &record.routes) {
        Some(missing) => mismatch(format!(
            "ADD returned {missing} to container {container}, which is not in prevResult"
        )),
        None => Ok(()),
    }
}

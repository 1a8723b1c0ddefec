//! The CNI command CHECK: verifies that the attachment still holds the addresses that ADD returned.

use std::time::Duration;

use api::views::Claim;

use crate::call::Call;
use crate::config::Config;
use crate::failure::{Code, Failure};
use crate::host::{Host, held};
use crate::identity::Holder;
use crate::state::Record;

const DEADLINE: Duration = Duration::from_secs(10);

pub(super) async fn check(call: &Call, mut config: Config) -> Result<(), Failure> {
    let args = call.args()?;
    let (state_dir, server) = (config.state_dir()?, config.server()?);
    let previous = config.previous_addresses()?;
    let host = Host::new(&state_dir, &config.network, server, DEADLINE)?;
    let holder = Holder {
        network: &host.network,
        node: &host.node,
        host_id: &host.host_id,
        attachment: &call.attachment,
    };
    let known = host.state.held(&call.attachment);
    let record = Record {
        claims: known.map(|record| record.claims).unwrap_or_default(),
        ..Record::new(&call.attachment, holder.owner(&args, host.server.sticky)?)
    };
    let Err(failure) = compare(&host, &record, &previous).await else {
        return Ok(());
    };
    if failure.code != Code::TryAgain
        && let Ok(Some(status)) = host.recovery().await
        && status.active
        && host.state.recovered() != status.restore_revision
    {
        let message =
            "ipamd was restored, and the agent has not recovered this host's addresses yet";
        return Err(Failure::new(Code::TryAgain, message).with(failure.message));
    }
    Err(failure)
}

async fn compare(host: &Host, record: &Record, previous: &[String]) -> Result<(), Failure> {
    let there = host.claims_of(record).await?;
    let mismatch = |message: String| Err(Failure::new(Code::Mismatch, message));
    let container = &record.container;
    if there.is_empty() {
        return mismatch(format!("container {container} no longer holds an address"));
    }
    for claim in &there {
        let held = held(claim);
        // The result has the prefix length of the range, which may not be the pool's.
        let is_same =
            |address: &String| address.split('/').next() == held.address.split('/').next();
        if !previous.iter().any(is_same) {
            return mismatch(format!(
                "container {container} holds {}, which is not in prevResult",
                held.address
            ));
        }
    }
    for before in &record.claims {
        // The generation is not compared: a recovery and a migration change it.
        let is_same =
            |claim: &Claim| claim.name.as_str() == before.name && held(claim).ip() == before.ip();
        if !there.iter().any(is_same) {
            return mismatch(format!(
                "container {container} no longer holds {} under its original claim",
                before.address
            ));
        }
    }
    Ok(())
}

//! Dispatches the CNI commands ADD, DEL, CHECK, GC and STATUS.

mod add;
mod check;
mod del;
mod gc;
mod status;

use std::time::Duration;

use tokio::time::timeout;

use crate::call::{CniCall, CniCommand};
use crate::config::CniConfig;
use crate::failure::{CniError, CniErrorCode};
use crate::version::CniVersion;

/// The timeout for a whole ADD. The kubelet waits at least two minutes.
const CNI_ADD_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs the command, and returns the text for stdout.
pub(crate) async fn dispatch_cni_command(
    call: &CniCall,
    config: CniConfig,
) -> Result<String, CniError> {
    let version = config.version;
    let since = |first: CniVersion, name: &str| {
        if version >= first {
            return Ok(());
        }
        let message = format!("config version does not allow {name}");
        Err(CniError::new(CniErrorCode::Version, message)
            .with_details(format!("config is {version}, {name} requires {first}")))
    };
    match call.command {
        CniCommand::Add => {
            let added = timeout(CNI_ADD_TIMEOUT, add::cni_add(call, config)).await;
            return added.unwrap_or_else(|_| {
                let message = format!("ipamd took longer than {} s", CNI_ADD_TIMEOUT.as_secs());
                Err(CniError::new(CniErrorCode::TryAgain, message))
            });
        }
        CniCommand::Del => del::cni_del(call, config).await?,
        CniCommand::Check => {
            since(CniVersion::V0_4_0, "CHECK")?;
            check::cni_check(call, config).await?;
        }
        CniCommand::Gc => {
            since(CniVersion::V1_1_0, "GC")?;
            gc::cni_gc(config).await?;
        }
        CniCommand::Status => {
            since(CniVersion::V1_1_0, "STATUS")?;
            status::cni_status(config).await?;
        }
        CniCommand::Version => {}
    }
    Ok(String::new())
}

//! Dispatches the CNI commands ADD, DEL, CHECK, GC and STATUS.

mod add;
mod check;
mod del;
mod gc;
mod status;

use std::time::Duration;

use tokio::time::timeout;

use crate::call::{Call, Command};
use crate::config::Config;
use crate::failure::{Code, Failure};
use crate::version::Version;

/// The timeout for a whole ADD. The kubelet waits at least two minutes.
const ADD_MAX: Duration = Duration::from_secs(30);

/// Runs the command, and returns the text for stdout.
pub(crate) async fn run(call: &Call, config: Config) -> Result<String, Failure> {
    let version = config.version;
    let since = |first: Version, name: &str| {
        if version >= first {
            return Ok(());
        }
        let message = format!("config version does not allow {name}");
        Err(Failure::new(Code::Version, message)
            .with(format!("config is {version}, {name} requires {first}")))
    };
    match call.command {
        Command::Add => {
            let added = timeout(ADD_MAX, add::add(call, config)).await;
            return added.unwrap_or_else(|_| {
                let message = format!("ipamd took longer than {} s", ADD_MAX.as_secs());
                Err(Failure::new(Code::TryAgain, message))
            });
        }
        Command::Del => del::del(call, config).await?,
        Command::Check => {
            since(Version::V0_4_0, "CHECK")?;
            check::check(call, config).await?;
        }
        Command::Gc => {
            since(Version::V1_1_0, "GC")?;
            gc::gc(config).await?;
        }
        Command::Status => {
            since(Version::V1_1_0, "STATUS")?;
            status::status(config).await?;
        }
        Command::Version => {}
    }
    Ok(String::new())
}

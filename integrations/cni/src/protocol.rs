//! The CNI execution protocol: reads the environment and stdin, and writes a result or error to stdout.

use std::io::{IsTerminal, Read, Write};
use std::process::ExitCode;

use serde_json::{Value, json};

use crate::call::{CniCall, CniCommand};
use crate::config::CniConfig;
use crate::failure::{CniError, CniErrorCode, CniErrorJson};
use crate::{build_async_runtime, commands, version};

pub(crate) fn run_cni_plugin() -> ExitCode {
    let mut input = Vec::new();
    let (text, code) = match handle_cni_call(&mut input) {
        Ok(text) => (text, ExitCode::SUCCESS),
        Err(failure) => {
            let document = CniErrorJson::new(requested_cni_version(&input), &failure);
            let text = serde_json::to_string(&document).unwrap_or_default();
            (text, ExitCode::FAILURE)
        }
    };
    let mut stdout = std::io::stdout().lock();
    let printed = stdout.write_all(text.as_bytes());
    match printed.and_then(|()| stdout.flush()) {
        Ok(()) => code,
        Err(_) => ExitCode::FAILURE,
    }
}

fn handle_cni_call(input: &mut Vec<u8>) -> Result<String, CniError> {
    let call = CniCall::from_env(|name| std::env::var(name).ok())?;
    let mut stdin = std::io::stdin().lock();
    // Do not wait for stdin if a user runs VERSION in a terminal, because no configuration is piped in then.
    if call.command != CniCommand::Version || !stdin.is_terminal() {
        stdin.read_to_end(input).map_err(|error| {
            CniError::new(
                CniErrorCode::File,
                format!("error reading from stdin: {error}"),
            )
        })?;
    }
    if call.command == CniCommand::Version {
        let versions = json!({
            "cniVersion": requested_cni_version(input),
            "supportedVersions": version::supported_version_names(),
        });
        return Ok(versions.to_string());
    }
    let config = CniConfig::parse(input)?;
    if !matches!(call.command, CniCommand::Gc | CniCommand::Status) {
        call.attachment.validate_names()?;
    }
    let runtime = build_async_runtime().map_err(|error| {
        CniError::new(
            CniErrorCode::File,
            format!("the plugin could not be started: {error}"),
        )
    })?;
    runtime.block_on(commands::dispatch_cni_command(&call, config))
}

/// The `cniVersion` of the input, or the newest version if it is missing or unsupported.
fn requested_cni_version(input: &[u8]) -> &'static str {
    let document = serde_json::from_slice::<Value>(input).unwrap_or_default();
    let stated = document["cniVersion"].as_str();
    let known = version::supported_version_names()
        .into_iter()
        .find(|name| Some(*name) == stated);
    known.unwrap_or(version::NEWEST_CNI_VERSION)
}

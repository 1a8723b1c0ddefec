//! `ipam-cni install`: copies the credentials, the binary and the network configuration to the host.
//!
//! The configuration is written last, because the runtime starts calling the plugin as soon as it appears.

use std::fs;
use std::path::Path;

use serde_json::{Map, Value, json};

use crate::arguments::{HostPathArgs, InstallArgs};
use crate::config::{CniConfig, DEFAULT_STATE_DIR, defaults};
use crate::failure::CniError;
use crate::log_to_stderr;
use crate::state::{
    NODE_LABELS_FILE_NAME, NetworkStateDir, first_install_file_path, node_name_file_path,
    write_atomically_with_mode,
};

/// The value of `ipam.type`, and the binary's file name.
const PLUGIN_NAME: &str = "ipam-cni";

pub(crate) fn run_install(install: &InstallArgs) -> Result<(), CniError> {
    let configuration = render_network_config_file(install)?;
    let state_dir = &install.paths.state_dir;
    let marker = first_install_file_path(state_dir);
    // This is the first installation if the state directory is empty. Ignore the file with the host's labels, which an
    // operator may write beforehand.
    let mut entries = fs::read_dir(state_dir).into_iter().flatten();
    if entries.any(|entry| !entry.is_ok_and(|it| it.file_name() == NODE_LABELS_FILE_NAME)) {
        drop(fs::remove_file(marker));
    } else {
        write_if_changed(&marker, b"", 0o644)?;
    }
    copy_credentials(&install.paths)?;
    if let Some(name) = &install.node_name {
        write_if_changed(
            &node_name_file_path(&install.paths.state_dir),
            name.as_bytes(),
            0o644,
        )?;
    }
    if !install.endpoints.is_empty() {
        let mut ipam = Map::new();
        fill_ipam_section_from_flags(&mut ipam, install);
        ipam.retain(|key, _| defaults::INSTALLED_DEFAULT_KEYS.contains(&key.as_str()));
        let path = defaults::defaults_file_path(&install.paths.state_dir);
        write_if_changed(&path, Value::Object(ipam).to_string().as_bytes(), 0o644)?;
    }
    let own = std::env::current_exe()
        .map_err(|error| CniError::from_file_error(Path::new(PLUGIN_NAME), &error))?;
    write_if_changed(&install.bin_dir.join(PLUGIN_NAME), &read_file(&own)?, 0o755)?;
    if let Some((path, text)) = configuration {
        write_if_changed(&path, text.as_bytes(), 0o644)?;
        // Update the network's saved connection settings, so that the agent need not wait for the next ADD to learn
        // them.
        if let Ok(mut config) = CniConfig::from_conf_or_conflist(text.as_bytes(), Value::Null)
            && let state = NetworkStateDir::new(state_dir, &config.network)
            && state.load_connection_config().is_some()
        {
            let saved = state.save_connection_config(&config.parse_connection_config()?);
            saved.map_err(|error| CniError::from_file_error(state_dir, &error))?;
        }
    }
    Ok(())
}

/// Copies the token and the CA certificates to the state directory, if they have changed.
pub(crate) fn copy_credentials(paths: &HostPathArgs) -> Result<(), CniError> {
    let files = [(&paths.token, "token", 0o600), (&paths.ca, "ca.crt", 0o644)];
    for (from, name, mode) in files {
        if let Some(from) = from {
            write_if_changed(&paths.state_dir.join(name), &read_file(from)?, mode)?;
        }
    }
    Ok(())
}

fn read_file(path: &Path) -> Result<Vec<u8>, CniError> {
    fs::read(path).map_err(|error| CniError::from_file_error(path, &error))
}

/// Writes a file atomically, unless it already has this content.
fn write_if_changed(path: &Path, bytes: &[u8], mode: u32) -> Result<(), CniError> {
    if fs::read(path).is_ok_and(|there| there == bytes) {
        return Ok(());
    }
    write_atomically_with_mode(path, bytes, mode, true)
        .map_err(|error| CniError::from_file_error(path, &error))?;
    log_to_stderr(&format!("wrote {}", path.display()));
    Ok(())
}

/// Validates the network configuration to install, and returns its path and content. Returns `None` without
/// `--conflist` or `--into`. Runs before any other file is written.
fn render_network_config_file(
    install: &InstallArgs,
) -> Result<Option<(std::path::PathBuf, String)>, CniError> {
    let (from, to) = match (&install.conflist, &install.into) {
        (None, None) => return Ok(None),
        (Some(from), _) => {
            let name = from.file_name().unwrap_or_default();
            (from.clone(), install.conf_dir.join(name))
        }
        (None, Some(name)) => (install.conf_dir.join(name), install.conf_dir.join(name)),
    };
    let text = read_file(&from)?;
    let mut document: Value = serde_json::from_slice(&text).map_err(|error| {
        CniError::invalid_config(format!("{} is not JSON: {error}", from.display()))
    })?;
    let count = edit_ipam_sections(&mut document, &mut |ipam| {
        fill_ipam_section_from_flags(ipam, install);
    });
    if count == 0 {
        let message = format!("{} has no plugin with an `ipam` section", from.display());
        return Err(CniError::invalid_config(message));
    }
    // Refuse a configuration without valid endpoints, because every ADD would then fail.
    let mut wrong = None;
    edit_ipam_sections(&mut document, &mut |ipam| {
        let endpoints = ipam.get("endpoints").and_then(Value::as_array);
        let endpoints = endpoints.into_iter().flatten().filter_map(Value::as_str);
        let mut endpoints = endpoints.peekable();
        if endpoints.peek().is_none() {
            wrong = Some("no ipamd endpoint is configured: add --endpoint URL".to_owned());
        }
        let is_url = |text: &&str| text.starts_with("http://") || text.starts_with("https://");
        if let Some(other) = endpoints.find(|endpoint| !is_url(endpoint)) {
            wrong = Some(format!(
                "the endpoint {other} is not a URL such as http://{other}"
            ));
        }
    });
    if let Some(wrong) = wrong {
        return Err(CniError::invalid_config(format!(
            "{}: {wrong}",
            from.display()
        )));
    }
    if from == to {
        let before = to.with_added_extension("before-ipam-cni");
        if !before.exists() {
            write_if_changed(&before, &text, 0o644)?;
        }
    }
    let text = serde_json::to_string_pretty(&document).unwrap_or_default();
    Ok(Some((to, text + "\n")))
}

/// Applies `change` to the `ipam` section of each plugin, and returns the number of sections.
fn edit_ipam_sections(
    document: &mut Value,
    change: &mut impl FnMut(&mut Map<String, Value>),
) -> usize {
    let mut count = 0;
    if let Some(ipam) = document.get_mut("ipam").and_then(Value::as_object_mut) {
        change(ipam);
        count += 1;
    }
    let plugins = document.get_mut("plugins").and_then(Value::as_array_mut);
    for plugin in plugins.into_iter().flatten() {
        count += edit_ipam_sections(plugin, change);
    }
    count
}

fn fill_ipam_section_from_flags(ipam: &mut Map<String, Value>, install: &InstallArgs) {
    let state_dir = &install.paths.state_dir;
    let file = |stated: bool, name| stated.then(|| json!(state_dir.join(name)));
    let stated = [
        ("type", Some(json!(PLUGIN_NAME))),
        (
            "endpoints",
            (!install.endpoints.is_empty()).then(|| json!(install.endpoints)),
        ),
        (
            "tenant",
            install.tenant.as_ref().map(|tenant| json!(tenant)),
        ),
        ("tokenFile", file(install.paths.token.is_some(), "token")),
        ("caFile", file(install.paths.ca.is_some(), "ca.crt")),
        (
            "stateDir",
            (state_dir != Path::new(DEFAULT_STATE_DIR)).then(|| json!(state_dir)),
        ),
    ];
    for (key, value) in stated {
        if let Some(value) = value {
            ipam.insert(key.to_owned(), value);
        }
    }
}

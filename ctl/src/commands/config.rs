//! `ipamctl config`: lists and edits the clusters in the configuration file, preserving its comments and order.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use api::proxy::hide_credentials;
use ctl_core::args::{Format, Global};
use ctl_core::failure::CliError;
use ctl_core::input::text;
use ctl_core::output::{self, Column, Output, Row, columns};
use ctl_core::settings::{config_path, parse_proxy};
use serde::Serialize;
use tempfile::Builder;
use toml_edit::{Array, DocumentMut, Item, Table, TomlError, value};

use crate::args::ConfigCommand;

/// A cluster of the configuration file, as a row of `ipamctl config list`.
#[derive(Debug, Serialize)]
struct ConfigContextRow {
    name: String,
    current: bool,
    endpoints: String,
    tenant: String,
}

impl Row for ConfigContextRow {
    const COLUMNS: &'static [Column] = columns!("NAME" "CURRENT" "ENDPOINTS" "TENANT"; wide);

    fn name(&self) -> String {
        self.name.clone()
    }

    fn cells(&self, _: u64) -> Vec<String> {
        let current = if self.current { "*" } else { "" };
        vec![
            self.name.clone(),
            current.to_owned(),
            self.endpoints.clone(),
            self.tenant.clone(),
        ]
    }
}

pub(super) fn run_config_command(global: &Global, command: ConfigCommand) -> Result<(), CliError> {
    let path = config_path().ok_or_else(|| {
        CliError::Usage(
            "cannot locate the configuration file: neither XDG_CONFIG_HOME nor HOME is set"
                .to_owned(),
        )
    })?;
    // If the file is a symlink, edit its target instead of replacing the link.
    let path = fs::canonicalize(&path).unwrap_or(path);
    let is_edit = !matches!(command, ConfigCommand::List);
    let _lock = is_edit.then(|| lock_config_directory(&path)).transpose()?;
    let mut file = read_config_file(&path)?;
    match command {
        ConfigCommand::List => return list_config_contexts(&file, global.output),
        ConfigCommand::Use { name } => {
            require_context_in_config(&file, &name)?;
            file["context"] = value(&name);
            write_config_file(&path, &file)?;
            output::note(&format!("cluster {name} is now the default"));
        }
        ConfigCommand::Set {
            name,
            token_command,
        } => {
            set_config_context(&mut file, &name, global, token_command)?;
            write_config_file(&path, &file)?;
            output::note(&format!("cluster {name} saved in {}", path.display()));
        }
        ConfigCommand::Delete { name } => {
            require_context_in_config(&file, &name)?;
            if let Some(contexts) = file["contexts"].as_table_like_mut() {
                contexts.remove(&name);
            }
            if current_context(&file) == Some(&name) {
                file.remove("context");
            }
            write_config_file(&path, &file)?;
            output::note(&format!("cluster {name} deleted from {}", path.display()));
        }
    }
    Ok(())
}

fn current_context(file: &DocumentMut) -> Option<&str> {
    file.get("context")?.as_str()
}

fn require_context_in_config(file: &DocumentMut, name: &str) -> Result<(), CliError> {
    let contexts = file.get("contexts").and_then(Item::as_table_like);
    if contexts.is_some_and(|contexts| contexts.contains_key(name)) {
        return Ok(());
    }
    let reason =
        format!("there is no cluster {name} in the file; `ipamctl config list` shows them");
    Err(CliError::NotFound(reason))
}

fn list_config_contexts(file: &DocumentMut, format: Format) -> Result<(), CliError> {
    let contexts = file.get("contexts").and_then(Item::as_table_like);
    let text = |item: Option<&Item>| {
        let text = item.and_then(Item::as_str);
        text.unwrap_or_default().to_owned()
    };
    let listed: Vec<ConfigContextRow> = contexts
        .into_iter()
        .flat_map(|contexts| contexts.iter())
        .map(|(name, item)| {
            let endpoints = item.get("endpoints").and_then(Item::as_array);
            let endpoints = endpoints.into_iter().flat_map(|urls| urls.iter());
            let endpoints: Vec<&str> = endpoints.filter_map(|url| url.as_str()).collect();
            ConfigContextRow {
                current: current_context(file) == Some(name),
                name: name.to_owned(),
                endpoints: endpoints.join(","),
                tenant: text(item.get("tenant")),
            }
        })
        .collect();
    Output::new(format).list(&listed, None)
}

fn set_config_context(
    file: &mut DocumentMut,
    name: &str,
    global: &Global,
    token_command: Option<String>,
) -> Result<(), CliError> {
    if let Some(text) = &global.proxy {
        parse_proxy("--proxy", text)?;
    }
    let is_first = !file.contains_key("contexts");
    let contexts = file.entry("contexts").or_insert_with(|| {
        let mut table = Table::new();
        table.set_implicit(true);
        Item::Table(table)
    });
    let contexts = contexts.as_table_mut().ok_or_else(|| {
        CliError::File("`contexts` in the configuration file is not a table".to_owned())
    })?;
    let context = contexts
        .entry(name)
        .or_insert_with(|| Item::Table(Table::new()));
    if !global.endpoint.is_empty() {
        context["endpoints"] = value(Array::from_iter(&global.endpoint));
    }
    let absolute = |path: &PathBuf| {
        let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
        path.to_string_lossy().into_owned()
    };
    for (key, text) in [
        ("tenant", global.tenant.as_ref().map(ToString::to_string)),
        ("ca_file", global.ca_file.as_ref().map(absolute)),
        ("cert", global.cert.as_ref().map(absolute)),
        ("proxy", global.proxy.clone()),
        ("token_file", global.token_file.as_ref().map(absolute)),
        ("token_command", token_command),
    ] {
        if let Some(text) = text {
            context[key] = value(text);
        }
    }
    if is_first {
        file["context"] = value(name);
    }
    Ok(())
}

/// Creates and locks the file's directory, so that concurrent commands do not undo each other's edits.
fn lock_config_directory(path: &Path) -> Result<fs::File, CliError> {
    let folder = path.parent().unwrap_or(path);
    let opened = fs::create_dir_all(folder).and_then(|()| fs::File::open(folder));
    let locked = opened.and_then(|lock| lock.lock().map(|()| lock));
    locked.map_err(|source| unwritable(path, source))
}

fn unwritable(path: &Path, source: io::Error) -> CliError {
    let what = format!("cannot write {}", path.display());
    CliError::Local { what, source }
}

fn read_config_file(path: &Path) -> Result<DocumentMut, CliError> {
    if path
        .metadata()
        .is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    {
        return Ok(DocumentMut::new());
    }
    let text = text::whole(path)?;
    text.parse().map_err(|error: TomlError| {
        let error = api::confusables::explain(&error.to_string(), &text, error.span());
        CliError::File(format!(
            "{} is not a valid configuration file: {error}",
            path.display()
        ))
    })
}

/// Replaces the configuration file atomically. If the file contains a proxy's password, it is made readable only by its
/// owner.
fn write_config_file(path: &Path, file: &DocumentMut) -> Result<(), CliError> {
    let written = || {
        let (text, folder) = (file.to_string(), path.parent().unwrap_or(path));
        let has_password = hide_credentials(&text) != text;
        let mode = fs::Permissions::from_mode(if has_password { 0o600 } else { 0o666 });
        let mut new = Builder::new().permissions(mode).tempfile_in(folder)?;
        new.write_all(text.as_bytes())?;
        Ok(new.into_temp_path().persist(path)?)
    };
    written().map_err(|source| unwritable(path, source))
}

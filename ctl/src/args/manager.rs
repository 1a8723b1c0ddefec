//! The values of `--manager`.

use ipam_types::command::Manager;

/// The value of `--manager` in the API's spelling. `None` for the word `none`, which removes the manager.
#[derive(Debug, Clone)]
pub(crate) struct OptionalManager(pub(crate) Option<String>);

pub(super) fn parse_manager(text: &str) -> Result<String, String> {
    let names = Manager::ALL.map(Manager::as_str);
    let found = names
        .into_iter()
        .find(|name| name.eq_ignore_ascii_case(text));
    found
        .map(str::to_owned)
        .ok_or_else(|| format!("expected one of {}", names.join(", ")))
}

pub(super) fn parse_optional_manager(text: &str) -> Result<OptionalManager, String> {
    let manager = (text != "none").then(|| parse_manager(text)).transpose();
    manager
        .map(OptionalManager)
        .map_err(|reason| format!("{reason}; none is also allowed"))
}

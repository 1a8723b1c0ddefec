//! The flags of `pool edit` for the load balancer controllers of a pool.

use clap::Args;
use ctl_core::failure::CliError;

#[derive(Debug, Args)]
pub(crate) struct ControllerEditFlags {
    /// A load balancer controller that may claim from the pool; may be repeated; replaces the current list
    #[arg(
        long,
        value_delimiter = ',',
        group = "controller-list",
        value_name = "NAME"
    )]
    controller: Vec<String>,
    /// Remove all controllers
    #[arg(long, group = "controller-list")]
    no_controllers: bool,
    /// Add a controller to the list; may be repeated
    #[arg(
        long,
        value_delimiter = ',',
        conflicts_with = "controller-list",
        value_name = "NAME"
    )]
    add_controller: Vec<String>,
    /// Remove a controller, so that no recovery waits for it; may be repeated
    #[arg(
        long,
        value_delimiter = ',',
        conflicts_with = "controller-list",
        value_name = "NAME"
    )]
    remove_controller: Vec<String>,
}

impl ControllerEditFlags {
    /// Returns the complete new list of controllers, if `--controller` or `--no-controllers` was given.
    pub(super) fn replacement(&self) -> Option<Vec<String>> {
        (self.no_controllers || !self.controller.is_empty()).then(|| self.controller.clone())
    }

    /// Whether the flags add or remove controllers, so that the new list depends on the pool's current list.
    pub(crate) fn is_relative(&self) -> bool {
        !self.add_controller.is_empty() || !self.remove_controller.is_empty()
    }

    pub(crate) fn apply_to(&self, mut listed: Vec<String>) -> Result<Vec<String>, CliError> {
        for name in &self.remove_controller {
            if !listed.contains(name) {
                let reason =
                    format!("the pool does not list the controller {name}; an ancestor may");
                return Err(CliError::NotFound(reason));
            }
        }
        listed.retain(|name| !self.remove_controller.contains(name));
        for name in &self.add_controller {
            if !listed.contains(name) {
                listed.push(name.clone());
            }
        }
        Ok(listed)
    }
}

//! Decides what a command does, from facts and the inventory. Nothing here sends a request, prints, or knows a format.

mod class_requests;
pub(crate) mod compare;
mod hosts;
pub(crate) mod import;
pub(crate) mod layout;
pub(crate) mod observed;
pub(crate) mod options;
mod pool_requests;
mod ranges;
pub(crate) mod recovery;
pub(crate) mod server_hosts;
pub(crate) mod settings;
pub(crate) mod step;
pub(crate) mod vlans;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

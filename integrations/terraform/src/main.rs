//! The ipamd provider for `OpenTofu` and Terraform. `docs/guides/terraform.md` is its manual.
//!
//! [`plugin`] speaks the plugin protocol and passes each call to [`provider`]. [`plan`], [`apply`] and [`refresh`]
//! implement the lifecycle once for all resources, from the tables in [`attributes`]. [`marker`] explains how a
//! resource recognizes its object, and [`in_place`] explains when a resource may lose its block.

mod apply;
mod attributes;
mod convert;
mod data_sources;
mod destroyed_pools;
mod diagnostic;
mod existing;
mod holders;
mod host;
mod in_place;
mod limited_role;
mod marker;
mod notes;
mod occupied;
mod plan;
mod plugin;
mod pool_destroy;
mod pool_of_block;
mod private;
mod provider;
mod recovery;
mod refresh;
mod remote;
mod renamed;
mod replacement;
mod requested_blocks;
mod reshape;
mod schema;
mod session;
mod tenant_destroy;
mod value;
mod vlan;

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    plugin::serve_plugin().await
}

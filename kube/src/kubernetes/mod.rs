//! The Kubernetes API, through kube-rs.

mod client;
mod objects;
mod warnings;
mod watched;

pub(crate) use client::{
    ApiServerFlags, KubernetesClient, config_value, https_origin, new_object, secret_value,
};
pub(crate) use objects::{Node, Pod, PodAddress, PodSightings};
pub(crate) use warnings::{NodeWarnings, Warning, warn_on_node};
pub(crate) use watched::{Objects, Watched};

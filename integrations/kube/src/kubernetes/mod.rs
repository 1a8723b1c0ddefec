//! The Kubernetes API, through kube-rs.

mod client;
mod election;
mod labels;
mod objects;
mod warnings;
mod watched;

pub(crate) use client::{
    ApiServerFlags, KubernetesClient, config_value, https_origin, new_object, secret_value,
};
pub(crate) use election::{Election, LEASE_RENEWAL_INTERVAL};
pub(crate) use labels::NodeLabels;
pub(crate) use objects::{Node, Pod, PodAddress, PodSightings, Summary, parse_address, parse_cidr};
pub(crate) use warnings::{EventSubject, Warning, Warnings, record_warning};
pub(crate) use watched::{Objects, Watched};

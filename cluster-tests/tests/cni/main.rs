//! `ipam-cni` as a container runtime calls it, against real nodes.

mod agent;
mod bridge;
mod calls;
mod crowd;
mod harness;
mod host_local;
mod keys;
mod machine;
mod recovery;

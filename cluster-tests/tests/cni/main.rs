//! `ipam-cni` as a container runtime calls it, against real nodes.

mod agent;
mod bridge;
mod calls;
mod harness;
mod host_local;
mod keys;
mod load;
mod netns;
mod recovery;
mod shared_space;

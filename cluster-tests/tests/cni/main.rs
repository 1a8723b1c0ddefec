//! Integration tests that call `ipam-cni` as a container runtime does, against real ipamd nodes.

mod advice;
mod agent;
mod bridge;
mod calls;
mod harness;
mod host_local;
mod imported;
mod keys;
mod load;
mod netns;
mod next_hops;
mod node_labels;
mod recovery;
mod recovery_fixture;
mod released;
mod shared_space;

//! Determines this node's id and the initial members, from `--cluster` or from the pod names of a `StatefulSet`.

use super::error::{out_of_bounds_error, require_flag};
use super::service::StatefulSetPods;
use super::{ConfigError, HeadlessService, Members, ServeFlags};

/// Maximum number of initial members. Each write waits for a majority of them.
const INITIAL_MEMBERS_MAX: u64 = 9;

/// This node's id and host name, and the cluster's initial members.
#[derive(Debug)]
pub(super) struct NodeIdentity {
    pub(super) node_id: u64,
    pub(super) cluster: Members,
    /// The host under which the other members know this node, if it is known.
    pub(super) host: Option<String>,
}

impl NodeIdentity {
    pub(super) fn from_flags(flags: &ServeFlags, host_name: &str) -> Result<Self, ConfigError> {
        if flags.node_id == Some(0) {
            return Err(out_of_bounds_error("node-id", &0, "a number from 1"));
        }
        if flags.ordinals_start.is_some() && flags.cluster_dns.is_none() {
            return Err(ConfigError::Contradiction(
                "ordinals-start is set without cluster-dns; it gives the ordinal of the first pod of a StatefulSet",
            ));
        }
        match (&flags.cluster_dns, &flags.cluster, flags.replicas) {
            (Some(_), Some(_), _) => Err(ConfigError::Contradiction(
                "cluster and cluster-dns are both set; use only one of them",
            )),
            (None, _, Some(_)) => Err(ConfigError::Contradiction(
                "replicas is set without cluster-dns; set both, or list the members with --cluster",
            )),
            (Some(service), None, replicas) => {
                let start = flags.ordinals_start.unwrap_or(0);
                Self::from_stateful_set(service, (start, replicas), flags.node_id, host_name)
            }
            (None, cluster, None) => Self::from_members(cluster.clone(), flags.node_id),
        }
    }

    fn from_members(cluster: Option<Members>, node_id: Option<u64>) -> Result<Self, ConfigError> {
        let node_id = require_flag(node_id, "node-id")?;
        let cluster = require_flag(cluster, "cluster")?;
        let host = cluster.host(node_id).map(str::to_owned);
        Ok(Self {
            node_id,
            cluster,
            host,
        })
    }

    /// Derives the node id and the members from the pod names of a `StatefulSet`. Node `n` is the pod with ordinal
    /// `n - 1`, even if the ordinals do not start at 0.
    fn from_stateful_set(
        service: &HeadlessService,
        (start, replicas): (u64, Option<u64>),
        node_id: Option<u64>,
        host_name: &str,
    ) -> Result<Self, ConfigError> {
        let replicas = require_flag(replicas, "replicas")?;
        if !(1..=INITIAL_MEMBERS_MAX).contains(&replicas) {
            return Err(out_of_bounds_error("replicas", &replicas, "1 to 9"));
        }
        let (pods, ordinal) = StatefulSetPods::set_and_ordinal_of_host(service, host_name);
        let by_name = ordinal.and_then(|ordinal| ordinal.checked_add(1));
        let Some(node_id) = node_id.or(by_name) else {
            return Err(ConfigError::NoOrdinal {
                host_name: host_name.to_owned(),
            });
        };
        if by_name.is_some_and(|by_name| by_name != node_id) {
            return Err(ConfigError::Contradiction(
                "node-id must be the ordinal in the host name plus 1, because the other pods expect that id; leave it out, or list the members with --cluster",
            ));
        }
        Ok(Self {
            node_id,
            cluster: pods.members(start, replicas),
            host: Some(pods.pod_host_name(node_id - 1)),
        })
    }
}

/// The host name, which in a pod is the pod's name.
pub(super) fn host_name() -> String {
    let uname = rustix::system::uname();
    uname.nodename().to_string_lossy().into_owned()
}

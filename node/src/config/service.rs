//! Derives member addresses from the DNS names of a Kubernetes `StatefulSet`: `SET-0.SERVICE`, `SET-1.SERVICE` and so on, under its
//! headless service.
//!
//! A pod keeps its name when its IP address changes, and the name is resolved at each connection attempt. So the configuration and
//! the membership store only names.

use std::str::FromStr;

use super::members::{Members, parse_host_and_port};

/// A headless service and the peer port of its pods: `NAME:PORT`.
#[derive(Debug, Clone, PartialEq, Eq, serde::Deserialize)]
#[serde(try_from = "String")]
pub struct HeadlessService {
    name: String,
    port: u16,
}

/// The error for a `--cluster-dns` value that is not of the form `NAME:PORT`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` {problem}; expected NAME:PORT, such as ipamd.default.svc.cluster.local:7401")]
pub struct InvalidService {
    text: String,
    problem: &'static str,
}

impl FromStr for HeadlessService {
    type Err = InvalidService;

    fn from_str(text: &str) -> Result<Self, InvalidService> {
        let (name, port) = parse_host_and_port(text).map_err(|problem| InvalidService {
            text: text.to_owned(),
            problem,
        })?;
        Ok(Self {
            name: name.to_owned(),
            port,
        })
    }
}

impl TryFrom<String> for HeadlessService {
    type Error = InvalidService;

    fn try_from(text: String) -> Result<Self, InvalidService> {
        text.parse()
    }
}

/// The pods of one `StatefulSet`, which have DNS names under its headless service.
#[derive(Debug)]
pub(super) struct StatefulSetPods<'a> {
    service: &'a HeadlessService,
    set: &'a str,
}

impl<'a> StatefulSetPods<'a> {
    /// Splits a pod's host name, such as `ipamd-2`, into its `StatefulSet` and its ordinal. If the name has no ordinal,
    /// assumes that the set has the same name as its service, as is customary.
    pub(super) fn set_and_ordinal_of_host(
        service: &'a HeadlessService,
        host_name: &'a str,
    ) -> (StatefulSetPods<'a>, Option<u64>) {
        // Drop any domain from the host name. The pod's name is the first label.
        let pod = host_name.split('.').next().unwrap_or_default();
        let of_pod = pod
            .rsplit_once('-')
            .and_then(|(set, ordinal)| Some((set, ordinal.parse().ok()?)));
        let set = of_pod.map_or_else(
            || service.name.split('.').next().unwrap_or_default(),
            |(set, _)| set,
        );
        (
            StatefulSetPods { service, set },
            of_pod.map(|(_, ordinal)| ordinal),
        )
    }

    /// The DNS name of the pod with this ordinal, such as `ipamd-0.ipamd.default.svc`.
    pub(super) fn pod_host_name(&self, ordinal: u64) -> String {
        format!("{}-{ordinal}.{}", self.set, self.service.name)
    }

    /// Returns `replicas` pods as members, beginning with the ordinal `start`. A member's id is its pod's ordinal plus
    /// 1.
    pub(super) fn members(&self, start: u64, replicas: u64) -> Members {
        let ordinals = start..start.saturating_add(replicas);
        Members::with_consecutive_ids(
            start.saturating_add(1),
            ordinals
                .map(|ordinal| format!("{}:{}", self.pod_host_name(ordinal), self.service.port)),
        )
    }
}

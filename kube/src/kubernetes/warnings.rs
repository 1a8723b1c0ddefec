//! Records warnings as events on Nodes, where `kubectl describe node` shows them.
//!
//! The `Recorder` of kube-rs is not used: it would merge different messages of one reason, and needs a permission for
//! `events.k8s.io` that installed roles lack.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context;
use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::{Event, EventSource, ObjectReference};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube::api::PostParams;
use tokio::time::{Instant, timeout};

use super::client::{KubernetesClient, describe_api_error};
use crate::log::log_to_stderr;

/// The API server keeps an event for an hour.
const EVENT_REPEAT_INTERVAL: Duration = Duration::from_mins(30);
/// Events are not worth a long wait.
const EVENTS_WAIT_MAX: Duration = Duration::from_secs(10);
const EVENTS_IN_FLIGHT_MAX: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Warning {
    pub(crate) node: String,
    pub(crate) message: String,
}

/// The current warnings by reason, each with the time of its last event.
#[derive(Debug, Default)]
pub(crate) struct NodeWarnings(BTreeMap<&'static str, BTreeMap<Warning, Option<Instant>>>);

impl NodeWarnings {
    /// Replaces the warnings of a reason, and logs the new ones. Each has an event for as long as it lasts.
    pub(crate) async fn replace(
        &mut self,
        kubernetes: &KubernetesClient,
        reason: &'static str,
        warnings: BTreeSet<Warning>,
    ) {
        let known = self.0.entry(reason).or_default();
        known.retain(|warning, _| warnings.contains(warning));
        for warning in warnings {
            known.entry(warning).or_insert_with_key(|new| {
                let Warning { node, message } = new;
                log_to_stderr(&format!("warning: {reason} on {node}: {message}"));
                None
            });
        }
        let due = known
            .iter_mut()
            .filter(|(_, at)| at.is_none_or(|at| at.elapsed() >= EVENT_REPEAT_INTERVAL));
        let recorded = stream::iter(due).for_each_concurrent(
            EVENTS_IN_FLIGHT_MAX,
            async |(Warning { node, message }, at)| {
                warn_on_node(kubernetes, node, reason, message).await;
                *at = Some(Instant::now());
            },
        );
        // The rest is still due in the next call.
        drop(timeout(EVENTS_WAIT_MAX, recorded).await);
    }
}

/// Records one event. A failure is only logged.
pub(crate) async fn warn_on_node(
    kubernetes: &KubernetesClient,
    node: &str,
    reason: &str,
    message: &str,
) {
    let (now, name) = (Some(Time(Timestamp::now())), Some(node.to_owned()));
    let event = Event {
        metadata: ObjectMeta {
            generate_name: Some(format!("{node}-")),
            ..ObjectMeta::default()
        },
        involved_object: ObjectReference {
            kind: Some("Node".to_owned()),
            name: name.clone(),
            // As in the kubelet's events, the name stands for the UID.
            uid: name.clone(),
            ..ObjectReference::default()
        },
        type_: Some("Warning".to_owned()),
        first_timestamp: now.clone(),
        last_timestamp: now,
        reason: Some(reason.to_owned()),
        message: Some(message.to_owned()),
        source: Some(EventSource {
            component: Some("ipam-kube".to_owned()),
            host: name,
        }),
        ..Event::default()
    };
    let api = Api::namespaced(kubernetes.client.clone(), "default");
    let created = timeout(EVENTS_WAIT_MAX, api.create(&PostParams::default(), &event)).await;
    let created = created.context("the Kubernetes API does not answer");
    if let Err(error) = created.and_then(|result| result.map_err(describe_api_error)) {
        log_to_stderr(&format!("warning: cannot record an event: {error:#}"));
    }
}

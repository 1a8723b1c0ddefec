//! Records warnings as events, which `kubectl describe` shows.
//!
//! The `Recorder` of kube-rs is not used: it would merge different messages of one reason, and needs a permission for
//! `events.k8s.io` that installed roles lack.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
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

/// How often the event of a lasting warning is recorded again. The API server keeps an event for only an hour.
const EVENT_REPEAT_INTERVAL: Duration = Duration::from_mins(30);
/// The longest time to wait for events to be recorded. Events are not important enough to delay a controller for
/// longer.
const EVENTS_WAIT_MAX: Duration = Duration::from_secs(10);
const EVENTS_IN_FLIGHT_MAX: usize = 8;

/// An object that events can be about.
pub(crate) trait EventSubject: Display + Ord {
    fn reference(&self) -> ObjectReference;
}

/// A string as the subject of an event is the name of a Node.
impl EventSubject for String {
    fn reference(&self) -> ObjectReference {
        ObjectReference {
            kind: Some("Node".to_owned()),
            name: Some(self.clone()),
            // Use the Node's name as its UID, as the kubelet's events do.
            uid: Some(self.clone()),
            ..ObjectReference::default()
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Warning<S = String> {
    pub(crate) object: S,
    pub(crate) message: String,
}

/// The current warnings, grouped by the reason of their events. Each warning maps to the time of its last event, or
/// `None` if it has had none yet.
#[derive(Debug, Default)]
pub(crate) struct Warnings<S = String>(
    BTreeMap<&'static str, BTreeMap<Warning<S>, Option<Instant>>>,
);

impl<S: EventSubject> Warnings<S> {
    /// Replaces the current warnings that have this `reason`, and logs the new ones. Records an event for each warning,
    /// and repeats the event for as long as the warning lasts.
    pub(crate) async fn replace(
        &mut self,
        kubernetes: &KubernetesClient,
        reason: &'static str,
        warnings: BTreeSet<Warning<S>>,
    ) {
        let known = self.0.entry(reason).or_default();
        known.retain(|warning, _| warnings.contains(warning));
        for warning in warnings {
            known.entry(warning).or_insert_with_key(|new| {
                let Warning { object, message } = new;
                log_to_stderr(&format!("warning: {reason} on {object}: {message}"));
                None
            });
        }
        let due = known
            .iter_mut()
            .filter(|(_, at)| at.is_none_or(|at| at.elapsed() >= EVENT_REPEAT_INTERVAL));
        let recorded = stream::iter(due).for_each_concurrent(
            EVENTS_IN_FLIGHT_MAX,
            async |(Warning { object, message }, at)| {
                record_warning(kubernetes, object, reason, message).await;
                *at = Some(Instant::now());
            },
        );
        // Stop waiting at the timeout. The next call records the events that are left.
        drop(timeout(EVENTS_WAIT_MAX, recorded).await);
    }
}

/// Records one event. A failure is only logged.
pub(crate) async fn record_warning(
    kubernetes: &KubernetesClient,
    object: &impl EventSubject,
    reason: &str,
    message: &str,
) {
    let (now, reference) = (Some(Time(Timestamp::now())), object.reference());
    let namespace = reference.namespace.as_deref();
    let event = Event {
        metadata: ObjectMeta {
            generate_name: reference.name.as_ref().map(|name| format!("{name}-")),
            ..ObjectMeta::default()
        },
        involved_object: reference.clone(),
        type_: Some("Warning".to_owned()),
        first_timestamp: now.clone(),
        last_timestamp: now,
        reason: Some(reason.to_owned()),
        message: Some(message.to_owned()),
        source: Some(EventSource {
            component: Some("ipam-kube".to_owned()),
            host: reference.name.clone().filter(|_| namespace.is_none()),
        }),
        ..Event::default()
    };
    let api = Api::namespaced(kubernetes.client.clone(), namespace.unwrap_or("default"));
    let created = timeout(EVENTS_WAIT_MAX, api.create(&PostParams::default(), &event)).await;
    let created = created.context("the Kubernetes API does not answer");
    if let Err(error) = created.and_then(|result| result.map_err(describe_api_error)) {
        log_to_stderr(&format!("warning: cannot record an event: {error:#}"));
    }
}

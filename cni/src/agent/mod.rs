//! `ipam-cni agent`: gives back what pods left behind, and recovers their addresses after a restore ([`recovery`]).
//!
//! A machine that loses power calls no DEL, and neither does a runtime that has forgotten a pod. The agent compares what this
//! machine holds with what lives on it.
//!
//! 1. It frees nothing that is in use: an attachment is gone only if its network namespace certainly is ([`namespaces`]).
//! 2. It frees by generation, and only what this machine's id is on.
//! 3. What is gone is looked at twice, with the grace in between. Only what is from before the machine's last start goes at
//!    once.

mod cache;
mod namespaces;
mod origin;
mod recovery;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, timeout};

use crate::arguments::Agent;
use crate::call::Attachment;
use crate::failure::{Code, Failure};
use crate::host::{Host, attachment_of, held};
use crate::state::{Held, NetworkState, Record, boot_id};
use crate::{install, note, pending_deletes, runtime};

use self::cache::Cached;
use self::namespaces::{Look, Namespaces};

/// How long one request may take.
const DEADLINE: Duration = Duration::from_secs(10);

/// Since when an attachment's holding is seen to be left behind: by network, claim and generation.
type Sightings = BTreeMap<(String, String, u64), Instant>;

pub(crate) fn run(arguments: &Agent) -> Result<(), Failure> {
    let failed = |error: std::io::Error| {
        Failure::new(
            Code::File,
            format!("the agent could not be started: {error}"),
        )
    };
    runtime().map_err(failed)?.block_on(async {
        let mut end = signal(SignalKind::terminate()).map_err(failed)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
        let mut sightings = Sightings::new();
        let mut reports = recovery::Reports::default();
        loop {
            round(arguments, &mut sightings, &mut reports).await;
            let stopped = async {
                tokio::select! {
                    _ = end.recv() => {}
                    _ = interrupt.recv() => {}
                }
            };
            if timeout(arguments.every, stopped).await.is_ok() {
                return Ok(());
            }
        }
    })
}

/// Looks once at all networks. What fails is said, and tried again the next time.
async fn round(arguments: &Agent, sightings: &mut Sightings, reports: &mut recovery::Reports) {
    if let Err(failure) = install::credentials(&arguments.places) {
        note(&failure.to_string());
    }
    let state_dir = &arguments.places.state_dir;
    let networks = match NetworkState::all(state_dir) {
        Ok(networks) => networks,
        Err(error) => return note(&Failure::file(state_dir, &error).to_string()),
    };
    let cached = cache::read(&arguments.results_dir);
    let mut known: Vec<String> = cached.iter().map(|one| one.namespace.clone()).collect();
    for (_, state) in &networks {
        known.extend(state.all_held().into_iter().map(|record| record.namespace));
    }
    let machine = Machine {
        boot: boot_id(),
        namespaces: Namespaces::seen(known.iter().map(Path::new)),
        cached,
    };
    recovery::recover(state_dir, &networks, &machine, reports).await;
    for (network, state) in networks {
        let Some(reach) = state.reach() else { continue };
        let swept = async {
            let host = Host::new(state_dir, &network, reach, DEADLINE)?;
            pending_deletes::deliver(&host, None).await?;
            sweep(&host, &machine, arguments.grace, sightings).await
        };
        if let Err(failure) = swept.await {
            note(&format!("network {network}: {failure}"));
        }
    }
}

/// What lives on the machine.
#[derive(Debug)]
struct Machine {
    boot: String,
    namespaces: Namespaces,
    cached: Vec<Cached>,
}

/// What became of an attachment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// It lives, or nobody can tell.
    Lives,
    /// Its network namespace is gone.
    Gone,
    /// It is from before the machine's last start.
    FromBefore,
}

impl Machine {
    fn fate(&self, network: &str, attachment: &Attachment, record: Option<&Record>) -> Fate {
        let of = |cached: &&Cached| cached.network == network && cached.attachment == *attachment;
        let cached = self.cached.iter().find(of);
        let cached = cached.map(|cached| self.namespaces.look(Path::new(&cached.namespace)));
        if cached == Some(Look::There) {
            return Fate::Lives;
        }
        let seen = match record {
            Some(record) if !record.boot.is_empty() && record.boot != self.boot => {
                return Fate::FromBefore;
            }
            Some(record) => self.namespaces.look(Path::new(&record.namespace)),
            // An ADD whose answer never came, or one whose end was noted and not told.
            None if self.namespaces.are_seen() => Look::Gone,
            None => Look::Unknown,
        };
        if seen == Look::Gone && cached.is_none_or(|cached| cached == Look::Gone) {
            Fate::Gone
        } else {
            Fate::Lives
        }
    }
}

/// Frees what is left behind in one network.
async fn sweep(
    host: &Host,
    machine: &Machine,
    grace: Duration,
    sightings: &mut Sightings,
) -> Result<(), Failure> {
    let now = Instant::now();
    let mut left: Vec<(Attachment, Held)> = Vec::new();
    let mut seen = Sightings::new();
    let mut known: Vec<Record> = host.state.all_held();
    let listed = host.under_its_name().await?;
    for claim in &listed {
        let Some(attachment) = host.is_own(claim) else {
            adopt(host, machine, claim);
            continue;
        };
        known.retain(|record| record.attachment() != attachment);
        let record = host.state.held(&attachment);
        let fate = machine.fate(&host.network, &attachment, record.as_ref());
        if fate == Fate::Lives {
            continue;
        }
        let held = held(claim);
        let key = (host.network.clone(), held.name.clone(), held.generation);
        let before = sightings.get(&key).copied();
        seen.insert(key, before.unwrap_or(now));
        if fate == Fate::FromBefore || before.is_some_and(|before| now - before >= grace) {
            left.push((attachment, held));
        }
    }
    // Somebody else has freed what these held.
    for record in known {
        let attachment = record.attachment();
        if machine.fate(&host.network, &attachment, Some(&record)) != Fate::Lives {
            host.state.forget(&attachment);
        }
    }
    sightings.retain(|(network, ..), _| *network != host.network);
    sightings.extend(seen);
    let claims: Vec<&Held> = left.iter().map(|(_, held)| held).collect();
    let told = host.release(&claims).await?;
    for ((attachment, held), refusal) in left.iter().zip(told) {
        let (address, container) = (&held.address, &attachment.container);
        match refusal {
            None => {
                host.state.forget(attachment);
                note(&format!(
                    "freed {address}, left behind by container {container} in network {}",
                    host.network
                ));
            }
            Some(failure) => note(&format!(
                "{address} of container {container} was not freed: {failure}"
            )),
        }
    }
    origin::complete_records(host, &listed).await
}

/// A claim that was imported says of no machine. If its container lives here, it is this machine's from now on.
fn adopt(host: &Host, machine: &Machine, claim: &api::views::Claim) {
    if claim.labels.0.contains_key(crate::identity::MACHINE) {
        return;
    }
    let Some(attachment) = attachment_of(claim) else {
        return;
    };
    let lives = |cached: &&Cached| {
        cached.network == host.network
            && cached.attachment == attachment
            && machine.namespaces.look(Path::new(&cached.namespace)) == Look::There
    };
    let Some(cached) = machine.cached.iter().find(lives) else {
        return;
    };
    let owner = claim.owner.as_ref().map(ToString::to_string);
    // The sweep adds its claims afterwards: there may be several.
    let record = Record {
        namespace: cached.namespace.clone(),
        boot: machine.boot.clone(),
        ..Record::new(&attachment, owner.unwrap_or_default())
    };
    if let Err(error) = host.state.hold(&record) {
        note(&format!("an imported address was not noted: {error}"));
    }
}

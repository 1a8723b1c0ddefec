//! The simulation's clients. They run on each node, call its replica directly, and record their requests and responses.

mod call;
mod generated;
pub(super) mod hosts;
mod plan_changes;
pub(super) mod pools;
mod work;

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use ipam_types::access::{Bearer, TokenHash};
use ipam_types::answer::Answer;
use ipam_types::command::{Command, Envelope};
use ipam_types::prefix::Family;
use node::replica::{ProposeError, Proposed, Replica};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::common::simulated_time;
use super::oracle::Oracle;
use crate::fuzz::commands;
use crate::history::LeaseHolder;

/// The response timeout.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A client's node and settings.
#[derive(Debug, Clone, Copy)]
pub(super) struct ClientConfig {
    /// The node that it asks.
    pub(super) node: u64,
    /// Its own number, of this start of the node.
    pub(super) number: u64,
    pub(super) seed: u64,
    /// The pause between its requests, in milliseconds.
    pub(super) think_time_ms: (u64, u64),
    /// The cluster is to have access control.
    pub(super) secured: bool,
    /// It also changes the address plan.
    pub(super) changes_plan: bool,
    /// The address family of the generated commands.
    pub(super) generated_family: Family,
}

/// Runs one client until its node dies. The first client of node 1 creates the tenant and its pools.
///
/// # Errors
/// It received an impossible response.
pub(super) async fn run_client(
    config: ClientConfig,
    replica: Replica,
    oracle: Oracle,
) -> Result<()> {
    let mut client = SimClient::new(config, replica, oracle);
    while config.node == 1 && !client.oracle.lock().pools_created {
        if client.create_tenants_and_pools().await? {
            client.oracle.lock().pools_created = true;
        } else {
            // A proposal can fail without any time passing.
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    loop {
        let (from, to) = config.think_time_ms;
        let think = client.random.random_range(from..=to);
        tokio::time::sleep(Duration::from_millis(think)).await;
        let (open, closed, is_restored) = {
            let oracle = client.oracle.lock();
            (
                oracle.pools_created,
                oracle.clients_stopped,
                oracle.is_restored(),
            )
        };
        if closed {
            return Ok(());
        }
        match client.random.random_range(0..100) {
            _ if !open => {}
            0..10 => client.send_generated_command().await?,
            10..20 if config.changes_plan => client.change_address_plan().await?,
            10..76 if !is_restored => client.send_next_operation().await?,
            _ => client.run_pod_or_operator_step().await?,
        }
    }
}

/// Runs a node's lease holder until the node dies.
///
/// # Errors
/// The holder received an impossible response.
pub(super) async fn run_lease_holder(
    config: ClientConfig,
    replica: Replica,
    oracle: Oracle,
) -> Result<()> {
    let name = format!("{}{}", pools::HOLDER_NAME_PREFIX, config.node);
    let mut holder = LeaseHolder::new(name, pools::pool_for_claim_name(pools::HOLDER_NAME_PREFIX));
    let mut client = SimClient::new(config, replica, oracle);
    loop {
        tokio::time::sleep(LeaseHolder::PAUSE).await;
        let is_open = {
            let oracle = client.oracle.lock();
            if oracle.clients_stopped || oracle.is_restored() {
                return Ok(());
            }
            oracle.pools_created
        };
        if is_open && let Some(reply) = client.send_operation(holder.next_op()).await? {
            holder.record_reply(&reply);
        }
    }
}

/// A running client.
struct SimClient {
    config: ClientConfig,
    replica: Replica,
    oracle: Oracle,
    random: StdRng,
    commands: u64,
    /// The newest revision that it has seen.
    seen_revision: u64,
}

impl SimClient {
    fn new(config: ClientConfig, replica: Replica, oracle: Oracle) -> Self {
        Self {
            random: StdRng::seed_from_u64(config.seed),
            commands: 0,
            seen_revision: 0,
            config,
            replica,
            oracle,
        }
    }

    /// Creates the tenants and their pools, and the first token; false if some of it got no answer.
    async fn create_tenants_and_pools(&mut self) -> Result<bool> {
        // A cluster that formed before it had heard from every member begins with the first state version.
        if self.replica.upgrade(false, RESPONSE_TIMEOUT).await.is_err() {
            return Ok(false);
        }
        let is_restored = self.oracle.lock().is_restored();
        let hash = TokenHash([u8::from(is_restored); 32]);
        let first = if self.config.secured {
            Command::AccessBegin { hash }
        } else {
            Command::Tick
        };
        let rest = if is_restored {
            Vec::new()
        } else {
            [
                pools::setup_commands()?,
                commands::setup_commands(self.config.generated_family),
                hosts::setup_commands()?,
            ]
            .concat()
        };
        for command in [first].into_iter().chain(rest) {
            let envelope = self.next_envelope(command);
            match self.propose(envelope).await {
                Ok(proposed) => ensure!(proposed.answer.result.is_ok(), "{:?}", proposed.answer),
                Err(_) => return Ok(false),
            }
            let admin = self
                .replica
                .applied()
                .read(|state| state.credential_of(&Bearer::Token(hash)));
            self.oracle.lock().ledger.admin = admin.map(|admin| admin.id);
        }
        Ok(true)
    }

    /// Sends a command as the administrator. It is no part of the history. `None` if it got no answer.
    async fn send_as_admin(&mut self, command: Command) -> Result<Option<Answer>> {
        self.send_with_token(command, None).await
    }

    /// The same with another token, if one is given.
    async fn send_with_token(
        &mut self,
        command: Command,
        token: Option<u64>,
    ) -> Result<Option<Answer>> {
        let mut envelope = self.next_envelope(command);
        envelope.credential = token.map(hosts::token_credential).or(envelope.credential);
        let proposed = self.propose(envelope).await;
        let mut oracle = self.oracle.lock();
        match proposed {
            Ok(proposed) => {
                oracle.acknowledged += 1;
                oracle.invariants.record_response(proposed.answer.revision);
                return Ok(Some(proposed.answer));
            }
            Err(ProposeError::OutcomeUnknown) => oracle.unknown += 1,
            Err(error @ (ProposeError::TooLarge { .. } | ProposeError::NotActive { .. })) => {
                bail!("{error}")
            }
            Err(_) => oracle.not_proposed += 1,
        }
        Ok(None)
    }

    async fn propose(&self, envelope: Envelope) -> Result<Proposed, ProposeError> {
        let sent_at = simulated_time();
        let proposed = self.replica.propose(envelope, RESPONSE_TIMEOUT).await?;
        let latest = &mut self.oracle.lock().answered_write_sent_at;
        *latest = sent_at.max(*latest);
        Ok(proposed)
    }

    /// Wraps a command with a unique source, which identifies it in its events.
    fn next_envelope(&mut self, command: Command) -> Envelope {
        self.commands += 1;
        // Each operation of such a batch has its own revision. `commands_once` ignores a source without a dot.
        let is_in_parts = matches!(command, Command::Batch { atomic: false, .. });
        let separator = if is_in_parts { '-' } else { '.' };
        Envelope {
            credential: self.oracle.lock().ledger.admin.map(hosts::token_credential),
            actor: "".into(),
            source: format!("{}{separator}{}", self.config.number, self.commands).into(),
            command,
        }
    }
}

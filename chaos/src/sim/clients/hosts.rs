//! Simulated hosts that claim addresses for pods with tokens of the `node` role, and an operator who rotates those
//! tokens.
//!
//! Pods with even numbers get an address from their host's block (`nodeBlock`), the others from a pool with a grace period.

use anyhow::{Result, anyhow, bail, ensure};
use ipam_types::access::{
    Bearer, CredentialKind, CredentialSpec, Grant, NodeGrant, PresentedCredential, TokenHash,
};
use ipam_types::answer::{Outcome, Rejection};
use ipam_types::command::{ClaimRelease, ClaimSpec, Command, NodeBlock, PoolRef};
use ipam_types::name::{Name, Owner};
use ipam_types::recovery::{HostDetails, RecoveryReport};
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::SimClient;
use super::pools::{self, parse_name};
use crate::fuzz::commands::{GUEST_TENANT, OWNER_TENANT, REPORTER};
use crate::sim::ledger::{DisasterRecoveryStage, POD_COUNT, POD_HOST_COUNT, PodState};

/// The tenant of all pods.
pub(in crate::sim) const POD_TENANT: &str = "hosts";
/// The pool that hosts get blocks of, and the pool that they share.
const POD_POOLS: [(&str, &str, u32); 2] =
    [("blocks", "10.2.0.0/28", 0), ("shared", "10.3.0.0/29", 1)];

/// The commands that create the tenant and its pools.
pub(super) fn setup_commands() -> Result<Vec<Command>> {
    let mut commands = vec![pools::tenant_create_command(POD_TENANT)?];
    for (pool, cidr, grace_s) in POD_POOLS {
        let spec = pools::root_pool_spec(parse_name(POD_TENANT)?, pool, cidr, grace_s)?;
        commands.push(Command::PoolCreate(Box::new(spec)));
    }
    Ok(commands)
}

pub(in crate::sim) fn pod_name(number: usize) -> Result<Name> {
    parse_name(&format!("pod-{number}"))
}

fn host_name(host: usize) -> Result<Name> {
    parse_name(&format!("host-{host}"))
}

fn pod_claim_spec(number: usize) -> Result<ClaimSpec> {
    let node = host_name(number % POD_HOST_COUNT)?;
    let pool = PoolRef {
        tenant: None,
        name: parse_name(POD_POOLS[number % 2].0)?,
    };
    let owner = Owner::new(&format!("{node}/{number}")).map_err(|error| anyhow!("{error}"))?;
    let block = NodeBlock {
        node,
        prefix_length: 31,
        blocks_max: 8,
        keep_empty_seconds: 1,
    };
    Ok(ClaimSpec {
        owner: Some(owner),
        node_block: number.is_multiple_of(2).then(|| Box::new(block)),
        ..ClaimSpec::new(parse_name(POD_TENANT)?, pod_name(number)?, pool)
    })
}

impl SimClient {
    /// Does the next thing for one pod, or for the operator.
    pub(super) async fn run_pod_or_operator_step(&mut self) -> Result<()> {
        let number = self.random.random_range(..POD_COUNT);
        let host = number % POD_HOST_COUNT;
        let ledger = self.oracle.lock().ledger.clone();
        if ledger.all_pods_recovered()
            && matches!(
                ledger.recovery,
                DisasterRecoveryStage::Running | DisasterRecoveryStage::Ending
            )
        {
            return self.advance_disaster_recovery(host).await;
        }
        if ledger.admin.is_none() {
            return self.run_pod_step(number, None).await;
        }
        let tokens = &ledger.tokens[host];
        let valid = tokens
            .last()
            .filter(|token| !ledger.is_token_revoked(**token));
        match (valid, self.random.random_range(0..20)) {
            (None, _) => self.create_host_token(host).await,
            (Some(token), 0) => self.revoke_host_token(*token).await,
            (Some(token), 1) => {
                self.check_cross_host_claim_refused((number + 1) % POD_COUNT, *token)
                    .await
            }
            // A node that lags behind authenticates a revoked token, so the state machine has to refuse it.
            (Some(_), 2..5) => {
                let any = tokens.choose(&mut self.random).copied();
                self.run_pod_step(number, any).await
            }
            (Some(token), _) => self.run_pod_step(number, Some(*token)).await,
        }
    }

    async fn run_pod_step(&mut self, number: usize, token: Option<u64>) -> Result<()> {
        let (pod, version) = self.oracle.lock().ledger.pods[number];
        let command = match pod {
            PodState::Pending => Command::ClaimCreate(Box::new(pod_claim_spec(number)?)),
            PodState::Unrecovered { address } => Command::ClaimCreate(Box::new(ClaimSpec {
                cidr: Some(address),
                recovery: true,
                ..pod_claim_spec(number)?
            })),
            PodState::Running { generation, .. } => {
                return self
                    .oracle
                    .lock()
                    .ledger
                    .set_pod_state(number, PodState::Stopped { generation });
            }
            PodState::Stopped { generation } => Command::ClaimRelease(ClaimRelease {
                tenant: parse_name(POD_TENANT)?,
                name: pod_name(number)?,
                generation: Some(generation),
            }),
        };
        let Some(answer) = self.send_with_token(command, token).await? else {
            return Ok(());
        };
        let ledger = &mut self.oracle.lock().ledger;
        if let (Some(token), Ok(_)) = (token, &answer.result) {
            ledger.record_token_accepted(token, answer.revision)?;
        }
        if ledger.pods[number].1 != version {
            return Ok(());
        }
        match (pod, answer.result) {
            (_, Ok(Outcome::ClaimCreated(claim) | Outcome::ClaimRepeated(claim))) => {
                let (address, generation) = (claim.block, claim.generation);
                if let DisasterRecoveryStage::Ended { started } = &mut ledger.recovery {
                    *started += 1;
                }
                ledger.set_pod_state(
                    number,
                    PodState::Running {
                        address,
                        generation,
                    },
                )
            }
            (
                PodState::Stopped { .. },
                Ok(_) | Err(Rejection::ClaimNotFound { .. } | Rejection::GenerationStale { .. }),
            ) => ledger.set_pod_state(number, PodState::Pending),
            (_, Err(Rejection::CredentialInvalid))
            | (
                PodState::Pending,
                Err(Rejection::PoolExhausted { .. } | Rejection::PoolClosed { .. }),
            ) => Ok(()),
            (_, other) => bail!(
                "no address has two holders: pod {number} is {pod:?}, and was answered {other:?}"
            ),
        }
    }

    /// A host claims for a pod of another host.
    async fn check_cross_host_claim_refused(&mut self, number: usize, token: u64) -> Result<()> {
        let command = Command::ClaimCreate(Box::new(pod_claim_spec(number)?));
        let answer = self.send_with_token(command, Some(token)).await?;
        ensure!(
            answer.as_ref().is_none_or(|answer| answer.result.is_err()),
            "a host acts only for itself: token {token} was answered {answer:?}"
        );
        Ok(())
    }

    async fn create_host_token(&mut self, host: usize) -> Result<()> {
        let grant = NodeGrant {
            tenant: parse_name(POD_TENANT)?,
            node: Some(host_name(host)?),
            pools: Vec::new(),
            make_pools: false,
        };
        let spec = CredentialSpec {
            name: parse_name(&format!("token-{:x}", self.random.random::<u64>()))?,
            bearer: Bearer::Token(TokenHash(self.random.random())),
            grants: vec![Grant::Node(Box::new(grant))],
            ends_at_ms: None,
        };
        let answer = self
            .send_as_admin(Command::CredentialCreate(Box::new(spec)))
            .await?;
        match answer.map(|answer| answer.result) {
            Some(Ok(Outcome::CredentialCreated(token))) => {
                self.oracle.lock().ledger.tokens[host].push(token.id);
            }
            Some(other) => bail!("the creation of a token was answered {other:?}"),
            None => {}
        }
        Ok(())
    }

    async fn revoke_host_token(&mut self, id: u64) -> Result<()> {
        let kind = CredentialKind::Token;
        let applied = self.replica.applied();
        let tokens = applied.read(|state| state.credentials(kind, None, 1_000).items);
        let Some(token) = tokens.into_iter().find(|token| token.id == id) else {
            // An earlier revocation went through unacknowledged, or this node lags. The host gets another token.
            let ledger = &mut self.oracle.lock().ledger;
            return if ledger.is_token_revoked(id) {
                Ok(())
            } else {
                ledger.record_token_revoked(id, u64::MAX)
            };
        };
        let name = token.spec.name;
        match self
            .send_as_admin(Command::CredentialDelete { kind, name })
            .await?
        {
            Some(answer) => self
                .oracle
                .lock()
                .ledger
                .record_token_revoked(id, answer.revision),
            None => Ok(()),
        }
    }

    /// A host reports, and the operator opens one pool and then all.
    async fn advance_disaster_recovery(&mut self, host: usize) -> Result<()> {
        self.oracle.lock().ledger.recovery = DisasterRecoveryStage::Ending;
        let applied = self.replica.applied();
        let Some(restore) = applied.read(|state| state.restores().last().copied()) else {
            return Ok(());
        };
        let report = report_command(POD_TENANT, host_name(host)?, restore.revision)?;
        let open = Command::PoolOpen {
            tenant: parse_name(POD_TENANT)?,
            pool: parse_name(POD_POOLS[0].0)?,
        };
        for command in [report, open, Command::RecoveryEnd] {
            let is_end = matches!(command, Command::RecoveryEnd);
            let Some(answer) = self.send_as_admin(command).await? else {
                return Ok(());
            };
            if is_end && matches!(answer.result, Err(Rejection::PlanBlocked(_))) {
                return self.report_as_controller(restore.revision).await;
            }
            ensure!(answer.result.is_ok(), "the recovery ends: {answer:?}");
        }
        let ledger = &mut self.oracle.lock().ledger;
        if ledger.recovery == DisasterRecoveryStage::Ending {
            ledger.recovery = DisasterRecoveryStage::Ended { started: 0 };
        }
        Ok(())
    }

    /// Generated pools may list a controller, and the recovery cannot end before its report. A later step tries again, and
    /// the world fails if the recovery never ends.
    async fn report_as_controller(&mut self, restore_revision: u64) -> Result<()> {
        for tenant in [OWNER_TENANT, GUEST_TENANT] {
            let report = report_command(tenant, parse_name(REPORTER)?, restore_revision)?;
            self.send_as_admin(report).await?;
        }
        Ok(())
    }
}

/// A report without conflicts.
fn report_command(tenant: &str, node: Name, restore_revision: u64) -> Result<Command> {
    Ok(Command::RecoveryReport(Box::new(RecoveryReport {
        tenant: parse_name(tenant)?,
        node,
        restore_revision,
        recovered: 0,
        conflicts: Vec::new(),
        details: HostDetails::default(),
        roll_call: None,
    })))
}

/// The credential of a token.
pub(super) fn token_credential(id: u64) -> PresentedCredential {
    PresentedCredential::new(id)
}

//! A simulated operator who replaces a member that lost its data directory, by the documented procedure.

use std::time::Duration;

use anyhow::Result;
use node::replica::{MemberError, Replica};

use super::common::now;
use super::oracle::Oracle;
use super::replacement::{Order, Stage};

/// How often an order is looked for.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// How long a change may take.
const DEADLINE: Duration = Duration::from_secs(3);
/// An attempt that has not finished by then is abandoned, since its host may have died.
const GIVEN_UP_AFTER: Duration = Duration::from_secs(5);

/// Runs on one node, and carries out pending replacements.
pub(super) async fn run(node: u64, replica: Replica, oracle: Oracle) -> Result<()> {
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let Some(order) = take(node, &oracle) else {
            continue;
        };
        let changed = match replica.member_change(order.change(), DEADLINE).await {
            // Whoever ordered it before and was told nothing finds that it is done.
            Err(MemberError::Unknown { .. }) if order.stage == Stage::Remove => Ok(()),
            other => other,
        };
        let mut oracle = oracle.lock();
        if oracle.order.is_some_and(|now| now.stage == order.stage) {
            let outcome = match &changed {
                Ok(()) => "done".to_owned(),
                Err(error) => error.to_string(),
            };
            oracle.trace.event(
                now(),
                &format!("operator at node {node}: {order:?}: {outcome}"),
            );
            if changed.is_ok() && order.stage == Stage::Remove {
                oracle.invariants.left(order.node);
            }
            oracle.order = match changed {
                Ok(()) => order.next(),
                Err(_) => Some(Order {
                    taken_at: None,
                    ..order
                }),
            };
        }
    }
}

fn take(node: u64, oracle: &Oracle) -> Option<Order> {
    let mut oracle = oracle.lock();
    let order = oracle.order.as_mut()?;
    let is_free = order
        .taken_at
        .is_none_or(|at| now().saturating_sub(at) > GIVEN_UP_AFTER);
    if order.node == node || !is_free {
        return None;
    }
    order.taken_at = Some(now());
    Some(*order)
}

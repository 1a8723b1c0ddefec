//! Fault: suspends a node's process with `SIGSTOP`, and resumes it later.

use anyhow::Result;
use rustix::process::Signal;

use super::{Kind, Scene};

/// Suspends a node, and resumes it later.
pub(super) async fn pause(scene: &mut Scene, kind: Kind) -> Result<()> {
    let victim = match kind {
        Kind::PauseLeader => scene.leader().await?,
        _ => scene.one(),
    };
    scene.cluster.signal(&[victim], Signal::STOP)?;
    scene.begins(kind, &[victim], "");
    if kind == Kind::PauseLeader {
        scene.served_again().await;
    }
    // Shorter than a sync may take: one that was under way when the node was stopped does not count as hanging.
    scene.hold(500..4_000).await;
    scene.cluster.signal(&[victim], Signal::CONT)?;
    scene.ends();
    Ok(())
}

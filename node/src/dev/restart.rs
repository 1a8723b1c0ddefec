//! Reports the nodes of `ipamd dev` that end, and starts them again when the user asks for it.

use std::future::pending;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::io::ioctl_fionread;
use rustix::process::{Signal, getpgrp};
use rustix::termios::{QueueSelector, tcflush, tcgetpgrp};
use tokio::signal::unix;

use super::children::NodeProcess;

const TERMINAL_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Reports each node that exits, and restarts the stopped nodes on Enter or on SIGUSR1, which `requests` receives.
/// Returns only when every node has exited and there is no terminal on which to offer a restart.
pub(super) async fn restart_on_request(
    nodes: &mut [NodeProcess],
    mut requests: unix::Signal,
    print: impl Fn(&str) -> io::Result<()>,
) -> io::Result<()> {
    let mut offers_enter = false;
    loop {
        let ended = tokio::select! {
            // Check for exits first, so that a restart request right after a kill finds the node already stopped.
            biased;
            ended = wait_for_any_exit(nodes) => Some(ended?),
            _ = requests.recv() => None,
            () = wait_for_enter(), if offers_enter => None,
        };
        let Some((index, status)) = ended else {
            offers_enter = false;
            for node in nodes.iter_mut().filter(|node| !node.is_running()) {
                let id = node.addrs.id;
                print(&match node.restart() {
                    Ok(process) => format!("Node {id} has started again (process {process}).\n"),
                    Err(error) => format!("Node {id} cannot start: {error}\n"),
                })?;
            }
            continue;
        };
        print(&format_exit(&nodes[index], status))?;
        offers_enter = discard_terminal_input();
        let running = nodes.iter().filter(|node| node.is_running()).count();
        if running == 0 && !offers_enter {
            return Ok(());
        }
        let total = nodes.len();
        let effect = if running * 2 > total {
            "The cluster still accepts writes"
        } else {
            "Without a majority, the cluster accepts no writes"
        };
        let object = if total - running == 1 { "it" } else { "them" };
        let enter = if offers_enter { "press Enter or " } else { "" };
        print(&format!(
            "Nodes running: {running} of {total}. {effect}.\nTo start {object} again, {enter}run: kill -USR1 {}\n",
            std::process::id()
        ))?;
    }
}

/// Waits for the next node to exit, and returns its index and exit status.
async fn wait_for_any_exit(nodes: &mut [NodeProcess]) -> io::Result<(usize, ExitStatus)> {
    let waiting = nodes.iter_mut().map(|node| {
        Box::pin(async move {
            if node.is_running() {
                node.wait_for_exit().await
            } else {
                pending().await
            }
        })
    });
    let (status, index, _) = futures::future::select_all(waiting).await;
    Ok((index, status?))
}

/// Formats the message for a node that has exited. The end of its log is included only if the node was neither killed
/// nor stopped.
fn format_exit(node: &NodeProcess, status: ExitStatus) -> String {
    let id = node.addrs.id;
    if status.signal() == Some(Signal::KILL.as_raw()) {
        format!("\nNode {id} has ended: it was killed.\n")
    } else if status.success() {
        format!("\nNode {id} has ended: it was stopped.\n")
    } else {
        let log = node.log_tail();
        format!("\nNode {id} has ended ({status}); the end of its log:\n{log}\n")
    }
}

/// Waits until the user presses Enter; a terminal counts only complete lines as input. It polls, because a blocking
/// read could not be cancelled.
async fn wait_for_enter() {
    while !(ioctl_fionread(io::stdin()).is_ok_and(|bytes| bytes > 0) && discard_terminal_input()) {
        tokio::time::sleep(TERMINAL_POLL_INTERVAL).await;
    }
}

/// Discards pending terminal input, and returns whether it could. Returns false unless this process is a terminal's
/// foreground job, because the kernel stops a background job that takes input.
fn discard_terminal_input() -> bool {
    tcgetpgrp(io::stdin()) == Ok(getpgrp()) && tcflush(io::stdin(), QueueSelector::IFlush).is_ok()
}

//! Tests of `ipamd health`, the health check command for containers that have no other tools.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use cluster_tests::access::Certificates;
use cluster_tests::{TestCluster, binary};

/// Runs `ipamd health`, and returns its output and whether it succeeded.
fn run_health_command(variables: &[(&str, &str)], arguments: &[&str]) -> Result<(String, bool)> {
    let mut command = Command::new(binary::ipamd_path()?);
    command
        .arg("health")
        .args(arguments)
        .envs(variables.iter().copied());
    let output = command.output()?;
    let message = [output.stdout, output.stderr].concat();
    Ok((String::from_utf8(message)?, output.status.success()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn health_command_finds_node_from_environment_or_config_file() -> Result<()> {
    let certificates = Certificates::new(&["ca"])?;
    let folder = certificates.node("ca", "node", "somewhere.example")?;
    let folder = folder.to_str().context("a path")?;
    for secure in [false, true] {
        let flags = ["--tls-cert", folder];
        let flags = if secure { &flags[..] } else { &[] };
        let mut cluster = TestCluster::unstarted(3, flags, None)?;
        cluster.start(1)?;
        let listen = format!("0.0.0.0:{}", cluster.address(1).port());
        let mut variables = vec![("IPAMD_LISTEN", listen.as_str())];
        variables.extend(secure.then_some(("IPAMD_TLS_CERT", folder)));
        cluster_tests::wait::until("it lives", cluster_tests::cluster::READY_TIMEOUT, || {
            let is_live =
                run_health_command(&variables, &["--live"]).is_ok_and(|(_, is_healthy)| is_healthy);
            async move { is_live.then_some(()) }
        })
        .await?;
        let (message, is_healthy) = run_health_command(&variables, &[])?;
        ensure!(
            !is_healthy && message.contains("waiting for all initial members"),
            "{message}"
        );

        cluster.start(2)?;
        cluster.start(3)?;
        let file = tempfile::NamedTempFile::new()?;
        let certificate = if secure {
            format!("tls-cert = \"{folder}\"\n")
        } else {
            String::new()
        };
        std::fs::write(file.path(), format!("listen = \"{listen}\"\n{certificate}"))?;
        let variables = [("IPAMD_CONFIG", file.path().to_str().context("a path")?)];
        cluster_tests::wait::until("it is ready", cluster_tests::cluster::READY_TIMEOUT, || {
            let ready = run_health_command(&variables, &[])
                .is_ok_and(|result| result == ("ok\n".to_owned(), true));
            async move { ready.then_some(()) }
        })
        .await?;
    }
    Ok(())
}

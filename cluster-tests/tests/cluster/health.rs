//! Tests of `ipamd health`, the health check command for containers that have no other tools.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use cluster_tests::access::Certificates;
use cluster_tests::{TestCluster, binary};

/// What it says of a node that is set up by these variables, and whether the node is well.
fn health(variables: &[(&str, &str)], arguments: &[&str]) -> Result<(String, bool)> {
    let mut command = Command::new(binary::ipamd()?);
    command
        .arg("health")
        .args(arguments)
        .envs(variables.iter().copied());
    let output = command.output()?;
    let said = [output.stdout, output.stderr].concat();
    Ok((String::from_utf8(said)?, output.status.success()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_asked_where_its_own_variables_or_its_file_say() -> Result<()> {
    let certificates = Certificates::new(&["ca"])?;
    let folder = certificates.node("ca", "node", "somewhere.example")?;
    let folder = folder.to_str().context("a path")?;
    for secure in [false, true] {
        let flags = ["--tls-cert", folder];
        let flags = if secure { &flags[..] } else { &[] };
        let mut cluster = TestCluster::prepared(3, flags, None)?;
        cluster.start(1)?;
        let listen = format!("0.0.0.0:{}", cluster.address(1).port());
        let mut variables = vec![("IPAMD_LISTEN", listen.as_str())];
        variables.extend(secure.then_some(("IPAMD_TLS_CERT", folder)));
        cluster_tests::wait::until("it lives", cluster_tests::cluster::READY_WITHIN, || {
            let lives = health(&variables, &["--live"]).is_ok_and(|(_, is_well)| is_well);
            async move { lives.then_some(()) }
        })
        .await?;
        let (said, is_well) = health(&variables, &[])?;
        ensure!(
            !is_well && said.contains("waiting for all initial members"),
            "{said}"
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
        cluster_tests::wait::until("it is ready", cluster_tests::cluster::READY_WITHIN, || {
            let ready = health(&variables, &[]).is_ok_and(|told| told == ("ok\n".to_owned(), true));
            async move { ready.then_some(()) }
        })
        .await?;
    }
    Ok(())
}

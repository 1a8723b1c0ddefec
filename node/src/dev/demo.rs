//! The tenant `demo`, and the guide that `ipamd dev` prints.

use std::fmt::Write;
use std::net::SocketAddr;
use std::path::Path;

use serde_json::{Value, json};

use super::children::DevNodeLayout;
use super::client::{DemoError, DevClient, json_to_text, post_json};
use super::company;
use super::secrets::DevSecretsDirectory;
use super::secure;

/// The tenant.
const DEMO_TENANT: &str = "demo";

/// Creates the tenant, its pools and a few claims, unless they exist. Returns one line of the guide
/// for each pool and claim.
pub(super) async fn seed_demo_tenant(
    client: &DevClient,
    address: SocketAddr,
) -> Result<Vec<String>, DemoError> {
    let tenant = json!({"name": DEMO_TENANT, "description": "made by ipamd dev"});
    post_json(client, address, "/v1/tenants".to_owned(), tenant).await?;
    let mut lines = Vec::new();
    for pool in demo_pools() {
        let made = post_json(
            client,
            address,
            format!("/v1/tenants/{DEMO_TENANT}/pools"),
            pool,
        )
        .await?;
        let blocks = made["status"]["allocatedCIDRs"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let blocks = blocks
            .iter()
            .map(json_to_text)
            .collect::<Vec<_>>()
            .join(", ");
        let indent = if made["parent"].is_null() {
            "  "
        } else {
            "    "
        };
        lines.push(format!(
            "{indent}{:<10} {blocks}",
            json_to_text(&made["name"])
        ));
    }
    for claim in demo_claims() {
        let made = post_json(
            client,
            address,
            format!("/v1/tenants/{DEMO_TENANT}/claims"),
            claim,
        )
        .await?;
        let status = &made["status"];
        lines.push(format!(
            "    claim {} of {}: {}",
            json_to_text(&made["name"]),
            json_to_text(&made["pool"]),
            json_to_text(&status["allocatedCIDR"])
        ));
    }
    Ok(lines)
}

fn demo_pools() -> Vec<Value> {
    vec![
        json!({"name": "site", "cidrs": ["10.20.0.0/16"], "minPrefixLength": 18, "maxPrefixLength": 28,
               "labels": {"site": "demo"}}),
        json!({"name": "servers", "parent": "site", "prefixLength": 20,
               "minPrefixLength": 24, "maxPrefixLength": 32, "defaultPrefixLength": 28}),
        json!({"name": "pods", "parent": "site", "prefixLength": 18, "minPrefixLength": 32,
               "maxPrefixLength": 32, "defaultPrefixLength": 32, "gateway": "first"}),
        json!({"name": "site6", "cidrs": ["2001:db8::/40"], "minPrefixLength": 48, "maxPrefixLength": 64}),
        json!({"name": "lab6", "parent": "site6", "prefixLength": 48,
               "minPrefixLength": 56, "maxPrefixLength": 64, "defaultPrefixLength": 64}),
    ]
}

fn demo_claims() -> Vec<Value> {
    vec![
        json!({"name": "web", "pool": "servers"}),
        json!({"name": "database", "pool": "servers", "prefixLength": 26, "labels": {"team": "storage"}}),
        json!({"name": "pod-1", "pool": "pods", "owner": "node-1/pod-1"}),
        json!({"name": "bench", "pool": "lab6"}),
    ]
}

/// The text printed once the cluster is up: its addresses, its contents, and commands to paste.
pub(super) fn format_startup_guide(
    addresses: &[(DevNodeLayout, Option<u32>)],
    shown: &[String],
    secrets: Option<&DevSecretsDirectory>,
    directory: &Path,
    kept: bool,
) -> String {
    let scheme = if secrets.is_some() { "https" } else { "http" };
    let mut out = String::new();
    let mut line = |text: std::fmt::Arguments<'_>| {
        out.write_fmt(text)
            .expect("writing to a String cannot fail");
        out.push('\n');
    };
    line(format_args!(
        "{} up:",
        if addresses.len() == 1 {
            "One node is"
        } else {
            "The nodes are"
        }
    ));
    for (addrs, process) in addresses {
        let process = process.map_or_else(String::new, |id| {
            format!("  (process {id}, log {})", addrs.log.display())
        });
        line(format_args!(
            "  node {}  {scheme}://{}{process}",
            addrs.id, addrs.http
        ));
    }
    line(format_args!("\nTenant {DEMO_TENANT}:"));
    for text in shown {
        line(format_args!("{text}"));
    }
    let first = &addresses.first().expect("there is at least one node").0;
    let last = &addresses.last().expect("there is at least one node").0;
    line(format_args!("\nTry, in another terminal:"));
    let ends = (first.http, last.http);
    line(format_args!(
        "{}",
        secrets.map_or_else(
            || unsecured_example_commands(ends),
            |secrets| secure::secured_example_commands(ends, secrets)
        )
    ));
    line(format_args!(
        "The API is described at {scheme}://{}/docs",
        first.http
    ));
    line(format_args!(
        "\nThe web console is at {scheme}://{}/ui/ and opens the example tenant {}.",
        first.http,
        company::COMPANY_TENANT
    ));
    if let Some(secrets) = secrets {
        let token = secrets.token_path("admin");
        line(format_args!(
            "Sign in with the token in {}",
            token.display()
        ));
    }
    line(format_args!(
        "\nThe data is in {}{}.",
        directory.display(),
        if kept {
            " and stays there"
        } else {
            " and is removed at the end"
        }
    ));
    line(format_args!("Ctrl-C stops the nodes."));
    out
}

/// Commands to try on a cluster without access control.
fn unsecured_example_commands((first, last): (SocketAddr, SocketAddr)) -> String {
    let endpoint = if first.to_string() == "127.0.0.1:7400" {
        String::new()
    } else {
        format!(" --endpoint http://{first}")
    };
    let tenant = format!("http://{last}/v1/tenants/{DEMO_TENANT}");
    [
        format!(
            "  curl -s http://{first}/v1/tenants/{DEMO_TENANT}/claims -H 'content-type: application/json' \
             -d '{{\"name\": \"hello\", \"pool\": \"servers\"}}'"
        ),
        format!("  curl -s {tenant}/claims/hello"),
        format!("  curl -s {tenant}/pools/site/tree"),
        format!("  ipamctl{endpoint} --tenant {DEMO_TENANT} claim create again --pool pods"),
        format!("  ipamctl{endpoint} --tenant {DEMO_TENANT} pool list"),
        format!("  ipamctl{endpoint} cluster status"),
    ]
    .join("\n")
}

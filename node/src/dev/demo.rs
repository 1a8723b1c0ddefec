//! The tenant `demo`, and the guide that `ipamd dev` prints.

use std::fmt::Write;
use std::net::SocketAddr;
use std::path::Path;

use serde_json::{Value, json};

use super::children::NodeAddresses;
use super::client::{DemoError, DevClient, post, text};
use super::company;
use super::secrets::Secrets;
use super::secure;

/// The tenant.
const TENANT: &str = "demo";

/// Creates the tenant, its pools and a few claims, unless they exist. Returns one line of the guide
/// for each pool and claim.
pub(super) async fn fill(
    client: &DevClient,
    address: SocketAddr,
) -> Result<Vec<String>, DemoError> {
    let tenant = json!({"name": TENANT, "description": "made by ipamd dev"});
    post(client, address, "/v1/tenants".to_owned(), tenant).await?;
    let mut lines = Vec::new();
    for pool in pools() {
        let made = post(client, address, format!("/v1/tenants/{TENANT}/pools"), pool).await?;
        let blocks = made["status"]["allocatedCIDRs"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let blocks = blocks.iter().map(text).collect::<Vec<_>>().join(", ");
        let indent = if made["parent"].is_null() {
            "  "
        } else {
            "    "
        };
        lines.push(format!("{indent}{:<10} {blocks}", text(&made["name"])));
    }
    for claim in claims() {
        let made = post(
            client,
            address,
            format!("/v1/tenants/{TENANT}/claims"),
            claim,
        )
        .await?;
        let status = &made["status"];
        lines.push(format!(
            "    claim {} of {}: {}",
            text(&made["name"]),
            text(&made["pool"]),
            text(&status["allocatedCIDR"])
        ));
    }
    Ok(lines)
}

fn pools() -> Vec<Value> {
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

fn claims() -> Vec<Value> {
    vec![
        json!({"name": "web", "pool": "servers"}),
        json!({"name": "database", "pool": "servers", "prefixLength": 26, "labels": {"team": "storage"}}),
        json!({"name": "pod-1", "pool": "pods", "owner": "node-1/pod-1"}),
        json!({"name": "bench", "pool": "lab6"}),
    ]
}

/// The text printed once the cluster is up: its addresses, its contents, and commands to paste.
pub(super) fn guide(
    addresses: &[(NodeAddresses, Option<u32>)],
    shown: &[String],
    secrets: Option<&Secrets>,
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
    for (place, process) in addresses {
        let process = process.map_or_else(String::new, |id| {
            format!("  (process {id}, log {})", place.log.display())
        });
        line(format_args!(
            "  node {}  {scheme}://{}{process}",
            place.id, place.http
        ));
    }
    line(format_args!("\nTenant {TENANT}:"));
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
            || open_commands(ends),
            |secrets| secure::commands(ends, secrets)
        )
    ));
    line(format_args!(
        "The API is described at {scheme}://{}/docs",
        first.http
    ));
    line(format_args!(
        "\nThe web console is at {scheme}://{}/ui/ and opens the example tenant {}.",
        first.http,
        company::TENANT
    ));
    if let Some(secrets) = secrets {
        let token = secrets.token("admin");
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
fn open_commands((first, last): (SocketAddr, SocketAddr)) -> String {
    let endpoint = if first.to_string() == "127.0.0.1:7400" {
        String::new()
    } else {
        format!(" --endpoint http://{first}")
    };
    let tenant = format!("http://{last}/v1/tenants/{TENANT}");
    [
        format!(
            "  curl -s http://{first}/v1/tenants/{TENANT}/claims -H 'content-type: application/json' \
             -d '{{\"name\": \"hello\", \"pool\": \"servers\"}}'"
        ),
        format!("  curl -s {tenant}/claims/hello"),
        format!("  curl -s {tenant}/pools/site/tree"),
        format!("  ipamctl{endpoint} --tenant {TENANT} claim create again --pool pods"),
        format!("  ipamctl{endpoint} --tenant {TENANT} pool list"),
        format!("  ipamctl{endpoint} cluster status"),
    ]
    .join("\n")
}

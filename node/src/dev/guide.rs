//! The guide that `ipamd dev` prints.

use std::fmt::Write;
use std::net::SocketAddr;
use std::path::Path;

use super::children::DevNodeLayout;
use super::company::COMPANY_TENANT;
use super::secrets::DevSecretsDirectory;
use super::secure;

/// The text printed once the cluster is up: its addresses, and commands to paste.
pub(super) fn format_startup_guide(
    addresses: &[(DevNodeLayout, Option<u32>)],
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
    let first = &addresses.first().expect("there is at least one node").0;
    let last = &addresses.last().expect("there is at least one node").0;
    line(format_args!(
        "\nThe web console is at {scheme}://{}/ui/ and opens the example tenant {COMPANY_TENANT}.",
        first.http
    ));
    if let Some(secrets) = secrets {
        let token = secrets.token_path("admin");
        line(format_args!(
            "Sign in with the token in {}",
            token.display()
        ));
    }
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
    let tenant = format!("http://{last}/v1/tenants/{COMPANY_TENANT}");
    [
        format!(
            "  curl -s http://{first}/v1/tenants/{COMPANY_TENANT}/claims -H 'content-type: application/json' \
             -d '{{\"name\": \"hello\", \"pool\": \"servers\"}}'"
        ),
        format!("  curl -s {tenant}/claims/hello"),
        format!("  ipamctl{endpoint} --tenant {COMPANY_TENANT} claim create again --pool pods"),
        format!("  ipamctl{endpoint} --tenant {COMPANY_TENANT} pool tree eu-west"),
        format!("  ipamctl{endpoint} cluster status"),
    ]
    .join("\n")
}

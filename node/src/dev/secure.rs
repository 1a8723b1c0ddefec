//! The example users of `ipamd dev --secure`, and commands that demonstrate their roles.

use std::net::SocketAddr;

use serde_json::json;

use super::client::{DemoError, DevClient, json_to_text, post_json};
use super::secrets::DevSecretsDirectory;

/// Name, role and tenant of each token other than the admin token.
const EXAMPLE_TOKENS: [(&str, &str, &str); 3] = [
    ("dana", "user", "demo"),
    ("omar", "operator", "demo"),
    ("vera", "viewer", "other"),
];

/// Creates the tenant `other` and any missing tokens.
pub(super) async fn seed_example_users(
    client: &DevClient,
    secrets: &DevSecretsDirectory,
    address: SocketAddr,
) -> Result<(), DemoError> {
    let other = json!({"name": "other", "description": "sees nothing of demo"});
    post_json(client, address, "/v1/tenants".to_owned(), other).await?;
    for (name, role, tenant) in EXAMPLE_TOKENS {
        if secrets.token_path(name).exists() {
            continue;
        }
        let token = json!({"name": name, "roles": [{"role": role, "tenant": tenant}]});
        let made = post_json(client, address, "/v1/tokens".to_owned(), token).await?;
        secrets.save_token(name, &json_to_text(&made["token"]))?;
    }
    Ok(())
}

/// Commands to try, one per line.
pub(super) fn secured_example_commands(
    (first, last): (SocketAddr, SocketAddr),
    secrets: &DevSecretsDirectory,
) -> String {
    let authority = secrets.ca_certificate_path();
    let authority = authority.display();
    let who = |name: &str| format!("--token-file {}", secrets.token_path(name).display());
    let (dana, omar, vera, admin) = (who("dana"), who("omar"), who("vera"), who("admin"));
    format!(
        "  export IPAMCTL_ENDPOINTS=https://{first} IPAMCTL_CA_FILE={authority} IPAMCTL_TENANT=demo\n\
         Dana can claim in the tenant demo, but cannot change its pools:\n  \
         ipamctl {dana} whoami\n  \
         ipamctl {dana} claim create again --pool pods\n  \
         ipamctl {dana} pool drain pods\n\
         Omar can change pools; Vera can only view another tenant:\n  \
         ipamctl {omar} pool drain pods --dry-run\n  \
         ipamctl {vera} claim list\n\
         The administrator reads the audit log, and grants and revokes access:\n  \
         ipamctl {admin} audit\n  \
         ipamctl {admin} token create ci --role user@demo --expires-in 90d\n  \
         ipamctl {admin} token revoke dana --yes\n\
         The same over HTTP:\n  \
         curl -s --cacert {authority} -H \"authorization: Bearer $(cat {})\" https://{last}/v1/tenants/demo/claims",
        secrets.token_path("omar").display()
    )
}

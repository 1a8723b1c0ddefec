//! End-to-end tests of access control: the permission for each route, tenant isolation, token revocation and bootstrap.

mod fail_closed;
mod limited_roles;

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::headers::{IF_MIN_REVISION, IPAM_REVISION};
use api::openapi::examples;
use api::routes::{Method, Needs, Operation, operations};
use bytes::Bytes;
use cluster_tests::TestCluster;
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use cluster_tests::cluster::READY_TIMEOUT;
use cluster_tests::http::{Connection, Reply};
use cluster_tests::wait;
use hyper::Method as HttpMethod;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Barrier;
use tokio::time::{sleep, timeout};

/// The requests that the `node` role may make about a pool, a recovery, and a claim that no other host has.
const NODE_ROLE_OPERATIONS: [&str; 6] = [
    "tenant_recovery_show",
    "pool_show",
    "claim_show",
    "claim_release",
    "claim_confirm",
    "claim_renew",
];

/// Sends an example request for the operation, without changing anything.
async fn send_example_request(
    connection: &mut Connection,
    operation: &Operation,
    tenant: &str,
) -> Result<Reply> {
    let bodies: BTreeMap<&str, Value> = examples::bodies().into_iter().collect();
    let mut path = operation.path.replace("{tenant}", tenant);
    for parameter in operation.path_parameters() {
        let value = examples::of_path(parameter);
        let value = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned);
        path = path.replace(&format!("{{{parameter}}}"), &value);
    }
    if operation.is_mutation() {
        path.push_str("?dryRun=true");
    } else if operation.id.starts_with("object_search") {
        path.push_str("?q=a");
    } else if operation.id.starts_with("event_watch") {
        // A watch never ends, so this one has a bad parameter, which is rejected only after authorization.
        path.push_str("?unknown=1");
    }
    let method = match operation.method {
        Method::Get => HttpMethod::GET,
        Method::Post => HttpMethod::POST,
        Method::Patch => HttpMethod::PATCH,
        Method::Delete => HttpMethod::DELETE,
    };
    let body = bodies
        .get(operation.id)
        .map(|body| Bytes::from(body.to_string()));
    connection.send(method, &path, body).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_route_allows_exactly_the_roles_in_the_route_table() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    for tenant in ["own", "shared", "foreign", "acme"] {
        admin
            .post("/v1/tenants", &json!({ "name": tenant }))
            .await?
            .expect(201)?;
    }
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/24"], "sharedWith": ["own"] });
    admin
        .post("/v1/tenants/shared/pools", &pool)
        .await?
        .expect(201)?;

    let ranks = ["viewer", "user", "operator", "admin"];
    let mut tokens = vec![("nobody", None, None)];
    for role in ranks {
        let everywhere = create_token(
            &mut admin,
            &format!("{role}-all"),
            json!([{ "role": role }]),
        )
        .await?;
        tokens.push((role, None, Some(everywhere)));
        if role != "admin" {
            let roles = json!([{ "role": role, "tenant": "own" }]);
            tokens.push((
                role,
                Some("own"),
                Some(create_token(&mut admin, role, roles).await?),
            ));
        }
    }
    // No example request concerns this token's host.
    let roles = json!([{ "role": "node", "tenant": "own", "node": "elsewhere" }]);
    let node_token = create_token(&mut admin, "node", roles).await?;
    tokens.push(("node", Some("own"), Some(node_token)));
    let rank = |role: &str| ranks.iter().position(|known| *known == role);
    let mut requests = 0;
    for (role, scope, token) in &tokens {
        let mut connection = cluster.connection(1);
        if let Some(token) = token {
            connection = connection.with_token(token);
        }
        for operation in operations() {
            let is_of_tenant = operation.path.contains("{tenant}");
            for tenant in ["own", "shared", "foreign"] {
                let needed = match operation.needs {
                    Needs::Nothing | Needs::Credential => None,
                    Needs::Permission(permission) => rank(permission.role().as_str()),
                };
                let is_allowed = rank(role) >= needed
                    || (*role == "node" && NODE_ROLE_OPERATIONS.contains(&operation.id));
                let in_scope = scope.is_none() || (is_of_tenant && *scope == Some(tenant));
                let expected = match (operation.needs, token) {
                    (Needs::Nothing, _) | (Needs::Credential, Some(_)) => "",
                    (_, None) => "unauthenticated",
                    (_, Some(_)) if is_allowed && in_scope => "",
                    (_, Some(_)) if is_of_tenant && !in_scope => "tenant_not_found",
                    (_, Some(_)) => "forbidden",
                };
                let reply = send_example_request(&mut connection, operation, tenant).await?;
                let code = reply.code();
                let refusals = ["unauthenticated", "forbidden", "tenant_not_found"];
                let found = refusals
                    .into_iter()
                    .find(|refusal| *refusal == code)
                    .unwrap_or("");
                ensure!(
                    found == expected,
                    "{role} of {scope:?}: {} in {tenant} is {} {code}, not {expected:?}",
                    operation.id,
                    reply.status
                );
                requests += 1;
            }
        }
    }
    ensure!(requests > 1_000, "only {requests} requests");

    // A shared pool accepts claims, and reveals nothing else of its tenant.
    let user = tokens
        .iter()
        .find(|(role, scope, _)| (*role, *scope) == ("user", Some("own")));
    let user = user
        .and_then(|(_, _, token)| token.as_deref())
        .context("a user")?;
    let mut user = cluster.connection(1).with_token(user);
    let claim =
        json!({ "name": "c", "pool": { "tenant": "shared", "name": "p" }, "prefixLength": 32 });
    user.post("/v1/tenants/own/claims", &claim)
        .await?
        .expect(201)?;
    let seen = user.get("/v1/tenants").await?.expect(200)?;
    let names: Vec<_> = seen["items"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|one| &one["name"])
        .collect();
    ensure!(names == ["own"], "{seen}");
    // A hidden tenant looks like one that does not exist.
    let hidden = user.get("/v1/tenants/foreign/pools").await?.json();
    let missing = user.get("/v1/tenants/nowhere/pools").await?.json();
    let response = hidden.to_string().replace("foreign", "nowhere");
    ensure!(
        response.parse::<Value>()? == missing,
        "{hidden} and {missing}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_read_or_watch_gets_401_after_token_revocation() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    for (number, path) in ["/v1/watch", "/v1/pools", "/v1/tenants"].iter().enumerate() {
        let secret = create_token(&mut admin, "ci", json!([{ "role": "viewer" }])).await?;
        let mut viewer = cluster.connection(1).with_token(&secret);
        let revision = viewer.get("/v1/pools").await?.header_number(IPAM_REVISION);
        let next = (revision.context("a revision")? + 1).to_string();
        let (seen, revoked) = tokio::join!(
            viewer.get_with_header(path, IF_MIN_REVISION, &next),
            async {
                sleep(Duration::from_millis(200)).await;
                admin.delete("/v1/tokens/ci").await?;
                let tenant = json!({ "name": format!("later-{number}") });
                admin.post("/v1/tenants", &tenant).await?.expect(201)
            }
        );
        revoked?;
        seen.and_then(|seen| seen.expect(401)).context(*path)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_pool_reveals_claiming_tenants_only_to_its_owner() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let mut operator = async |tenant: &str| -> Result<Connection> {
        let made = admin
            .post("/v1/tenants", &json!({ "name": tenant }))
            .await?;
        made.expect(201)?;
        let roles = json!([{ "role": "operator", "tenant": tenant }]);
        let secret = create_token(&mut admin, &format!("of-{tenant}"), roles).await?;
        Ok(cluster.connection(1).with_token(&secret))
    };
    let mut lender = operator("lender").await?;
    let mut first = operator("first").await?;
    let mut second = operator("second").await?;
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/24"], "sharedWith": ["first", "second"] });
    lender
        .post("/v1/tenants/lender/pools", &pool)
        .await?
        .expect(201)?;
    let from = json!({ "tenant": "lender", "name": "p" });
    let claim = json!({ "name": "c", "pool": from, "cidr": "10.0.0.7/32" });
    let mut own = claim.clone();
    own["owner"] = json!("host-of-first");
    first
        .post("/v1/tenants/first/claims", &own)
        .await?
        .expect(201)?;

    for query in ["", "?at=2999-01-01T00:00:00Z"] {
        let path = |tenant| format!("/v1/tenants/{tenant}/lookup/10.0.0.7{query}");
        let seen = first.get(&path("first")).await?.expect(200)?;
        ensure!(seen["by"] == "token:of-first", "{seen}");
        let seen = lender.get(&path("lender")).await?.expect(200)?;
        ensure!(seen["allocation"]["tenant"] == "first", "{seen}");
        ensure!(!seen.to_string().contains("of-first"), "{seen}");
    }
    let batch = |atomic| json!({ "atomic": atomic, "operations": [{ "createClaim": claim }] });
    for (path, body) in [
        ("/v1/tenants/second/claims", claim.clone()),
        ("/v1/tenants/second/batch", batch(true)),
        ("/v1/tenants/second/batch", batch(false)),
    ] {
        let response = second.post(path, &body).await?.json().to_string();
        ensure!(
            response.contains("address_taken") && !response.contains("first"),
            "{response}"
        );
        let response = admin.post(path, &body).await?.json().to_string();
        ensure!(response.contains(r#""tenant":"first""#), "{response}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recreated_tenant_cannot_see_history_of_deleted_tenant() -> Result<()> {
    const ACME_TENANT_PATH: &str = "/v1/tenants/acme";
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let everywhere = create_token(&mut admin, "auditor", json!([{ "role": "viewer" }])).await?;
    let (mut watched, mut held_at) = (Vec::new(), Vec::new());
    for name in ["earlier", "later"] {
        let tenant = json!({ "name": "acme" });
        admin.post("/v1/tenants", &tenant).await?.expect(201)?;
        let roles = json!([{ "role": "operator", "tenant": "acme" }]);
        let secret = create_token(&mut admin, name, roles).await?;
        let mut own = cluster.connection(1).with_token(&secret);
        let pool = json!({ "name": name, "cidrs": ["10.0.0.0/24"] });
        own.post(&format!("{ACME_TENANT_PATH}/pools"), &pool)
            .await?
            .expect(201)?;
        let claim = json!({ "name": name, "pool": name, "cidr": "10.0.0.7/32" });
        let made = own
            .post(&format!("{ACME_TENANT_PATH}/claims"), &claim)
            .await?;
        held_at.extend(made.header_number(IPAM_REVISION));
        made.expect(201)?;
        let mut watch = TcpStream::connect(cluster.address(1)).await?;
        let head = format!(
            "GET {ACME_TENANT_PATH}/watch?fromRevision=1 HTTP/1.0\r\nauthorization: Bearer {secret}\r\n\r\n"
        );
        watch.write_all(head.as_bytes()).await?;
        let mut response = Vec::new();
        while !String::from_utf8_lossy(&response).contains("10.0.0.7") {
            let read = timeout(READY_TIMEOUT, watch.read_buf(&mut response)).await??;
            ensure!(read > 0, "{}", String::from_utf8_lossy(&response));
        }
        watched.push((watch, response));
        for path in [
            format!("{ACME_TENANT_PATH}/claims/{name}"),
            format!("{ACME_TENANT_PATH}/pools/{name}"),
        ] {
            own.delete(&path).await?.expect(200)?;
        }

        let lookups = held_at
            .iter()
            .map(|at| format!("{ACME_TENANT_PATH}/lookup/10.0.0.7?at={at}"));
        let paths: Vec<String> = lookups
            .chain([format!("{ACME_TENANT_PATH}/history")])
            .collect();
        let mut auditor = cluster.connection(1).with_token(&everywhere);
        for (connection, sees_earlier) in [(&mut own, name == "earlier"), (&mut auditor, true)] {
            let mut seen = String::new();
            for path in &paths {
                seen += &connection.get(path).await?.expect(200)?.to_string();
            }
            ensure!(seen.contains(name), "{seen}");
            ensure!(seen.contains("earlier") == sees_earlier, "{seen}");
        }
        admin.delete(ACME_TENANT_PATH).await?.expect(200)?;
    }
    for ((mut watch, mut response), other) in watched.into_iter().zip(["later", "earlier"]) {
        let ended = timeout(READY_TIMEOUT, watch.read_to_end(&mut response)).await;
        ended.context("a watch ends with its tenant")??;
        let response = String::from_utf8_lossy(&response);
        ensure!(!response.contains(other), "{response}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revoked_token_is_rejected_on_every_node() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(3, cluster_tests::STABLE_LEADER_FLAGS).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    admin
        .post("/v1/tenants", &json!({ "name": "acme" }))
        .await?
        .expect(201)?;
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/16"], "defaultPrefixLength": 32 });
    admin
        .post("/v1/tenants/acme/pools", &pool)
        .await?
        .expect(201)?;
    let roles = json!([{ "role": "user", "tenant": "acme" }]);
    let secret = create_token(&mut admin, "ci", roles.clone()).await?;

    let mut watching = cluster
        .connection(3)
        .with_token(&secret)
        .with_deadline(Duration::from_secs(20));
    let watched = tokio::spawn(async move { watching.get("/v1/tenants/acme/watch").await });
    // Send claims to each node continuously. None may succeed after the revocation is acknowledged.
    let mut tasks = Vec::new();
    let (revoked, _) = tokio::sync::watch::channel(false);
    let busy = Arc::new(Barrier::new(cluster.ids().len() + 1));
    for id in cluster.ids() {
        let mut connection = cluster.connection(id).with_token(&secret);
        let (revoked, busy) = (revoked.subscribe(), Arc::clone(&busy));
        tasks.push(tokio::spawn(async move {
            let mut done = 0;
            for number in 0.. {
                let was_revoked = *revoked.borrow();
                let claim = json!({ "name": format!("n{id}-{number}"), "pool": "p" });
                let reply = connection.post("/v1/tenants/acme/claims", &claim).await?;
                match reply.status {
                    201 => {
                        ensure!(!was_revoked, "node {id} made a claim by a revoked token");
                        done += 1;
                        if done == 10 {
                            busy.wait().await;
                        }
                    }
                    401 if was_revoked => break,
                    401 => {}
                    _ => anyhow::bail!("{reply:?}"),
                }
            }
            Ok(())
        }));
    }
    timeout(READY_TIMEOUT, busy.wait()).await?;
    admin.delete("/v1/tokens/ci").await?.expect(200)?;
    revoked.send_replace(true);
    for requests in tasks {
        requests.await??;
    }
    let response = watched.await??;
    ensure!(
        response.status == 200,
        "the token's watch did not end cleanly: {response:?}"
    );

    // A new token with the same name may repeat the first token's claim.
    let secret = create_token(&mut admin, "ci", roles).await?;
    let mut again = cluster.connection(2).with_token(&secret);
    let claim = json!({ "name": "n1-0", "pool": "p" });
    again
        .post("/v1/tenants/acme/claims", &claim)
        .await?
        .expect(200)?;

    let audit = admin
        .get("/v1/audit?who=token:ci&limit=1")
        .await?
        .expect(200)?;
    let first = &audit["items"][0];
    ensure!(
        first["type"] == "allocated" && first["actor"] == "token:ci",
        "{audit}"
    );
    let audit = admin
        .get("/v1/audit?who=token:bootstrap")
        .await?
        .expect(200)?;
    ensure!(audit.to_string().contains("tokenRevoked"), "{audit}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_leader_returns_503_for_unknown_token() -> Result<()> {
    let (mut cluster, _folder) = start_secured_cluster(3, &[]).await?;
    for id in [2, 3] {
        cluster.kill(id)?;
    }
    let mut known = cluster.connection(1).with_token(ADMIN_TOKEN);
    known.get("/v1/tenants").await?.expect(200)?;
    let new = format!("ipam_{}", "0".repeat(64));
    let refused = wait::until("it has no leader", READY_TIMEOUT, || {
        let mut unknown = cluster.connection(1).with_token(&new);
        async move {
            let reply = unknown.get("/v1/tenants").await.ok()?;
            (reply.status != 401).then_some(reply)
        }
    })
    .await?;
    ensure!(
        refused.status == 503 && refused.code() == "no_leader",
        "{refused:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn access_control_can_be_enabled_and_admin_token_recovered() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let mut open = cluster.connection(1);
    open.post("/v1/tenants", &json!({ "name": "acme" }))
        .await?
        .expect(201)?;
    // Tokens are made before they are needed.
    let roles = json!([{ "role": "viewer", "tenant": "acme" }]);
    let early = create_token(&mut open, "early", roles).await?;

    let folder = TempDir::with_prefix("ipam-access-")?;
    let file = folder.path().join("token");
    fs::write(&file, ADMIN_TOKEN)?;
    cluster.stop(1).await?;
    cluster.add_flags(&["--bootstrap-token-file", file.to_str().context("a path")?]);
    cluster.start(1)?;
    cluster.wait_ready(1).await?;
    for id in cluster.ids() {
        let refused = wait::until("everyone needs a token", READY_TIMEOUT, || {
            let mut connection = cluster.connection(id);
            async move {
                let reply = connection.get("/v1/tenants/acme").await.ok()?;
                (reply.status == 401).then_some(reply)
            }
        })
        .await?;
        ensure!(
            refused.headers.contains_key("www-authenticate"),
            "{refused:?}"
        );
        let mut viewer = cluster.connection(id).with_token(&early);
        viewer.get("/v1/tenants/acme").await?.expect(200)?;
    }

    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    admin.delete("/v1/tokens/bootstrap").await?.expect(200)?;
    ensure!(
        admin.get("/v1/tokens").await?.status == 401,
        "the token is gone"
    );
    let another = "another-token-of-an-administrator-0123456789";
    for id in cluster.ids() {
        fs::write(cluster.data_dir(id).join("new-admin-token"), another)?;
    }
    wait::until(
        "the leader makes a token of the file",
        READY_TIMEOUT,
        || {
            let mut admin = cluster.connection(2).with_token(another);
            async move {
                let reply = admin.get("/v1/tokens").await.ok()?;
                (reply.status == 200).then_some(())
            }
        },
    )
    .await
}

//! Particular histories, and sizes that the random ones do not reach.

use anyhow::{Result, ensure};
use api::kube::{Kind, ip_allocation, ip_claim, ip_pool};
use serde_json::{Value, json};

use super::informer::{Collection, Informer, METADATA, OBJECTS};
use super::server::TestServer;

/// A server with the tenant `a` and its pool `p`.
async fn server_with_pool() -> Result<TestServer> {
    let server = TestServer::start().await?;
    server.send("POST", "", json!({ "name": "a" })).await?;
    post(
        &server,
        "pools",
        json!({ "name": "p", "cidrs": ["10.0.0.0/16"] }),
    )
    .await?;
    Ok(server)
}

async fn post(server: &TestServer, path: &str, body: Value) -> Result<()> {
    let reply = server.send("POST", &format!("/a/{path}"), body).await?;
    ensure!(reply.status < 300, "{reply:?}");
    Ok(())
}

async fn delete(server: &TestServer, path: &str) -> Result<()> {
    let reply = server
        .send("DELETE", &format!("/a/{path}"), Value::Null)
        .await?;
    reply.expect(200).map(drop)
}

async fn informer(
    server: &TestServer,
    kind: &Kind,
    query: &str,
    accept: &'static str,
) -> Result<Informer> {
    Informer::start(server, Collection::new("a", kind, "", query, accept)).await
}

async fn check_from_every_event(server: &TestServer, live: &mut Informer) -> Result<()> {
    live.check(server).await?;
    for count in 0..=live.events.len() {
        live.cut_off_after(count)?.check(server).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_freed_alias_leaves_the_cache() -> Result<()> {
    for accept in [OBJECTS, METADATA] {
        let server = server_with_pool().await?;
        let mut pools = informer(&server, &ip_pool::KIND, "", accept).await?;
        post(&server, "pools/p/rename", json!({ "name": "q" })).await?;
        pools.check(&server).await?;
        delete(&server, "aliases/p").await?;
        check_from_every_event(&server, &mut pools).await?;
        assert_eq!(pools.cache.objects.keys().collect::<Vec<_>>(), ["/q"]);
        assert_eq!(pools.relist_count, 0);
        server.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn both_blocks_of_a_moved_claim_are_listed_and_watched() -> Result<()> {
    let server = server_with_pool().await?;
    post(
        &server,
        "claims",
        json!({ "name": "c", "pool": "p", "cidr": "10.0.0.5" }),
    )
    .await?;
    let mut blocks = informer(&server, &ip_allocation::KIND, "limit=1", OBJECTS).await?;
    post(
        &server,
        "claims/c/move",
        json!({ "cidr": "10.0.0.9", "generation": 0 }),
    )
    .await?;
    check_from_every_event(&server, &mut blocks).await?;
    let objects = blocks.cache.objects.values().collect::<Vec<_>>();
    let cidrs: Vec<_> = objects
        .iter()
        .map(|it| &it["status"]["allocatedCIDR"])
        .collect();
    assert_eq!(cidrs, ["10.0.0.9/32", "10.0.0.5/32"]);
    assert_eq!(
        objects[0]["metadata"]["name"],
        ip_allocation::name("default", "c")
    );
    for object in objects {
        let query = format!(
            "fieldSelector=metadata.name={}",
            object["metadata"]["name"].as_str().unwrap()
        );
        let by_name = Collection::new("a", &ip_allocation::KIND, "default", &query, OBJECTS);
        assert_eq!(
            by_name
                .list(&server)
                .await?
                .objects
                .values()
                .collect::<Vec<_>>(),
            [object]
        );
    }
    server.stop().await
}

/// The garbage collector would delete the objects that the new pool owns.
#[tokio::test]
async fn a_late_deletion_never_has_the_uid_of_a_later_pool() -> Result<()> {
    let server = server_with_pool().await?;
    let mut pools = informer(&server, &ip_pool::KIND, "", OBJECTS)
        .await?
        .cut_off_after(0)?;
    delete(&server, "pools/p").await?;
    post(
        &server,
        "pools",
        json!({ "name": "p", "cidrs": ["10.1.0.0/16"] }),
    )
    .await?;
    pools.check(&server).await?;
    assert_eq!(pools.events[0]["type"], "DELETED");
    assert_ne!(
        pools.events[0]["object"]["metadata"]["uid"],
        pools.cache.objects["/p"]["metadata"]["uid"]
    );
    server.stop().await
}

#[tokio::test]
async fn a_rename_reaches_more_claims_than_a_watch_remembers() -> Result<()> {
    let server = server_with_pool().await?;
    for batch in 0..21 {
        let create = |number| json!({ "createClaim": { "name": format!("c{batch}-{number}"), "pool": "p" } });
        let operations: Value = (0..100).map(create).collect();
        post(
            &server,
            "batch",
            json!({ "atomic": true, "operations": operations }),
        )
        .await?;
    }
    let mut claims = informer(
        &server,
        &ip_claim::KIND,
        "fieldSelector=status.poolRef.name=p",
        METADATA,
    )
    .await?;
    post(&server, "pools/p/rename", json!({ "name": "q" })).await?;
    claims.check(&server).await?;
    assert_eq!(claims.events.len(), 2_100);
    claims.cut_off_after(1_000)?.check(&server).await?;
    server.stop().await
}

#[tokio::test]
async fn a_watch_far_behind_a_much_reused_name_lists_again() -> Result<()> {
    let server = server_with_pool().await?;
    let mut blocks = informer(&server, &ip_allocation::KIND, "", OBJECTS)
        .await?
        .cut_off_after(0)?;
    for _ in 0..260 {
        post(&server, "claims", json!({ "name": "c", "pool": "p" })).await?;
        delete(&server, "claims/c").await?;
    }
    blocks.check(&server).await?;
    assert_eq!(blocks.relist_count, 1);
    server.stop().await
}

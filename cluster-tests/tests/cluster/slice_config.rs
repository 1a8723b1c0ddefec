//! `SliceConfig` and `WorkerSliceConfig` in the Kubernetes API. The guide and the acceptance tests use the real kubectl.

use anyhow::{Result, ensure};
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use cluster_tests::http::{Connection, Reply};
use cluster_tests::released::ReleasedData;
use hyper::Request;
use serde_json::{Value, json};

use crate::marks::{check_transcript, start};

const HUB: &str = "/kube/t/apis/controller.kubeslice.io/v1alpha1/namespaces/kubeslice-t";
const WORKERS: &str = "/kube/t/apis/worker.kubeslice.io/v1alpha1/workersliceconfigs";

/// The slice `red` with four subnets and the clusters `b` and `a`, after a merge patch.
fn manifest(patch: &Value) -> Value {
    let mut slice = json!({
        "apiVersion": "controller.kubeslice.io/v1alpha1", "kind": "SliceConfig", "metadata": {"name": "red"},
        "spec": {"sliceIpamType": "Dynamic", "sliceSubnet": "10.1.0.0/22", "clusters": ["b", "a"]},
    });
    api::kube::patch::merge(&mut slice, patch);
    slice
}

fn spec(fields: Value) -> Value {
    Value::from_iter([("spec", fields)])
}

struct Hub(Connection);

impl Hub {
    async fn create(&mut self, patch: &Value) -> Result<Reply> {
        self.0
            .post(&format!("{HUB}/sliceconfigs"), &manifest(patch))
            .await
    }

    async fn patch(&mut self, patch: &Value) -> Result<Reply> {
        let request = Request::patch(format!("{HUB}/sliceconfigs/red"))
            .header("host", "localhost")
            .header("content-type", "application/merge-patch+json");
        self.0
            .request(request.body(patch.to_string().into())?)
            .await
    }

    async fn set_clusters(&mut self, clusters: &[&str]) -> Result<Reply> {
        self.patch(&spec(json!({"clusters": clusters}))).await
    }

    async fn delete(&mut self) -> Result<Reply> {
        self.0.delete(&format!("{HUB}/sliceconfigs/red")).await
    }

    async fn get(&mut self, path: &str) -> Result<Value> {
        self.0.get(&format!("{HUB}/{path}")).await?.expect(200)
    }

    /// `NAME=SUBNET` for each `WorkerSliceConfig`.
    async fn workers(&mut self) -> Result<String> {
        let list = self.0.get(WORKERS).await?.expect(200)?;
        let items = list["items"].as_array().into_iter().flatten();
        let words = items.map(|it| {
            format!(
                "{}={}",
                it["metadata"]["name"], it["spec"]["clusterSubnetCIDR"]
            )
        });
        Ok(words.collect::<Vec<_>>().join(" ").replace('"', ""))
    }
}

fn check_refusal(reply: &Reply, status: u16, text: &str) -> Result<()> {
    let message = reply.json()["message"].to_string();
    ensure!(
        reply.status == status && message.contains(text),
        "{text}: {reply:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_write_names_its_cause_and_changes_nothing() -> Result<()> {
    let (cluster, _) = start(&["tenant create t; pool create lan --cidr 10.3.0.0/24"]).await?;
    let mut hub = Hub(cluster.connection(1));
    let created = hub
        .create(&spec(json!({"maxClusters": 16, "clusters": ["b-c", "a"]})))
        .await?;
    ensure!(
        created.headers["warning"]
            .to_str()?
            .contains("spec.maxClusters")
    );
    let before = hub.get("sliceconfigs").await?;
    let many: Vec<String> = (0..1_001).map(|it| format!("c{it}")).collect();
    for (name, fields, status, text) in [
        (
            "x",
            json!({"sliceSubnet": "11.0.0.0/16"}),
            422,
            "private IPv4",
        ),
        (
            "x",
            json!({"sliceSubnet": "172.16.0.0/11"}),
            422,
            "spec.sliceSubnet",
        ),
        (
            "x",
            json!({"sliceSubnet": "192.168.0.0/15"}),
            422,
            "private IPv4",
        ),
        (
            "x",
            json!({"sliceSubnet": "fd00::/16"}),
            422,
            "private IPv4",
        ),
        (
            "x",
            json!({"sliceSubnet": "10.2.0.0/29", "subnetSize": 30}),
            422,
            "/8 to /28",
        ),
        (
            "x",
            json!({"sliceSubnet": "10.2.0.0/24"}),
            422,
            "longer than",
        ),
        ("x", json!({"subnetSize": 31}), 422, "16 to 30"),
        ("x", json!({"sliceIpamType": null}), 422, "Dynamic"),
        ("x", json!({"cluster": ["a"]}), 400, "unknown field"),
        ("x", json!({"clusters": many}), 422, "1000 changes"),
        ("x", json!({}), 409, "spec.sliceSubnet"),
        (
            "x",
            json!({"sliceSubnet": "10.2.0.0/23", "clusters": ["a", "b", "c"]}),
            507,
            "exhausted",
        ),
        (
            "red-b",
            json!({"clusters": ["c"]}),
            422,
            "WorkerSliceConfig red-b-c",
        ),
        ("red", json!({}), 409, "already exists"),
        ("lan", json!({}), 409, "not a slice"),
    ] {
        let patch = json!({"metadata": {"name": name}, "spec": fields});
        check_refusal(&hub.create(&patch).await?, status, text)?;
    }
    for (fields, status, text) in [
        (json!({"sliceSubnet": "10.1.0.0/21"}), 422, "immutable"),
        (json!({"subnetSize": 25}), 422, "immutable"),
        (json!({"sliceIpamType": "Local"}), 422, "immutable"),
        (json!({"clusters": ["a", "a"]}), 422, "each cluster once"),
        (json!({"clusters": ["A_1"]}), 422, "spec.clusters[0]"),
        (json!({"clusters": ["x", "y", "z"]}), 507, "exhausted"),
    ] {
        let patch = json!({"metadata": {"labels": {"new": "yes"}}, "spec": fields});
        check_refusal(&hub.patch(&patch).await?, status, text)?;
    }
    assert_eq!(hub.get("sliceconfigs").await?, before);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pool_with_other_users_is_neither_changed_nor_deleted() -> Result<()> {
    let (cluster, terminal) = start(&["tenant create t"]).await?;
    let mut hub = Hub(cluster.connection(1));
    for (command, text) in [
        ("pool edit red --manager terraform", "manager Terraform"),
        ("claim edit red.a --manager terraform", "manager Terraform"),
        ("pool edit red --max-ttl 1h", "would expire"),
        ("pool edit red --return-by-name true", "returnByName"),
        ("pool edit red --grace 0 --max-grace 1h", "maxGraceSeconds"),
        (
            "pool rename red old; claim rename red.b old.a; claim handover old.a --to a; pool rename old red",
            "two claims",
        ),
        ("pool create lab --parent red --length 24", "child pools"),
        ("claim create vpn --pool red --owner a", "the claim vpn"),
        ("claim create red.c --pool red", "the claim red.c"),
        ("claim create n.red.a --pool red --owner a", "two claims"),
    ] {
        hub.create(&json!({})).await?.expect(201)?;
        terminal.run_ok("t", command)?;
        check_refusal(&hub.set_clusters(&[]).await?, 403, text)?;
        check_refusal(&hub.delete().await?, 403, text)?;
        check_refusal(
            &hub.0.delete(&format!("{HUB}/sliceconfigs")).await?,
            403,
            text,
        )?;
        terminal.run_ok("t", "pool delete red --cascade --yes")?;
    }
    hub.create(&json!({})).await?.expect(201)?;
    terminal.run_ok("t", "claim create vpn --pool red; claim release vpn --yes")?;
    hub.set_clusters(&["a"]).await?.expect(200)?;
    check_refusal(&hub.delete().await?, 403, "allocation reclaim 10.1.2.0/24")?;
    terminal.run_ok("t", "allocation reclaim 10.1.2.0/24 --yes")?;
    hub.delete().await?.expect(200)?;
    assert_eq!(terminal.run_ok("t", "pool list -o name")?, "");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn order_outlasts_other_clients_a_resize_and_a_restore() -> Result<()> {
    let (cluster, mut terminal) = start(&["tenant create t"]).await?;
    let mut hub = Hub(cluster.connection(1));
    let first = hub.create(&json!({})).await?.expect(201)?;
    let second = hub.set_clusters(&["a", "b"]).await?.expect(200)?;
    check_refusal(&hub.patch(&first).await?, 409, "has been modified")?;
    terminal.run_ok("t", "claim create red.0 --pool red --owner 0")?;
    check_refusal(&hub.patch(&second).await?, 409, "has been modified")?;
    let wider = manifest(&spec(json!({"sliceSubnet": "10.1.0.0/20"})));
    terminal.write("wider", &wider.to_string())?;
    check_transcript(
        &terminal,
        "apply -f wider | 0 | KubeSlice would refuse slice red: spec.sliceSubnet is immutable
        cluster backup backup | 0 | saved",
    )?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    let mut hub = Hub(restored.connection(1));
    assert_eq!(
        hub.get("sliceconfigs/red").await?["spec"]["clusters"],
        json!(["a", "b", "0"])
    );
    check_refusal(&hub.set_clusters(&["a"]).await?, 503, "closed")?;
    check_refusal(&hub.delete().await?, 503, "closed")?;
    let lost = json!({"metadata": {"name": "lost"}, "spec": {"sliceSubnet": "10.2.0.0/16"}});
    check_refusal(&hub.create(&lost).await?, 503, "during a recovery")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_changes_clusters_and_only_operator_changes_the_pool() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = Hub(cluster.connection(1).with_token(ADMIN_TOKEN));
    admin
        .0
        .post("/v1/tenants", &json!({"name": "t"}))
        .await?
        .expect(201)?;
    admin.create(&json!({})).await?.expect(201)?;
    let other = |name: &str, octet: u8| json!({"metadata": {"name": name}, "spec": {"sliceSubnet": format!("10.{octet}.0.0/16")}});
    admin.create(&other("blue", 2)).await?.expect(201)?;
    for (name, grant, expected) in [
        ("v", json!({"role": "viewer"}), [403, 403, 403, 403]),
        (
            "n",
            json!({"role": "node", "node": "n"}),
            [403, 403, 403, 403],
        ),
        (
            "b",
            json!({"role": "operator", "pools": ["blue"]}),
            [403, 403, 403, 403],
        ),
        (
            "r",
            json!({"role": "user", "pools": ["red"]}),
            [200, 403, 403, 403],
        ),
        ("u", json!({"role": "user"}), [200, 403, 403, 403]),
        ("a", json!({"role": "operator"}), [200, 200, 201, 200]),
    ] {
        let mut roles = json!([grant]);
        roles[0]["tenant"] = "t".into();
        let token = create_token(&mut admin.0, name, roles).await?;
        let mut hub = Hub(cluster.connection(1).with_token(&token));
        let applied =
            json!({"annotations": {"kubectl.kubernetes.io/last-applied-configuration": name}});
        let replies = [
            hub.patch(&json!({"metadata": applied, "spec": {"clusters": [name]}}))
                .await?,
            hub.patch(&json!({"metadata": {"labels": {"by": name}}}))
                .await?,
            hub.create(&other("green", 3)).await?,
            hub.delete().await?,
        ];
        assert_eq!(replies.map(|it| it.status), expected, "{name}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_keeps_its_subnet_in_a_pool_that_had_no_grace_period() -> Result<()> {
    let (cluster, _) = start(&[
        "tenant create t; pool create red --cidr 10.1.0.0/22 --min-length 24 --max-length 24 --default-length 24",
        "claim create kubeslice-t.red.a --pool red --owner a",
    ])
    .await?;
    let mut hub = Hub(cluster.connection(1));
    hub.set_clusters(&["b"]).await?.expect(200)?;
    hub.set_clusters(&["b", "a"]).await?.expect(200)?;
    assert_eq!(hub.workers().await?, "red-a=10.1.0.0/24 red-b=10.1.1.0/24");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renamed_slice_shows_its_clusters_and_is_writable_once_their_claims_are_renamed()
-> Result<()> {
    let (cluster, terminal) = start(&["tenant create t"]).await?;
    let (mut hub, old) = (
        Hub(cluster.connection(1)),
        json!({"metadata": {"name": "old"}}),
    );
    hub.create(&old).await?.expect(201)?;
    terminal.run_ok("t", "pool rename old red")?;
    assert_eq!(hub.workers().await?, "red-a=10.1.1.0/24 red-b=10.1.0.0/24");
    check_refusal(&hub.create(&old).await?, 409, "former name of the pool red")?;
    check_refusal(
        &hub.set_clusters(&[]).await?,
        403,
        "claim rename old.a red.a",
    )?;
    terminal.run_ok("t", "claim rename old.a red.a; claim rename old.b red.b")?;
    let written = hub.patch(&json!({})).await?.expect(200)?;
    assert_eq!(written["spec"]["clusters"], json!(["b", "a"]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_of_workers_resumes_after_clusters_have_left_and_joined() -> Result<()> {
    let (cluster, _) = start(&["tenant create t"]).await?;
    let mut hub = Hub(cluster.connection(1));
    let created = hub.create(&json!({})).await?.expect(201)?;
    hub.set_clusters(&["a", "c"]).await?.expect(200)?;
    hub.set_clusters(&["a", "c", "b"]).await?.expect(200)?;
    let version = created["metadata"]["resourceVersion"]
        .as_str()
        .unwrap_or_default();
    let path = format!("{WORKERS}?watch=true&timeoutSeconds=2&resourceVersion={version}");
    let body = hub.0.get(&path).await?.body;
    let events = serde_json::Deserializer::from_slice(&body)
        .into_iter::<Value>()
        .flatten();
    let events: Value = events
        .map(|it| json!([it["type"], it["object"]["metadata"]["name"]]))
        .collect();
    assert_eq!(
        events,
        json!([["DELETED", "red-b"], ["ADDED", "red-c"], ["ADDED", "red-b"]])
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_cluster_keeps_its_subnet_through_an_import_and_a_recovery() -> Result<()> {
    let (cluster, mut terminal) = start(&["tenant create t"]).await?;
    let mut hub = Hub(cluster.connection(1));
    hub.create(&json!({})).await?.expect(201)?;
    hub.set_clusters(&["a"]).await?.expect(200)?;
    terminal.run_ok("t", "cluster backup backup")?;
    hub.set_clusters(&["c"]).await?.expect(200)?;
    hub.set_clusters(&[]).await?.expect(200)?;
    terminal.write("now.json", &hub.get("sliceipams").await?.to_string())?;
    hub.delete().await?.expect(200)?;
    let restored = terminal.start_restored_cluster("backup").await?;
    for (cluster, command) in [(&cluster, "import"), (&restored, "cluster recover")] {
        terminal.switch_to(cluster);
        for _ in 0..2 {
            terminal.run_ok("t", &format!("{command} --from kubeslice now.json"))?;
        }
        let mut hub = Hub(cluster.connection(1));
        assert_eq!(hub.workers().await?, "");
        hub.set_clusters(&["d", "c", "b", "a"]).await?.expect(200)?;
        let expected = "red-a=10.1.1.0/24 red-b=10.1.0.0/24 red-c=10.1.2.0/24 red-d=10.1.3.0/24";
        assert_eq!(hub.workers().await?, expected, "{command}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slice_of_0_5_0_appears_unchanged() -> Result<()> {
    let (home, cluster) = ReleasedData("0.5.0").start_with_clients().await?;
    let before: Value =
        serde_json::from_slice(&std::fs::read(home.path().join("sliceipam.json"))?)?;
    let mut hub = Hub(cluster.connection(1));
    assert_eq!(hub.get("sliceipams/red").await?, before);
    let expected = manifest(&spec(json!({"subnetSize": 24})));
    assert_eq!(hub.get("sliceconfigs/red").await?["spec"], expected["spec"]);
    hub.set_clusters(&["c", "a"]).await?.expect(200)?;
    assert_eq!(hub.workers().await?, "red-a=10.1.1.0/24 red-c=10.1.2.0/24");
    Ok(())
}

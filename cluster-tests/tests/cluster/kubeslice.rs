//! `ipamctl apply` with `KubeSlice`'s `SliceConfig`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::terminal::IpamctlTerminal;
use cluster_tests::{TestCluster, quick_or_full};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::marks::{check_transcript, shown, start};

/// The slice `red` of the tenant `t`, with these fields in its `spec`.
fn write_slice(terminal: &IpamctlTerminal, file: &str, fields: Value) -> Result<()> {
    let mut slice = json!({
        "apiVersion": "controller.kubeslice.io/v1alpha1", "kind": "SliceConfig",
        "metadata": {"name": "red", "namespace": "kubeslice-t", "labels": {"team": "a"}},
        "spec": {"sliceIpamType": "Dynamic", "sliceSubnet": "10.1.0.0/16"},
    });
    let Value::Object(fields) = fields else {
        unreachable!("the fields are an object")
    };
    slice["spec"]
        .as_object_mut()
        .context("a spec")?
        .extend(fields);
    terminal.write(file, &slice.to_string())
}

/// The subnet of each cluster that has a claim.
fn subnets(terminal: &IpamctlTerminal) -> Result<BTreeMap<String, String>> {
    let (list, mut subnets) = (shown(terminal, "t", "claim list")?, BTreeMap::new());
    for claim in list["items"].as_array().context("a list")? {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let earlier = subnets.insert(
            text(&claim["owner"]),
            text(&claim["status"]["allocatedCIDR"]),
        );
        ensure!(earlier.is_none(), "a cluster has two subnets: {list}");
    }
    Ok(subnets)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_that_leaves_is_released_only_by_prune_and_gets_its_subnet_back() -> Result<()> {
    let (_cluster, terminal) = start(&["tenant create t"]).await?;
    write_slice(
        &terminal,
        "ab",
        json!({"clusters": ["a", "b"], "sliceType": "Application", "maxClusters": 16}),
    )?;
    write_slice(&terminal, "bc", json!({"clusters": ["b", "c"]}))?;
    write_slice(&terminal, "bcd", json!({"clusters": ["b", "c", "d"]}))?;
    check_transcript(
        &terminal,
        "
        plan -f ab | 0 | 3 to create
        apply -f ab | 0 | SliceConfig red (ignored: spec.maxClusters, spec.sliceType) became pool t/red
        apply -f ab | 0 | 0 created, 0 changed, 3 unchanged
        pool show red -o json | 0 | \"graceSeconds\": 86400
        claim list -l slice=red,team=a,cluster=b | 0 | 10.1.1.0/24
        claim create monitoring --pool red --owner operations | 0 | 10.1.2.0/24
        apply -f bc | 0 | cluster a has left slice red, and keeps 10.1.0.0/24; --prune releases it
        apply -f bc --prune -l other --yes | 0 | --prune without --selector releases it
        plan -f bc --prune | 0 | 1 to delete
        apply -f bc --prune | 2 | claim t/red.a is not in any file
        claim show red.a | 0 | 10.1.0.0/24
        apply -f bc --prune --yes | 0 | 1 deleted
        claim show monitoring | 0 | 10.1.2.0/24
        apply -f bcd | 0 | 10.1.4.0/24
        apply -f ab | 0 | cluster d has left
        claim show red.a | 0 | 10.1.0.0/24",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn imported_slice_keeps_its_subnets_and_their_size() -> Result<()> {
    let pool = "pool create red --cidr 10.1.0.0/16 --min-length 26 --max-length 26";
    let (_cluster, terminal) = start(&["tenant create t", pool]).await?;
    let saved = json!({"kind": "SliceIpam", "metadata": {"name": "red", "namespace": "kubeslice-t"}, "status": {
        "allocatedSubnets": [{"clusterName": "a", "subnet": "10.1.7.0/26"}, {"clusterName": "b", "subnet": "10.1.3.64/26"}],
    }});
    terminal.write("saved.json", &saved.to_string())?;
    write_slice(&terminal, "abc", json!({"clusters": ["a", "b", "c"]}))?;
    write_slice(&terminal, "bc", json!({"clusters": ["b", "c"]}))?;
    let expected = [
        ("a", "10.1.7.0/26"),
        ("b", "10.1.3.64/26"),
        ("c", "10.1.0.0/26"),
    ];
    let expected =
        BTreeMap::from(expected.map(|(cluster, cidr)| (cluster.to_owned(), cidr.to_owned())));
    terminal.run_ok(
        "t",
        "import --from kubeslice saved.json; apply -f abc; apply -f abc --prune -l slice=red --yes",
    )?;
    assert_eq!(subnets(&terminal)?, expected);
    terminal.run_ok("t", "apply -f bc --prune --yes")?;
    assert!(!subnets(&terminal)?.contains_key("a"));
    terminal.run_ok("t", "apply -f abc")?;
    assert_eq!(subnets(&terminal)?, expected);
    Ok(())
}

/// A `SliceIpam` of 10.1.0.0/16 with subnets of /26, each as its cluster and the third octet.
fn slice_ipam(namespace: &str, name: &str, subnets: &[(&str, u8)]) -> Value {
    let subnet = |(cluster, octet): &(&str, u8)| json!({"clusterName": cluster, "subnet": format!("10.1.{octet}.0/26")});
    json!({
        "kind": "SliceIpam", "metadata": {"name": name, "namespace": namespace},
        "spec": {"sliceSubnet": "10.1.0.0/16", "subnetSize": 26},
        "status": {"allocatedSubnets": subnets.iter().map(subnet).collect::<Vec<_>>()},
    })
}

fn write_list(terminal: &IpamctlTerminal, file: &str, items: &[Value]) -> Result<()> {
    terminal.write(file, &json!({"kind": "List", "items": items}).to_string())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_puts_each_slice_into_its_own_tenant_and_pool() -> Result<()> {
    let (_cluster, terminal) =
        start(&["tenant create t; tenant create kubeslice-a; tenant create acme"]).await?;
    let other = slice_ipam("kubeslice-a", "red", &[("a", 9), ("b", 0)]);
    let isolated = slice_ipam("kubeslice-t", "iso", &[("c", 7)]);
    let red = slice_ipam("kubeslice-t", "red", &[("a", 2)]);
    write_list(&terminal, "red.json", std::slice::from_ref(&red))?;
    write_list(&terminal, "other.json", std::slice::from_ref(&other))?;
    write_list(&terminal, "all.json", &[other, red, isolated])?;
    write_slice(&terminal, "slice", json!({"clusters": ["a", "b"]}))?;
    check_transcript(
        &terminal,
        "
        import --from kubeslice red.json --dry-run | 0 | 10.1.0.0/16 would be pool red
        import --from kubeslice red.json --tenant kubeslice-a | 1 | it is of the namespace kubeslice-t
        import --from kubeslice all.json --dry-run | 6 | slice iso overlaps slice red
        pool create iso --cidr 10.1.0.0/16 --space kubeslice-t | 0 | created
        import --from kubeslice all.json | 0 | slice iso has subnets of /26, and its pool is not limited to that
        import --from kubeslice all.json | 0 | 2 rows skipped: it is of the namespace kubeslice-a
        import --from kubeslice other.json | 1 | every row was skipped
        claim list --pool iso | 0 | 10.1.7.0/26
        apply -f slice --prune --yes | 0 | 1 created, 2 changed, 0 unchanged, 0 deleted
        import --from kubeslice all.json --tenant kubeslice-a | 0 | 2 rows skipped
        claim show kubeslice-a.red.a --tenant kubeslice-a | 0 | 10.1.9.0/26
        import --from kubeslice other.json --tenant acme | 1 | every row was skipped
        pool create all --cidr 10.0.0.0/8 --tenant acme | 0 | created
        import --from kubeslice other.json --tenant acme | 0 | slice red of namespace kubeslice-a goes to pool all
        import --from kubeslice other.json --tenant acme | 0 | UNCHANGED",
    )?;
    assert_eq!(
        subnets(&terminal)?.into_values().collect::<Vec<_>>(),
        ["10.1.2.0/26", "10.1.0.0/26", "10.1.7.0/26"]
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_gets_no_second_subnet_by_an_import_or_a_recovery() -> Result<()> {
    let (_lost, mut terminal) = start(&["tenant create t"]).await?;
    let slice = json!({"clusters": ["a", "b"], "subnetSize": 26});
    write_slice(&terminal, "slice", slice)?;
    let mut new = slice_ipam("kubeslice-t", "new", &[]);
    new["spec"]["sliceSubnet"] = "10.2.0.0/16".into();
    new["status"]["allocatedSubnets"] = json!([{"clusterName": "c", "subnet": "10.2.3.0/26"}]);
    let red = slice_ipam("kubeslice-t", "red", &[("a", 0), ("b", 6)]);
    write_list(&terminal, "red.json", std::slice::from_ref(&red))?;
    write_list(&terminal, "now.json", &[red, new])?;
    write_list(
        &terminal,
        "other.json",
        &[slice_ipam("kubeslice-a", "red", &[("b", 0)])],
    )?;
    check_transcript(
        &terminal,
        "
        apply -f slice | 0 | 10.1.0.64/26
        cluster backup backup | 0 | saved
        import --from kubeslice red.json | 5 | If the slice was applied before its import
        claim create kubeslice-t.red.b --pool red --owner b | 0 | created
        apply -f slice | 1 | a cluster has two claims in pool t/red",
    )?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    check_transcript(
        &terminal,
        "
        cluster recover --from kubeslice other.json | 0 | 0 added, 0 replaced
        cluster recover --from kubeslice now.json | 0 | pool new opened
        apply -f slice | 0 | 0 created",
    )?;
    assert_eq!(
        subnets(&terminal)?.into_values().collect::<Vec<_>>(),
        ["10.1.0.0/26", "10.1.6.0/26", "10.2.3.0/26"]
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_slice_is_refused_by_its_field_and_changes_nothing() -> Result<()> {
    let (_cluster, terminal) = start(&["tenant create t"]).await?;
    for (fields, error) in [
        (
            json!({"sliceIpamType": "Local"}),
            "spec.sliceIpamType is \"Local\"; allowed: Dynamic",
        ),
        (
            json!({"sliceIpamType": null}),
            "spec.sliceIpamType is missing",
        ),
        (json!({"sliceSubnet": null}), "spec.sliceSubnet is missing"),
        (
            json!({"sliceSubnet": "10.1.0.1/16"}),
            "spec.sliceSubnet is \"10.1.0.1/16\"",
        ),
        (json!({"sliceSubnet": "11.0.0.0/16"}), "not_private"),
        (json!({"sliceSubnet": "10.1.0.0/26"}), "spec.subnetSize"),
        (
            json!({"subnetSize": 31}),
            "spec.subnetSize is 31; allowed: a number from 16 to 30",
        ),
        (json!({"subnetSize": "24"}), "spec.subnetSize is \"24\""),
        (
            json!({"subnetsize": 26}),
            "spec.subnetsize is not a field; allowed: subnetSize",
        ),
        (
            json!({"cluster": ["a"]}),
            "spec.cluster is not a field; allowed: clusters",
        ),
        (
            json!({"clusters": "a"}),
            "spec.clusters is \"a\"; allowed: a list",
        ),
        (
            json!({"clusters": ["a", "a"]}),
            "spec.clusters[1] is \"a\"; allowed: each cluster once",
        ),
        (
            json!({"clusters": ["a", "b/c"]}),
            "spec.clusters[1] is \"b/c\"",
        ),
    ] {
        write_slice(&terminal, "slice", fields)?;
        let output = terminal.run("t", "apply -f slice")?;
        ensure!(
            output.code != 0 && output.stderr.contains(error),
            "{error}: {}",
            output.stderr
        );
    }
    terminal.write("pool", "{kind: Pool, name: p, cidrs: [10.2.0.0/24]}")?;
    write_slice(&terminal, "slice", json!({}))?;
    check_transcript(
        &terminal,
        "
        apply -f pool --prune --yes | 2 | --prune needs --selector
        apply -f slice --tenant other | 4 | kubeslice-t",
    )?;
    assert_eq!(terminal.run_ok("t", "pool list -o name")?, "");

    terminal.run_ok("t", "apply -f slice")?;
    let public = json!({"sliceSubnet": "8.1.0.0/16", "clusters": ["a"]});
    write_slice(&terminal, "slice", public)?;
    check_transcript(
        &terminal,
        "\napply -f slice | 6 | no cluster of slice red is added",
    )?;
    assert!(subnets(&terminal)?.is_empty());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_has_one_subnet_through_random_lists() -> Result<()> {
    let (_cluster, terminal) = start(&["tenant create t"]).await?;
    let (mut random, mut ever) = (StdRng::seed_from_u64(74), BTreeMap::new());
    let mut holders = BTreeSet::new();
    for _ in 0..quick_or_full(12, 200) {
        let names = ["a", "b", "red", "red.a", "a.red.a", "c"].map(str::to_owned);
        let listed: BTreeSet<String> = names.into_iter().filter(|_| random.random()).collect();
        write_slice(&terminal, "slice", json!({"clusters": listed}))?;
        if random.random() {
            terminal.run_ok("t", "apply -f slice --prune --yes")?;
            holders.clear();
        } else {
            terminal.run_ok("t", "apply -f slice")?;
        }
        holders.extend(listed);
        if random.random() {
            let saved = subnets(&terminal)?.into_iter();
            let saved =
                saved.map(|(cluster, subnet)| json!({"clusterName": cluster, "subnet": subnet}));
            let mut own = slice_ipam("kubeslice-t", "red", &[]);
            own["status"]["allocatedSubnets"] = saved.collect();
            let other = slice_ipam("kubeslice-a", "red", &[("c", 200), ("d", 201)]);
            write_list(&terminal, "saved.json", &[other, own])?;
            terminal.run_ok("t", "import --from kubeslice saved.json")?;
        }
        let subnets = subnets(&terminal)?;
        ensure!(subnets.keys().eq(&holders), "{subnets:?}, not {holders:?}");
        for (cluster, subnet) in subnets {
            assert_eq!(*ever.entry(cluster).or_insert(subnet.clone()), subnet);
        }
    }
    Ok(())
}

/// The time in the API has whole seconds.
async fn check_last_updated_advances(
    cluster: &TestCluster,
    terminal: &IpamctlTerminal,
    command: &str,
) -> Result<()> {
    let path =
        "/kube/t/apis/controller.kubeslice.io/v1alpha1/namespaces/kubeslice-t/sliceipams/red";
    let read = async || {
        let slice = cluster.connection(1).get(path).await?.expect(200)?;
        slice["status"]["lastUpdated"]
            .as_str()
            .map(str::to_owned)
            .context("lastUpdated")
    };
    let before = read().await?;
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    assert_eq!(read().await?, before);
    terminal.run_ok("t", command)?;
    ensure!(read().await? > before, "{command}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slice_ipam_is_last_updated_by_changes_that_leave_no_time_in_its_subnets() -> Result<()> {
    let (cluster, terminal) = start(&["tenant create t"]).await?;
    write_slice(&terminal, "slice", json!({"clusters": ["a", "b"]}))?;
    terminal.run_ok("t", "apply -f slice; claim release red.a --yes")?;
    for command in [
        "claim confirm red.b --owner b",
        "allocation reclaim 10.1.0.0/24 --yes",
    ] {
        check_last_updated_advances(&cluster, &terminal, command).await?;
    }
    Ok(())
}

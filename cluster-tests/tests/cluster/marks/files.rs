//! Exports, manifests and sheets.

use anyhow::Result;
use cluster_tests::terminal::check_same_contents;
use serde_json::json;

use super::{LAN, MARKS, NEW_FIELDS, check_transcript, shown, start};

/// A user's text that looks like marks.
const LOOKALIKE_POOL: &str = "{name: text, cidrs: [10.4.0.0/24], graceSeconds: 3600, annotations: {ipamd/taken-from: lan}, exclude: [{addresses: 10.4.0.9, reason: former gateway}]}";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_format_carries_the_marks_and_invents_none() -> Result<()> {
    let (_cluster, terminal) = start(&[LAN, NEW_FIELDS, MARKS]).await?;
    terminal.write("text.yaml", &format!("---\n{LOOKALIKE_POOL}"))?;
    terminal.run_ok(
        "t",
        "apply -f text.yaml; claim create gone --pool text --annotation ipamd/moved=true; claim release gone --yes;
        pool create own --parent lan --cidr 10.3.0.64/28 --no-routes --dns-domain example.org --label tenant=a --label name=b;
        pool edit lan --remove-label site; tenant create t-yaml;
        pool list -o yaml > pools.yaml; claim list -o yaml > claims.yaml; claim list --phase Released -o yaml > released.yaml",
    )?;
    let original = terminal.tenant_contents("t").await?;
    terminal.run_ok("t-yaml", "import pools.yaml claims.yaml released.yaml")?;
    check_same_contents(&original, &terminal.tenant_contents("t-yaml").await?)?;
    for format in ["csv", "json"] {
        terminal.check_export_round_trip("t", format).await?;
        terminal.run_ok(
            "t",
            &format!("import --update t-pools.{format} t-claims.{format}"),
        )?;
    }
    for copy in ["t-csv", "t-json", "t-yaml"] {
        terminal.run_ok(
            copy,
            "claim create chosen --pool-selector site=a --within 10.3.0.32/28",
        )?;
    }
    check_same_contents(&original, &terminal.tenant_contents("t").await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn saved_pool_list_applies_to_an_empty_tenant_with_its_marks() -> Result<()> {
    let (_cluster, terminal) = start(&[
        LAN,
        NEW_FIELDS,
        MARKS,
        "pool list -o yaml > pools.yaml; claim list -o yaml > claims.yaml",
    ])
    .await?;
    terminal.run_ok(
        "copy",
        "tenant create copy; apply -f pools.yaml claims.yaml",
    )?;
    for (object, paths) in [
        (
            "pool show lan",
            "/exclude /status/manager /status/leasableRanges /status/formerAddresses/0 /status/formerAddresses/1",
        ),
        (
            "pool show rack",
            "/status/takenFrom /status/formerAddresses",
        ),
        ("claim show fixed", "/inDhcpRange /status/manager"),
    ] {
        let (original, copy) = (
            shown(&terminal, "t", object)?,
            shown(&terminal, "copy", object)?,
        );
        for path in paths.split(' ') {
            assert_eq!(
                original.pointer(path),
                copy.pointer(path),
                "{object} {path}"
            );
        }
    }
    check_transcript(
        &terminal,
        "apply -f pools.yaml claims.yaml | 0 | 0 created, 0 changed",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_hops_are_not_exported_as_gateways_of_other_tenants() -> Result<()> {
    let (_cluster, terminal) = start(&[
        LAN,
        NEW_FIELDS,
        MARKS,
        "tenant create guest; pool edit lan --share-with guest",
    ])
    .await?;
    terminal.run_ok("guest", "claim create g --pool t/lan")?;
    assert_eq!(
        terminal
            .run_ok("t", "export claims")?
            .matches("other-tenant-")
            .count(),
        1
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn apply_tells_former_gateways_by_their_mark() -> Result<()> {
    let (_cluster, terminal) = start(&[
        LAN,
        "claim create h --pool lan; pool edit lan --gateway last; pool edit lan --exclude 10.3.0.1",
    ])
    .await?;
    terminal.write("text.yaml", &format!("---\n{LOOKALIKE_POOL}"))?;
    terminal.write(
        "empty.yaml",
        "---\n{name: text, cidrs: [10.4.0.0/24], exclude: []}\n---\n{name: lan, cidrs: [10.3.0.0/24], exclude: []}",
    )?;
    check_transcript(
        &terminal,
        "
        apply -f text.yaml | 0 | 1 created
        apply -f empty.yaml | 0 | 1 changed, 1 unchanged
        claim create a --cidr 10.4.0.9 | 0 | created
        claim create b --cidr 10.3.0.1 | 5 |",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_explicit_request_changes_the_manager() -> Result<()> {
    let (_cluster, terminal) = start(&[
        LAN,
        "claim create tf --cidr 10.3.0.5 --annotation terraform.ipamd/marker=w/1 --annotation old=1;
        claim create pod --cidr 10.3.0.6 --label from-pod-ip=true",
    ])
    .await?;
    terminal.write(
        "rows.csv",
        "name,cidr,labels,annotations\ntf,10.3.0.5,a=1,b=2\npod,10.3.0.6,a=1,b=2\n",
    )?;
    let claim = shown(&terminal, "t", "import rows.csv --update; claim show tf")?;
    assert_eq!(
        claim["annotations"],
        json!({ "b": "2", "terraform.ipamd/marker": "w/1" })
    );
    for (name, fields, manager) in [
        ("tf", "annotations: null", Some("Terraform")),
        ("pod", "labels: null", Some("Kubernetes")),
        ("tf", "annotations: {terraform.ipamd/marker: null}", None),
        ("tf", "manager: CNI", Some("CNI")),
        ("tf", "manager: null", None),
    ] {
        terminal.write("claim.yaml", &format!("name: {name}\npool: lan\n{fields}"))?;
        check_transcript(
            &terminal,
            "apply -f claim.yaml | 0 | 1 changed\napply -f claim.yaml | 0 | 1 unchanged",
        )?;
        let claim = shown(&terminal, "t", &format!("claim show {name}"))?;
        assert_eq!(claim["status"]["manager"].as_str(), manager, "{fields}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_update_sets_and_clears_placements() -> Result<()> {
    let (_cluster, terminal) =
        start(&[LAN, "claim create early --cidr 10.3.0.110", NEW_FIELDS]).await?;
    terminal.write(
        "rows.csv",
        "name,cidr,isRouter,inDhcpRange,Manager\nearly,10.3.0.110,,TRUE,Ann\ngw,10.3.0.1,false,,Bob\nhop,10.3.0.3,true,false,\n",
    )?;
    check_transcript(
        &terminal,
        "
        import rows.csv | 0 | early exists and differs in inDhcpRange
        import rows.csv --update -o yaml | 0 | changed: 2
        import rows.csv -o yaml | 0 | unchanged: 3
        claim show hop | 0 | Router",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plan_accepts_claims_that_need_an_earlier_edit_of_their_pool() -> Result<()> {
    let (_cluster, terminal) = start(&[LAN, "claim create early --cidr 10.3.0.71"]).await?;
    terminal.write(
        "all.yaml",
        "
- {name: lan, cidrs: [10.3.0.0/24], dhcpRanges: [10.3.0.64/26], routes: [{dst: 10.50.0.0/16, gw: 10.3.0.3}]}
- {name: early, pool: lan, inDhcpRange: true}
- {name: hop, pool: lan, cidr: 10.3.0.3, router: true}
- {name: fixed, pool: lan, cidr: 10.3.0.70, inDhcpRange: true}",
    )?;
    terminal
        .run_ok("t", "plan -f all.yaml; apply -f all.yaml")
        .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sheets_and_scans_may_list_dhcp_clients_and_routers() -> Result<()> {
    let (_cluster, terminal) = start(&[
        LAN,
        NEW_FIELDS,
        MARKS,
        "claim edit gw --mac 02:00:00:00:00:01",
    ])
    .await?;
    terminal.write(
        "hosts.csv",
        "IP,Hostname\n10.3.0.1,gw\n10.3.0.4,hop\n10.3.0.101,laptop\n10.3.0.120,fixed\n10.3.0.20,web\n",
    )?;
    terminal.write("former.csv", "IP,Hostname\n10.3.0.190,late\n")?;
    terminal.write(
        "arp.txt",
        "10.3.0.1 dev eth0 lladdr 02:00:00:00:00:66 REACHABLE\n",
    )?;
    check_transcript(
        &terminal,
        "
        import hosts.csv | 5 | --in-dhcp-range
        import hosts.csv | 5 | 1 row skipped: it is a gateway or next hop
        compare hosts.csv | 0 | 5 addresses compared, 0 findings
        compare arp.txt | 5 | otherMac
        compare former.csv | 5 | released
        import former.csv | 5 | former DHCP range
        import former.csv --from text | 5 | former DHCP range",
    )
}

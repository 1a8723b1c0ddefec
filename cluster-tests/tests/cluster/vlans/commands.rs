//! VLANs in the flags, lists and manifests of `ipamctl`, and its hints for sites.

use anyhow::{Context, Result, ensure};
use cluster_tests::terminal::IpamctlTerminal;

use crate::marks::{check_transcript, shown, start};

pub(super) const SITE: &str = "tenant create t; pool create site --cidr 10.1.0.0/16 --vlan-domain berlin --vlan-range 100-102";

/// `NAME=ID` for each pool of the tenant `t` that has a VLAN.
pub(super) fn vlans(terminal: &IpamctlTerminal) -> Result<String> {
    let list = shown(terminal, "t", "pool list")?;
    let pools = list["items"].as_array().context("items")?.iter();
    let pairs = pools.filter_map(|it| {
        Some(format!(
            "{}={}",
            it["name"].as_str()?,
            it["status"].get("vlan")?
        ))
    });
    Ok(pairs.collect::<Vec<_>>().join(" "))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flags_set_share_list_and_remove_vlans() -> Result<()> {
    let (_cluster, terminal) = start(&[SITE]).await?;
    check_transcript(
        &terminal,
        "
        pool create a --parent site --length 24 --vlan next --dry-run | 0 | 100    berlin
        pool create a --parent site --length 24 --vlan next | 0 | 100    berlin
        pool create a --parent site --length 24 --vlan next | 0 | unchanged
        pool create b --parent site --length 24 --vlan 100 | 5 | --vlan same-as:a
        pool create b --parent site --length 24 --vlan same-as:a | 0 | 100    berlin
        pool create c --parent site --length 24 --vlan 9 | 0 | created
        pool create d --parent site --length 24 --vlan next --vlan-range 9,100 | 5 | pool list --vlan-domain berlin
        pool create far --cidr 10.2.0.0/24 --vlan 9999 | 2 | 4094
        pool create far --cidr 10.2.0.0/24 --vlan 9 | 0 | created
        claim create h --pool c | 0 | VLAN
        pool show site | 0 | 100-102
        pool list | 0 | VLAN   VLAN-DOMAIN",
    )?;
    for (flags, names) in [
        ("--vlan-domain berlin", "c\na\nb\nsite\n"),
        ("--vlan-domain berlin --limit 1", "c\n"),
        ("-l vlan=9", "c\nfar\n"),
    ] {
        assert_eq!(
            terminal.run_ok("t", &format!("pool list -o name {flags}"))?,
            names
        );
    }
    terminal.run_ok(
        "t",
        "pool edit b --vlan none; pool edit b --vlan next; pool edit c --vlan none",
    )?;
    assert_eq!(vlans(&terminal)?, "a=100 b=101 far=9");
    let site = terminal.run_ok("t", "pool edit site --vlan-domain none --no-vlan-ranges")?;
    ensure!(!site.contains("VLAN"), "{site}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_domain_lists_its_duplicates_and_invalid_values() -> Result<()> {
    let (_cluster, terminal) = start(&["tenant create t; pool create site --cidr 10.1.0.0/16;
        pool create a --parent site --length 24 --label vlan=20; pool create kid --parent a --length 26;
        pool create b --parent site --length 24 --parameter vlan=20 --label vlan=21; pool create c --parent site --length 24 --label vlan=9999;
        pool create own --parent site --length 24 --vlan 20 --vlan-domain other; pool create six --cidr fd00::/64 --vlan 20 --vlan-domain berlin"]).await?;
    check_transcript(
        &terminal,
        r#"
        pool edit site --vlan-domain berlin --dry-run | 0 | pools a, b, six share VLAN 20 in domain berlin
        pool edit site --vlan-domain berlin --dry-run | 0 | pool c has the VLAN "9999"
        pool edit site --vlan-domain berlin --dry-run | 0 | pool b overrides its label, so VLAN 21
        pool edit site --vlan-domain berlin | 0 | pools a, b, six share VLAN 20 in domain berlin"#,
    )?;
    terminal.check_export_round_trip("t", "csv").await?;
    terminal.check_export_round_trip("t", "json").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_inherited_id_is_listed_as_shared() -> Result<()> {
    let (_cluster, terminal) = start(&["tenant create t; pool create campus --cidr 10.0.0.0/12 --vlan 100;
        pool create site --parent campus --length 16; pool create plain --parent site --length 24;
        pool create own --parent site --length 24 --vlan 100; pool create west --parent campus --length 16 --vlan-domain berlin"]).await?;
    check_transcript(
        &terminal,
        "
        pool edit site --vlan-domain berlin --dry-run | 0 | pools site, own share VLAN 100 in domain berlin
        pool edit site --vlan-domain berlin | 0 | pools site, own share VLAN 100 in domain berlin
        pool edit site --vlan-domain berlin --dry-run | 0 | pools site, own share VLAN 100 in domain berlin",
    )?;
    terminal.check_export_round_trip("t", "csv").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_apply_changes_no_vlan() -> Result<()> {
    let (_cluster, terminal) =
        start(&["tenant create t; pool create site --cidr 10.1.0.0/16"]).await?;
    let (shared, apart) = ("vlan: {sameAs: lan}", "vlan: 100");
    for (six, lan, expected) in [
        (shared, "vlan: next", "lan=1 six=1"),
        (shared, "vlan: next, labels: null", "lan=1 six=1"),
        (shared, "labels: null", "lan=1 six=1"),
        (shared, "vlan: 100", "lan=100 six=100"),
        (apart, "vlan: 100, labels: {vlan: null}", "lan=100 six=100"),
        (apart, "labels: {vlan: '30'}", "lan=30 six=100"),
        (apart, "vlan: null, labels: {vlan: '30'}", "lan=30 six=100"),
        (apart, "labels: {vlan: '31'}", "lan=31 six=100"),
        (apart, "vlan: null", "six=100"),
    ] {
        let documents = [
            format!("{{kind: Pool, name: six, cidrs: ['fd00::/64'], vlanDomain: berlin, {six}}}"),
            format!("{{kind: Pool, name: lan, parent: site, prefixLength: 24, {lan}}}"),
            "{kind: Pool, name: site, cidrs: [10.1.0.0/16], vlanDomain: berlin}".to_owned(),
        ];
        terminal.write("m.yaml", &format!("---\n{}", documents.join("\n---\n")))?;
        terminal
            .run_ok("t", "plan -f m.yaml; apply -f m.yaml")
            .context(lan)?;
        assert_eq!(vlans(&terminal)?, expected, "{lan}");
        check_transcript(&terminal, "apply -f m.yaml | 0 | 3 unchanged").context(lan)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hints_for_sites_name_commands_that_work() -> Result<()> {
    let (_cluster, terminal) =
        start(&["tenant create t; pool create berlin --cidr 10.1.0.0/16 --usable-only"]).await?;
    check_transcript(&terminal, "
        pool create first --parent berlin --cidr 10.1.0.0/24 | 5 | 'ipamctl pool edit berlin --usable-only false'
        pool edit berlin --usable-only false | 0 | updated
        pool create first --parent berlin --cidr 10.1.0.0/24 | 0 | created
        pool create last --parent berlin --cidr 10.1.255.0/24 | 0 | created
        pool create customer --cidr 10.1.0.0/24 | 5 | --space NAME
        pool create customer --cidr 10.1.0.0/24 --space blue | 0 | created
        claim create web --pool first | 0 | created
        claim create other --pool customer | 0 | created
        export claims --pool berlin | 0 | 'ipamctl export claims --space default --within 10.1.0.0/16'
        export claims --space default --within 10.1.0.0/16 | 0 | 1 row")
}

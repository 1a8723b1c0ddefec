//! Earlier values, change logs and `claim restore`.

use anyhow::{Context, Result};
use cluster_tests::released::ReleasedData;
use cluster_tests::terminal::IpamctlTerminal;
use serde_json::json;

use super::{LAN, NEW_FIELDS, check_transcript, shown, start};

const HOST: &str = "claim create h --cidr 10.3.0.9 --owner ann --mac 52:54:00:00:00:01 --dns-name old.example.com --description desk";
const EDIT: &str = "claim edit h --mac 52:54:00:00:00:02 --dns-name new.example.com";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_view_shows_the_values_of_its_time_also_after_a_crash_and_a_restore() -> Result<()> {
    let (mut cluster, mut terminal) = start(&[LAN]).await?;
    assert_eq!(
        shown(&terminal, "t", "cluster settings")?["eventsMaxAgeSeconds"],
        31_536_000
    );
    let then = shown(&terminal, "t", HOST)?["status"]["revision"].take();
    terminal.run_ok("t", &format!("{EDIT}; claim rename h pc; claim move pc --cidr 10.3.0.10; claim handover pc --to bob; pool edit lan --mtu 1400;
        pool rename lan office; cluster settings --events-max-age 30d --yes; archive events; cluster backup backup"))?;
    let transcript = format!(
        "
        lookup 10.3.0.9 --at {then} | 0 | mac=52:54:00:00:00:01
        lookup 10.3.0.9 --at {then} | 0 | Pools:      lan
        lookup 10.3.0.9 --at {then} --archive events | 0 | old.example.com
        lookup 10.3.0.9 --at 2020-01-01 | 0 | Who used the address before that is unknown
        history --claim h -o yaml | 0 | old.example.com
        history --claim h --archive events -o yaml | 0 | old.example.com
        history 10.3.0.9 | 0 | move
        history 10.3.0.9 --archive events | 0 | rename
        audit | 0 | released (rename)
        claim log h | 0 | renamed
        claim log nobody | 4 | nobody
        pool log office | 0 | 1400
        search 5254.0000.0001 | 0 | nothing found
        search 5254.0000.0001 --history | 0 | edited
        search new.example.com --history | 0 | moved
        search lan --history | 0 | renamed
        cluster settings -o json | 0 | 2592000"
    );
    check_transcript(&terminal, &transcript)?;
    let log = shown(&terminal, "t", "claim log pc")?["items"].take();
    let types: Vec<_> = log
        .as_array()
        .context("a list")?
        .iter()
        .map(|it| &it["type"])
        .collect();
    assert_eq!(
        json!(types),
        json!([
            "edited",
            "handedOver",
            "moved",
            "renamed",
            "edited",
            "created"
        ])
    );
    assert_eq!(log[0]["fields"][0]["field"], "pool");
    assert_eq!(
        log[2]["fields"],
        json!([{"field": "cidr", "before": "10.3.0.9/32", "after": "10.3.0.10/32"}])
    );
    assert_eq!(
        log[4]["fields"][0],
        json!({"field": "labels", "key": "dns-name", "before": "old.example.com", "after": "new.example.com"})
    );

    cluster.kill(1)?;
    cluster.start(1)?;
    cluster.wait_all_ready().await?;
    check_transcript(&terminal, &transcript)?;
    let restored = terminal.start_restored_cluster("backup").await?;
    let lists = [
        "history 10.3.0.9",
        "claim log pc",
        "search nothing --history",
    ];
    for list in lists {
        let page = shown(&terminal, "t", list)?;
        assert!(
            page["historySince"].is_string() && page["historyGaps"].is_null(),
            "{page}"
        );
    }
    terminal.switch_to(&restored);
    for list in lists {
        check_transcript(
            &terminal,
            &format!("{list} | 0 | was restored from a backup"),
        )?;
    }
    check_transcript(&terminal, &transcript)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_printed_command_undoes_a_release_and_names_a_new_holder() -> Result<()> {
    let (_cluster, terminal) = start(&["tenant create t; pool create lan --cidr 10.3.0.0/24 --gateway first", HOST,
        "claim confirm h --owner ann; claim create other --cidr 10.3.0.20 --owner ann; claim create old --pool lan --owner ann; claim release old --yes"]).await?;
    let before = shown(&terminal, "t", "claim show h")?;
    let hint = terminal.run("t", "owner release ann --yes")?.stderr;
    let undo = hint
        .split_once("to undo: ipamctl ")
        .context("a hint")?
        .1
        .split(" --tenant t")
        .next()
        .context("a tenant")?;
    check_transcript(
        &terminal,
        &format!(
            "
        claim create thief --cidr 10.3.0.20 | 0 |
        pool rename lan office | 0 |
        {undo} --dry-run | 5 | 1 would be restored
        claim show h | 4 |
        {undo} | 5 | claim other: 10.3.0.20/32 is held by claim thief
        {undo} | 5 | 0 restored, 1 unchanged
        claim show old | 4 |
        claim restore --owner ann | 2 | 3 claims will be restored
        claim restore --revision 1 | 4 | no such release
        claim restore -l mac --since 1h --yes | 0 | 1 unchanged"
        ),
    )?;
    let after = shown(&terminal, "t", "claim show h")?;
    for field in [
        "/owner",
        "/labels",
        "/description",
        "/status/allocatedCIDR",
        "/status/phase",
    ] {
        assert_eq!(after.pointer(field), before.pointer(field), "{field}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_takes_no_block_and_gives_no_other() -> Result<()> {
    let (_cluster, terminal) = start(&[
        LAN,
        NEW_FIELDS,
        HOST,
        "pool edit lan --return-by-name false",
    ])
    .await?;
    check_transcript(
        &terminal,
        "
        claim restore h | 5 | was not released
        claim restore nobody | 4 | nobody
        claim create chosen --pool-selector site=a | 0 |
        claim release chosen --yes | 0 |
        claim restore chosen -o yaml | 0 | poolSelector
        claim release h gw fixed --yes | 0 | to undo
        claim restore h gw fixed | 0 | 3 restored
        claim release h fixed --yes | 0 |
        claim create second --cidr 10.3.0.9 --owner ann | 0 |
        claim release second --yes | 0 |
        claim restore h | 5 | kept for claim second
        allocation reclaim 10.3.0.9 --yes | 0 |
        claim restore h second --dry-run | 5 | goes to another of these claims
        claim create h --cidr 10.3.0.30 | 0 |
        claim restore h | 5 | another claim has that name now
        claim rename h renamed | 0 |
        claim restore h | 0 | 10.3.0.9/32
        claim rename renamed again | 0 |
        claim restore renamed | 5 | was renamed
        claim move again --cidr 10.3.0.31 | 0 |
        claim restore again | 5 | was moved
        allocation reclaim 10.3.0.120 --yes | 0 |
        claim restore fixed | 5 | --in-dhcp-range
        claim restore fixed --in-dhcp-range | 0 | 10.3.0.120/32
        pool create gone --cidr 10.4.0.0/24 | 0 |
        claim create lost --cidr 10.4.0.5 | 0 |
        pool delete gone --cascade --yes | 0 | to undo
        pool create gone --cidr 10.4.0.0/24 --space red | 0 |
        claim restore lost | 5 | in the space default
        pool move gone --space default | 0 |
        claim restore --pool gone --yes | 0 | 10.4.0.5/32
        claim release lost --yes | 0 |
        pool create carved --parent gone --cidr 10.4.0.0/28 | 0 |
        claim restore lost | 5 | held by pool carved
        pool delete carved --yes | 0 |
        pool insert inserted --parent gone --cidr 10.4.0.0/28 | 0 |
        claim restore lost | 0 | inserted
        claim edit lost --description other | 0 |
        claim restore lost | 5 | another description
        pool merge gone inserted --yes | 0 |
        pool log inserted | 0 | merged",
    )?;
    let log = terminal.run_ok("t", "claim log again")?;
    assert!(
        log.contains("10.3.0.30") && !log.contains("10.3.0.9"),
        "{log}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_follows_merges_and_splits_without_their_aliases() -> Result<()> {
    let (_cluster, terminal) = start(&["tenant create t; pool create a --cidr 10.1.0.0/25; pool create b --cidr 10.1.0.128/25",
        "claim create h --cidr 10.1.0.200; claim create i --cidr 10.1.0.201; claim create j --cidr 10.1.0.202; claim release h i j --yes"]).await?;
    check_transcript(
        &terminal,
        "
        pool merge a b --yes | 0 |
        pool unalias b --yes | 0 |
        claim restore h | 0 | 10.1.0.200/32
        pool split a --length 25 --names a-1,a-2 | 0 |
        pool unalias a --yes | 0 |
        claim restore i | 0 | 10.1.0.201/32
        pool delete a-2 --cascade --yes | 0 |
        pool create unrelated --cidr 10.1.0.128/25 | 0 |
        claim restore j | 5 | The pool b is gone",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_finds_the_latest_matching_state_whatever_the_size_of_a_page() -> Result<()> {
    let (_cluster, terminal) = start(&[LAN]).await?;
    for name in ["a", "b", "c"] {
        terminal.run_ok("t", &format!("claim create {name} --pool lan --owner ann --label v=first; claim handover {name} --to bob; claim edit {name} --label v=second"))?;
    }
    for limit in 1..=4 {
        let page = shown(
            &terminal,
            "t",
            &format!("search first --history --limit {limit}"),
        )?;
        let hits = page["items"].as_array().context("a list")?;
        assert_eq!(hits.len(), limit.min(3));
        assert!(
            hits.iter()
                .all(|it| it["owner"] == "bob" && it["endedBy"] == "edited"),
            "{page}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_lists_a_shared_former_gateway_once() -> Result<()> {
    let (_cluster, terminal) = start(&[LAN, HOST, "pool edit lan --gateway last"]).await?;
    let before = shown(&terminal, "t", "pool show lan")?["exclude"].take();
    terminal.run_ok(
        "t",
        "pool insert part --parent lan --cidr 10.3.0.0/28; pool merge lan part --yes",
    )?;
    assert_eq!(shown(&terminal, "t", "pool show lan")?["exclude"], before);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tenant_sees_no_earlier_value_of_a_guest_or_of_a_former_tenant_of_its_name() -> Result<()>
{
    let (_cluster, terminal) = start(&[
        "tenant create t; tenant create g; pool create lan --cidr 10.3.0.0/24 --share-with g",
    ])
    .await?;
    let then = shown(
        &terminal,
        "g",
        "claim create h --pool t/lan --cidr 10.3.0.9 --description secret",
    )?["status"]["revision"]
        .take();
    terminal.run_ok(
        "g",
        "claim edit h --description public; claim release h --yes",
    )?;
    let (lookup, reads) = (
        format!("lookup 10.3.0.9 --at {then}"),
        ["search secret --history", "claim log h"],
    );
    let is_shown = |tenant, read: &str| {
        anyhow::Ok(
            terminal
                .run(tenant, &format!("{read} -o json"))?
                .stdout
                .contains("secret"),
        )
    };
    for read in reads.into_iter().chain([&lookup, "history"]) {
        assert!(is_shown("g", read)? && !is_shown("t", read)?, "{read}");
    }
    terminal.run_ok("g", "pool create own --parent t/lan --cidr 10.3.0.128/26")?;
    terminal.run_ok("t", "pool rename lan net; archive events")?;
    let change = shown(&terminal, "g", "pool log own")?["items"][0].take();
    assert_eq!(
        (&change["fields"][0]["field"], &change["source"]),
        (&json!("parent"), &json!(null))
    );
    check_transcript(
        &terminal,
        &format!(
            "lookup 10.3.0.130 --at {} --archive events | 0 | by pool own",
            change["revision"]
        ),
    )?;
    terminal.run_ok(
        "g",
        "pool delete own --yes; tenant delete g --yes; tenant create g",
    )?;
    for read in reads {
        assert!(!is_shown("g", read)?, "{read}");
    }
    assert_eq!(terminal.run("g", "claim restore h")?.code, 4);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_from_before_an_upgrade_of_0_4_0_are_reported_as_unknown() -> Result<()> {
    // 0.4.0 has run `LAN`, `HOST` and `EDIT`, released the claim `gone`, and archived its events.
    let (home, cluster) = ReleasedData("0.4.0").start_with_clients().await?;
    let (terminal, first, second) = (IpamctlTerminal::new(&cluster)?, 23, 24);
    let events = home.path().join("events");
    let events = events.display();
    check_transcript(
        &terminal,
        &format!(
            "
        claim restore gone | 0 | restored
        claim edit h --dns-name third.example.com | 0 |
        claim move h --cidr 10.3.0.10 | 0 |
        pool edit lan --label allocation=a | 0 |
        archive {events} | 0 |
        lookup 10.3.0.9 --at {first} | 0 | are unknown
        lookup 10.3.0.9 --at {first} --archive {events} | 0 | are unknown
        history --claim h -o yaml | 0 | valuesUnknownBefore
        claim log h | 0 | (not recorded)
        cluster settings -o json | 0 | 604800"
        ),
    )?;
    for source in [String::new(), format!("--archive {events}")] {
        let output = terminal.run("t", &format!("lookup 10.3.0.9 --at {second} {source}"))?;
        assert!(
            output.stdout.contains("new.example.com") && !output.stderr.contains("warning"),
            "{}{}",
            output.stdout,
            output.stderr
        );
        terminal.run_ok("t", &format!("history {source}"))?;
    }
    Ok(())
}

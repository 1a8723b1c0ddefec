//! The flags, and what the commands print.

use anyhow::Result;

use super::{LAN, NEW_FIELDS, check_transcript, shown, start};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn addresses_that_leave_a_range_stay_reserved_until_reclaimed() -> Result<()> {
    let (_cluster, terminal) = start(&[LAN, NEW_FIELDS]).await?;
    check_transcript(
        &terminal,
        "
        pool create b --cidr 10.4.0.0/24 --dhcp-range 10.4.0.64/26 | 0 | 10.4.0.64/26
        pool create c --cidr 10.5.0.0/24 --return-by-name -o yaml | 0 | returnByName: true
        pool edit lan --exclude 10.3.0.110 | 6 | lies in the DHCP range
        pool edit lan --dhcp-range 10.3.0.100-10.3.0.149 | 0 | 'ipamctl pool edit lan --reclaim 10.3.0.150-10.3.0.199' frees it
        lookup 10.3.0.161 | 0 | former DHCP range
        allocation reclaim 10.3.0.161 --yes | 4 | pool edit lan --reclaim 10.3.0.161/32
        allocation reclaim 10.3.0.160/27 --yes | 0 | reclaimed
        claim create a --cidr 10.3.0.161 | 0 | created
        claim create b --cidr 10.3.0.151 | 5 |
        pool edit lan --reclaim 10.3.0.150-10.3.0.199 | 0 | updated
        claim create b --cidr 10.3.0.151 | 0 | created
        pool edit lan --no-dhcp-ranges --dhcp-grace 1h | 0 | former DHCP range until 2
        pool edit lan --no-routes | 0 | updated
        pool show lan | 0 | 10.3.0.3 stays reserved as a former gateway
        allocation reclaim 10.3.0.3 --yes | 0 | reclaimed
        claim create c --cidr 10.3.0.3 | 0 | created",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn placements_and_managers_are_shown_and_edited() -> Result<()> {
    let (_cluster, terminal) = start(&[LAN, NEW_FIELDS]).await?;
    check_transcript(
        &terminal,
        "
        pool list | 0 | Terraform
        claim list | 0 | InDhcpRange   Kubernetes
        lookup 10.3.0.1 | 0 | Placement:  Router
        claim edit gw --router false --manager cni | 0 | CNI
        pool create b --cidr 10.4.0.0/24 --manager CNI | 0 | CNI",
    )?;
    let pool = shown(
        &terminal,
        "t",
        "claim edit fixed --in-dhcp-range false; pool edit lan --manager none",
    )?;
    assert_eq!(pool["status"]["outOfPolicy"], 2);
    assert!(pool["status"]["manager"].is_null());
    assert!(shown(&terminal, "t", "claim edit gw --manager none")?["status"]["manager"].is_null());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_warn_of_unreachable_next_hops() -> Result<()> {
    let (_cluster, terminal) = start(&[
        LAN,
        "pool create site --cidr 10.8.0.0/16 --default-length 24; pool create kid --parent site --length 24 --default-length 32",
    ])
    .await?;
    for (file, name, cidr) in [
        ("new", "b", "10.5.0.0/24"),
        ("row", "c", "10.6.0.0/24"),
        ("edit", "lan", "10.3.0.0/24"),
    ] {
        let pool = serde_json::json!({ "name": name, "cidrs": [cidr], "routes": [{ "dst": "10.50.0.0/16", "gw": "10.9.0.1" }] });
        terminal.write(&format!("{file}.json"), &pool.to_string())?;
    }
    check_transcript(
        &terminal,
        "
        pool create a --cidr 10.4.0.0/24 --route 10.50.0.0/16,gw=10.9.0.1 | 0 | warning: pool a: the next hop 10.9.0.1
        pool edit lan --route 10.50.0.0/16,gw=10.9.0.2 | 0 | warning: pool lan: the next hop
        pool edit site --route 10.50.0.0/16,gw=10.9.0.1 | 0 | warning: pool kid: the next hop
        pool resize kid --length 23 | 0 | warning: pool kid: the next hop
        apply -f new.json | 0 | warning: pool b: the next hop
        apply -f edit.json | 0 | warning: pool lan: the next hop
        import row.json | 0 | warning: pool c: the next hop",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moving_a_taken_in_host_to_its_former_pool_reports_no_change() -> Result<()> {
    let (_cluster, terminal) = start(&[
        LAN,
        "claim create h --cidr 10.3.0.33; pool insert rack --parent lan --cidr 10.3.0.32/28",
    ])
    .await?;
    check_transcript(
        &terminal,
        "
        claim move h --pool lan | 0 | claim h unchanged
        claim move h --pool lan | 0 | pool rack has taken in",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_reclaims_the_block_that_its_claim_has_moved_from() -> Result<()> {
    let (_cluster, terminal) =
        start(&["tenant create t; tenant create guest; pool create lan --cidr 10.3.0.0/24 --share-with guest"]).await?;
    terminal
        .run_ok(
            "guest",
            "claim create h --pool t/lan --cidr 10.3.0.5; claim move h --pool t/lan --cidr 10.3.0.6;
        allocation reclaim 10.3.0.5 --yes; claim release h --yes; tenant delete guest --yes",
        )
        .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn edit_names_only_the_holders_that_it_puts_out_of_policy() -> Result<()> {
    let hosts = "claim create h --cidr 10.3.0.70; claim create i --cidr 10.3.0.130; claim create r --cidr 10.3.0.3";
    let (_cluster, terminal) = start(&[LAN, hosts]).await?;
    check_transcript(
        &terminal,
        "
        pool edit lan --dhcp-range 10.3.0.64/26 --dry-run | 0 | puts 1 holder of pool lan out of policy: h (10.3.0.70/32);
        pool edit lan --dhcp-range 10.3.0.64/26 | 0 | puts 1 holder of pool lan out of policy: h (10.3.0.70/32);
        pool show lan | 0 | has 1 holder out of policy",
    )?;
    for flags in [
        "--label floor=2",
        "--dhcp-range 10.3.0.64/27",
        "--exclude 10.3.0.250",
    ] {
        let output = terminal.run("t", &format!("pool edit lan {flags}"))?;
        assert_eq!(output.code, 0, "{}", output.stderr);
        assert!(!output.stderr.contains("policy"), "{}", output.stderr);
    }
    check_transcript(
        &terminal,
        "
        pool edit lan --dhcp-range 10.3.0.128/26 --dhcp-grace 0s | 0 | puts 1 holder of pool lan out of policy: i (10.3.0.130/32);
        pool edit lan --route 10.50.0.0/16,gw=10.3.0.3 | 0 | puts 1 holder of pool lan out of policy: r (10.3.0.3/32);
        pool show lan | 0 | has 2 holders out of policy",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_deletion_tells_released_blocks_from_claims() -> Result<()> {
    let hosts = "claim create a --pool lan; claim create b --pool lan; claim release a --yes";
    let kept = "pool create kept --cidr 10.4.0.0/24 --reclaim-policy Retain; claim create k --pool kept; claim release k --yes";
    let (_cluster, terminal) = start(&[LAN, hosts, kept]).await?;
    check_transcript(
        &terminal,
        "
        pool delete lan --yes | 5 | holds 1 claim, 1 released block and 0 child pools
        claim release b --yes | 0 |
        pool delete lan --yes | 5 | holds 2 released blocks and 0 child pools. The grace period of 10.3.0.2/32 ends at 2
        pool delete kept --yes | 5 | 10.4.0.0/32 is retained until an operator reclaims it",
    )?;
    for index in 0..9 {
        terminal.run_ok("t", &format!("claim create c{index} --pool lan"))?;
    }
    check_transcript(
        &terminal,
        "pool delete lan --yes | 5 | holds 11 claims or released blocks",
    )
}

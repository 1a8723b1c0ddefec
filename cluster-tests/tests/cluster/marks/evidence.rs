//! Tests of `ipamctl cluster recover` with sightings, exports and Terraform states, and of the check of its result.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use cluster_tests::TestCluster;
use cluster_tests::terminal::{IpamctlTerminal, check_same_contents};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::{LAN, check_transcript, shown, start};

pub(super) const BACKUP: &str = "cluster backup backup";
const SERVER: &str =
    "claim create srv1 --cidr 10.3.0.10 --dns-name srv1.example.org --mac 02:00:00:00:00:01";
const KEA_HEADINGS: &str = "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context\n";

pub(super) async fn restore(terminal: &mut IpamctlTerminal) -> Result<TestCluster> {
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    Ok(restored)
}

fn kea_lease(address: &str, mac: u8, name: &str) -> String {
    format!("{address},02:00:00:00:00:{mac:02x},,3600,4102444800,1,0,0,{name},0,\n")
}

/// A lease file with hosts of `lan`, the last bytes of their MAC addresses, and their names.
pub(super) fn kea_leases(leases: &[(u8, u8, &str)]) -> String {
    let lines = leases.iter();
    let lines = lines.map(|(host, mac, name)| kea_lease(&format!("10.3.0.{host}"), *mac, name));
    KEA_HEADINGS.to_owned() + &lines.collect::<String>()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sightings_confirm_whatever_holds_their_addresses() -> Result<()> {
    for holder in [
        "pool edit lan --dhcp-range 10.3.0.128/26",
        "claim create dyn --cidr 10.3.0.128/26 --reservation --label dhcp-range=true",
        "pool edit lan --exclude 10.3.0.128/26",
        "claim create rack --cidr 10.3.0.128/26",
        "tenant create u; pool edit lan --share-with u; claim create guest --tenant u --pool t/lan --cidr 10.3.0.128/26",
    ] {
        let (_lost, mut terminal) = start(&[LAN, SERVER, holder, BACKUP]).await?;
        let original = terminal.tenant_contents("t").await?;
        let leases = [(10, 1, "web.example.org"), (128, 2, "laptop"), (129, 3, "")];
        terminal.write("leases.csv", &kea_leases(&leases))?;
        terminal.write(
            "neigh",
            "10.3.0.130 dev eth0 lladdr 02:00:00:00:00:04 REACHABLE\n",
        )?;
        let _restored = restore(&mut terminal).await?;
        check_transcript(
            &terminal,
            "
            cluster recover --keep-closed --from text neigh | 0 | 1 unchanged, 0 added, 0 replaced
            cluster recover --release-unlisted leases.csv | 0 | 3 unchanged, 0 added, 0 replaced, 0 released",
        )
        .context(holder)?;
        check_same_contents(&original, &terminal.tenant_contents("t").await?).context(holder)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_mac_is_a_conflict_until_a_table_names_the_holder() -> Result<()> {
    let (_lost, mut terminal) = start(&[LAN, SERVER, BACKUP]).await?;
    terminal.write("leases", "4102444800 02:00:00:00:00:02 10.3.0.10 web *\n")?;
    terminal.write(
        "neigh",
        "10.3.0.10 dev eth0 lladdr 02:00:00:00:00:02 STALE\n",
    )?;
    terminal.write("arp.csv", "IP,MAC\n10.3.0.10,0200.0000.0002\n")?;
    terminal.write("stale.csv", "IP,Hostname\n10.3.0.10,srv1\n")?;
    terminal.write(
        "true.csv",
        "name,cidr,mac,dns name\nsrv1,10.3.0.10,0200.0000.0002,\nnas,10.3.0.11,,NAS.example.org\n",
    )?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        "
        cluster recover --dry-run leases | 5 | shows the MAC address 02:00:00:00:00:02
        cluster recover leases | 5 | and the claim has 02:00:00:00:00:01
        cluster recover --from text neigh | 5 | shows the MAC address
        cluster recover arp.csv | 5 | shows the MAC address
        cluster recover stale.csv leases | 5 | shows the MAC address
        cluster recover --status | 0 | pool lan: closed
        cluster recover leases true.csv | 0 | pool lan opened
        claim show nas -o json | 0 | nas.example.org
        claim show srv1 -o json | 0 | srv1.example.org",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pool_stays_closed_if_an_address_of_the_evidence_ends_up_free() -> Result<()> {
    let blocks = "claim create rack --cidr 10.3.0.32/28; claim create dyn --cidr 10.3.0.128/26 --reservation";
    let (_lost, mut terminal) = start(&[LAN, blocks, BACKUP]).await?;
    // `rack` has the range when the file is read, and then the host replaces it.
    terminal.write(
        "hosts.csv",
        "IP,Hostname\n10.3.0.32-10.3.0.47,cams\n10.3.0.33,db\n",
    )?;
    terminal.write("inside.csv", "IP,Hostname\n10.3.0.130,printer\n")?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        "
        cluster recover inside.csv | 5 | it would free the rest of the reservation dyn
        cluster recover hosts.csv | 5 | neither held nor reserved
        cluster recover --status | 0 | pool lan: closed
        cluster recover hosts.csv | 0 | pool lan opened
        lookup 10.3.0.40 | 0 | cams",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn complete_export_frees_reclaimed_blocks_and_ends_draining_last() -> Result<()> {
    let (_lost, mut terminal) = start(&[
        LAN,
        SERVER,
        "claim create a --cidr 10.3.0.20; claim create b --cidr 10.3.0.21; claim create c --cidr 10.3.0.22",
        "claim release a --yes; claim release c --yes; pool drain lan",
        BACKUP,
        "pool drain lan --end; claim release b --yes; allocation reclaim 10.3.0.20 --yes; allocation reclaim 10.3.0.21 --yes",
    ])
    .await?;
    let (files, original) = (
        terminal.export("t", "csv")?,
        terminal.tenant_contents("t").await?,
    );
    terminal.write("leases.csv", &kea_leases(&[(10, 1, "srv1.example.org")]))?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        &format!(
            "
            cluster recover --keep-closed {files} | 0 | keeps draining
            cluster recover --status | 0 | pool lan: closed
            cluster recover --release-unlisted --dry-run {files} | 0 | reclaim   10.3.0.20/32
            cluster recover --release-unlisted leases.csv {files} | 0 | pool lan opened"
        ),
    )?;
    check_same_contents(&original, &terminal.tenant_contents("t").await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sightings_and_new_pools_wait_for_the_hosts_of_pods() -> Result<()> {
    let pod = "claim create pod --cidr 10.3.0.5 --manager CNI --label node=h1";
    let (_lost, mut terminal) = start(&[LAN, pod, BACKUP]).await?;
    terminal.write("leases.csv", &kea_leases(&[(5, 1, "nas")]))?;
    terminal.write("pools.csv", "name,cidrs,gateway\nnew,10.4.0.0/24,off\n")?;
    terminal.write("hosts.csv", "name,cidr\nweb,10.4.0.5\n")?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        "
        cluster recover pools.csv hosts.csv | 0 | pool new stays closed: the CNI agents of h1
        cluster recover leases.csv | 5 | h1 has not confirmed that
        claim release pod --yes | 0 | released
        cluster recover leases.csv | 0 | 1 added",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn state_and_leases_do_not_speak_for_other_clients() -> Result<()> {
    let marked = |name| {
        format!("claim create {name} --pool lan --annotation terraform.ipamd/marker=main/{name}")
    };
    let claims = ["gone", "kept", "later"].map(marked).join(";");
    let other = "pool create other --cidr 10.4.0.0/24";
    let (_lost, mut terminal) = start(&[LAN, SERVER, &claims, other, BACKUP]).await?;
    let status = &shown(&terminal, "t", "claim show kept")?["status"];
    for serial in [1, 2] {
        let attributes = json!({
            "tenant": "t", "name": "kept", "pool": "t/lan", "marker": "main/kept", "description": format!("serial {serial}"),
            "cidr": status["allocatedCIDR"], "generation": status["generation"],
        });
        let resource = json!({ "mode": "managed", "type": "ipamd_claim", "instances": [{ "attributes": attributes }] });
        let state = json!({ "terraform_version": "1.11.0", "lineage": "x", "serial": serial, "resources": [resource] });
        terminal.write(&format!("state{serial}"), &state.to_string())?;
        let resource = json!({ "mode": "managed", "type": "ipamd_claim", "values": attributes });
        let values = json!({ "root_module": { "child_modules": [{ "resources": [resource] }] } });
        terminal.write(
            "shown",
            &json!({ "terraform_version": "1.11.0", "values": values }).to_string(),
        )?;
    }
    terminal.write("hosts.csv", "name,cidr\nsrv1,10.3.0.10\nlb,10.4.0.1\n")?;
    terminal.write(
        "stale.csv",
        &format!("name,cidr\nold,{}\n", status["allocatedCIDR"]),
    )?;
    terminal.write("leases.csv", &kea_leases(&[(50, 5, "laptop")]))?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        "
        cluster recover state1 shown | 2 | pass only the current state
        cluster recover state1 state2 leases.csv | 0 | stays closed: no file is from the client that has srv1
        cluster recover stale.csv | 5 | was recovered since the restore
        claim show kept -o json | 0 | serial 2
        cluster recover --release-unlisted state2 | 0 | 1 released, 2 unlisted and kept
        claim list --phase Released | 0 | gone
        cluster recover --release-unlisted leases.csv | 0 | 0 released, 2 unlisted and kept
        cluster recover --release-unlisted hosts.csv | 0 | stays closed: no file is from the client that has later
        cluster recover hosts.csv | 0 | pool other stays closed
        cluster recover hosts.csv state2 | 0 | pool lan opened
        claim show later | 0 | Allocated",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_replaces_pools_whose_parent_is_written_with_their_own_tenant() -> Result<()> {
    let (_lost, mut terminal) = start(&[
        "tenant create t; pool create vpc --cidr 10.3.0.0/26; pool create x --parent t/vpc --cidr 10.3.0.0/28",
        "pool create same --cidr 10.4.0.0/24 --default-length 32",
        BACKUP,
        "pool delete x --yes; pool resize vpc --to 10.3.0.0/25",
        "pool create x --parent t/vpc --cidr 10.3.0.64/28; claim create a --pool x",
    ])
    .await?;
    let files = terminal.export("t", "csv")?;
    let _restored = restore(&mut terminal).await?;
    let recover = format!(
        "cluster recover --release-unlisted {files} | 0 | 1 unchanged, 3 added, 0 replaced"
    );
    check_transcript(&terminal, &recover)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_root_pool_says_how_to_open_it() -> Result<()> {
    let (_lost, mut terminal) = start(&[LAN, BACKUP]).await?;
    let _restored = restore(&mut terminal).await?;
    let created = "pool create new --cidr 10.4.0.0/24 | 0 | pool new is closed";
    check_transcript(&terminal, created)?;
    let refused = terminal.run("t", "claim create a --pool new")?;
    assert!(
        refused.stderr.contains("pool drain new --end"),
        "{}",
        refused.stderr
    );
    terminal
        .run_ok("t", "pool drain new --end; claim create a --pool new")
        .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_terraform_state_replaces_no_newer_claim() -> Result<()> {
    let (_lost, mut terminal) =
        start(&["tenant create t; pool create lan --cidr 10.3.0.0/24 --grace 0"]).await?;
    let write = |file: &str, kind: &str, mut attributes: Value| {
        (attributes["tenant"], attributes["marker"]) = ("t".into(), format!("main/{file}").into());
        let resource =
            json!({ "mode": "managed", "type": kind, "instances": [{ "attributes": attributes }] });
        let state = json!({ "version": 4, "terraform_version": "1.11.0", "resources": [resource] });
        terminal.write(file, &state.to_string())
    };
    let apply = |file: &str, name: &str, cidr: &str| {
        let claim = shown(
            &terminal,
            "t",
            &format!("claim create {name} --cidr {cidr}"),
        )?;
        let generation = &claim["status"]["generation"];
        write(
            file,
            "ipamd_claim",
            json!({ "name": name, "pool": "lan", "cidr": cidr, "generation": generation }),
        )
    };
    let block = "10.3.0.0/28";
    let pool = json!({
        "name": "kid", "parent": "lan", "cidr": block, "created_at": "2020-01-01T00:00:00.000Z",
        "networks": [{ "cidr": block, "subnet": block }],
    });
    write("old-pool", "ipamd_pool", pool)?;
    apply("old-block", "a", "10.3.0.5")?;
    apply("old-name", "b", "10.3.0.6")?;
    terminal.run_ok(
        "t",
        "claim release a --yes; claim release b --yes; claim create b --cidr 10.3.0.5",
    )?;
    terminal.run_ok("t", &format!("{BACKUP}; claim release b --yes"))?;
    apply("current", "c", "10.3.0.5")?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        "
        cluster recover old-block | 5 | b at 10.3.0.5/32 is newer than the state
        cluster recover old-name | 5 | b at 10.3.0.5/32 is newer than the state
        cluster recover old-pool | 5 | the holder of 10.3.0.5/32 is newer than the state
        cluster recover --keep-closed current | 0 | 1 replaced
        cluster recover old-block | 5 | c at 10.3.0.5/32 was recorded since the restore
        cluster recover current | 0 | 1 unchanged, 0 added, 0 replaced
        claim show c -o json | 0 | main/current",
    )
}

/// Whatever the sightings are, the backup's claims stay as they are. A pool opens only if they show all of those.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_sightings_change_no_claim_and_leave_no_address_free() -> Result<()> {
    let cases: u8 = cluster_tests::quick_or_full(12, 40);
    let (_lost, mut terminal) = start(&["tenant create t"]).await?;
    let plan = (0..cases).map(|case| {
        let net = format!("10.3.{case}");
        format!(
            "- {{name: p{case}, cidrs: [{net}.0/28], gateway: first, exclude: [{net}.2], dhcpRanges: [{net}.12-{net}.14]}}\n\
             - {{name: a{case}, pool: p{case}, cidr: {net}.3, labels: {{mac: '02:00:00:00:00:03', dns-name: a{case}.example.org}}}}\n\
             - {{name: b{case}, pool: p{case}, cidr: {net}.4/31, purpose: Reservation}}\n\
             - {{name: c{case}, pool: p{case}, cidr: {net}.6, owner: team}}\n"
        )
    });
    terminal.write("plan.yaml", &plan.collect::<Vec<_>>().concat())?;
    terminal.run_ok("t", &format!("apply -f plan.yaml; {BACKUP}"))?;
    let mut claims = terminal.tenant_contents("t").await?;
    claims.retain(|line| line.contains("\"allocatedCIDR\":"));
    assert_eq!(claims.len(), 3 * usize::from(cases));
    let _restored = restore(&mut terminal).await?;
    for case in 0..cases {
        let mut random = StdRng::seed_from_u64(case.into());
        let (mut files, mut seen, mut is_conflict) = (Vec::new(), BTreeMap::new(), false);
        for index in 0..6 {
            let host: u8 = random.random_range(1..15);
            let mac = if host <= 6 && random.random_bool(0.5) {
                0x99
            } else {
                host
            };
            is_conflict |= host == 3 && mac != 3;
            let address = format!("10.3.{case}.{host}");
            let name = format!(
                "{}{case}",
                ["a", "b", "c", "x"].choose(&mut random).context("a name")?
            );
            let hardware = format!("02:00:00:00:00:{mac:02x}");
            let texts = [
                KEA_HEADINGS.to_owned() + &kea_lease(&address, mac, &name),
                format!("4102444800 {hardware} {address} {name} *\n"),
                format!("IP,MAC\n{address},{hardware}\n"),
                format!("IP,Name,MAC,Lease Expiration\n{address},{name},{hardware},tomorrow\n"),
            ];
            files.push(format!("file{index}"));
            let text = texts.choose(&mut random).context("a format")?;
            terminal.write(&files[index], text)?;
            seen.insert(address, text.clone());
        }
        files.shuffle(&mut random);
        let output = terminal.run("t", &format!("cluster recover {}", files.join(" ")))?;
        let is_seen = |host: u8| seen.contains_key(&format!("10.3.{case}.{host}"));
        let report = format!("case {case}: {seen:#?}\n{}{}", output.stdout, output.stderr);
        assert_eq!(output.code, if is_conflict { 5 } else { 0 }, "{report}");
        assert_eq!(
            report.contains(&format!("pool p{case} opened")),
            !is_conflict && is_seen(3) && is_seen(6) && (is_seen(4) || is_seen(5)),
            "{report}"
        );
        for address in seen.keys() {
            let found = shown(&terminal, "t", &format!("lookup {address}"))?;
            assert!(
                found["allocation"].is_object(),
                "{address} is free: {report}"
            );
        }
    }
    assert!(terminal.tenant_contents("t").await?.is_superset(&claims));
    Ok(())
}

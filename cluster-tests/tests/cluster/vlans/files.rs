//! VLANs in exports, sheets and Terraform states, for `import`, `compare` and `cluster recover`.

use anyhow::{Context, Result};
use cluster_tests::terminal::check_same_contents;
use serde_json::json;

use super::commands::{SITE, vlans};
use crate::marks::{check_transcript, shown, start};

const SUBNETS: &str = "pool create a --parent site --length 24 --vlan next; pool create b --parent site --length 24 --vlan next;
    pool create c --parent site --length 24 --vlan 7; claim create h --pool a";
const BACKUP: &str = "cluster backup backup";
const SHEET: &str = "Prefix,Name,VLAN,VLAN Group
10.5.0.0/24,srv,Servers (8),Köln DC
fd00:5::/64,srv6,8,Köln DC
10.6.0.0/24,lab,Lab,Köln DC
10.7.0.0/24,loose,9999,
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copies_have_the_same_ids_in_every_format() -> Result<()> {
    let six = "pool create six --cidr fd00::/64 --space blue --vlan-domain berlin --vlan same-as:a";
    let (_cluster, terminal) = start(&[SITE, SUBNETS, six]).await?;
    for format in ["csv", "json"] {
        terminal.check_export_round_trip("t", format).await?;
        terminal.run_ok("t", &format!("import t-pools.{format}"))?;
    }
    terminal.run_ok(
        "t",
        "pool list -o yaml > p.yaml; claim list -o yaml > c.yaml",
    )?;
    terminal.run_ok("u", "tenant create u; apply -f p.yaml c.yaml")?;
    check_transcript(&terminal, "apply -f p.yaml | 0 | 5 unchanged")?;
    check_same_contents(
        &terminal.tenant_contents("t").await?,
        &terminal.tenant_contents("u").await?,
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sheet_shares_its_own_ids_and_reports_those_of_other_pools() -> Result<()> {
    let (_cluster, terminal) = start(&[SITE, SUBNETS]).await?;
    let more = "10.1.9.0/24,clash,100,\n10.1.1.0/24,b,101,berlin\n10.1.8.0/24,second,101,berlin\n";
    terminal.write("s.csv", &format!("{SHEET}{more}"))?;
    terminal.write(
        "m.csv",
        "Subnet,Name,Tag,Fabric\n10.8.0.0/24,mapped,8,bonn\n",
    )?;
    terminal.write("seen.csv", "IP,Name\n10.1.0.0,h\n")?;
    check_transcript(
        &terminal,
        r#"
        import s.csv --write-mapping s.toml | 0 | line 6: pool a has VLAN 100 in domain berlin, so pool clash does not get it
        import s.csv --dry-run | 0 | vlan "9999" is not an ID from 1 to 4094, so it is only a label
        import s.csv --mapping s.toml | 0 | vlan "Lab" is not an ID
        import s.csv | 0 | vlan "100" is not taken
        compare s.csv seen.csv | 0 | line 6: the VLAN is 100, but pool clash has none
        import m.csv --column Tag=vlan --column Fabric=vlan-domain | 0 |
        pool list --vlan-domain bonn | 0 | mapped"#,
    )?;
    assert_eq!(
        vlans(&terminal)?,
        "a=100 b=101 c=7 mapped=8 second=101 srv=8 srv6=8"
    );
    let pool = shown(&terminal, "t", "pool show srv")?;
    assert_eq!(
        json!([pool["vlan"], pool["vlanDomain"], pool["labels"]]),
        json!([8, "Koln-DC", { "vlan": "Servers (8)" }])
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_taken_id_in_a_label_or_parameter_is_reported_like_the_field() -> Result<()> {
    let untyped = "pool create label --parent site --length 24 --label vlan=100;
        pool create parameter --parent site --length 24 --parameter vlan=101; export pools > old.csv;
        pool delete label --yes; pool delete parameter --yes;
        pool create a --parent site --cidr 10.1.8.0/24 --vlan next; pool create b --parent site --cidr 10.1.9.0/24 --vlan next";
    let (_cluster, terminal) = start(&[SITE, untyped]).await?;
    terminal.write(
        "table.csv",
        "name,cidrs,parent,labels,parameters\nc,10.1.3.0/24,site,vlan=100,\nd,10.1.4.0/24,site,,vlan=101\n",
    )?;
    check_transcript(
        &terminal,
        "
        import table.csv --dry-run | 0 | pool a has VLAN 100 in domain berlin, so pool c does not get it
        import table.csv | 0 | pool b has VLAN 101 in domain berlin, so pool d does not get it
        import old.csv --dry-run | 0 | pool a has VLAN 100 in domain berlin; pool label shares it
        import old.csv | 0 | pool b has VLAN 101 in domain berlin; pool parameter shares it",
    )?;
    assert_eq!(vlans(&terminal)?, "a=100 b=101 label=100 parameter=101");
    assert_eq!(shown(&terminal, "t", "pool show label")?.get("vlan"), None);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sheet_reports_an_id_that_a_domain_inherits() -> Result<()> {
    let campus = "tenant create t; pool create campus --cidr 10.0.0.0/12 --vlan 100;
        pool create site --parent campus --cidr 10.1.0.0/16 --vlan-domain berlin;
        pool create far --cidr 10.64.0.0/24 --vlan 100 --vlan-domain bonn";
    let (_cluster, terminal) = start(&[campus]).await?;
    terminal.write(
        "s.csv",
        "Prefix,Name,VLAN,VLAN Group\n10.2.0.0/16,west,,berlin\n10.3.0.0/16,east,,bonn\n10.99.0.0/24,apart,100,berlin\n",
    )?;
    check_transcript(
        &terminal,
        "
        import s.csv --dry-run | 0 | pool site has VLAN 100 in domain berlin, so pool apart does not get it
        import s.csv | 0 | pool far has VLAN 100 in domain bonn; pool east would inherit that ID from pool campus",
    )?;
    assert_eq!(
        vlans(&terminal)?,
        "campus=100 east=100 far=100 site=100 west=100"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tables_of_earlier_releases_import_with_any_text_in_the_column_vlan() -> Result<()> {
    let (_cluster, terminal) =
        start(&["tenant create t; pool create old --cidr 10.0.0.0/24"]).await?;
    terminal.write(
        "p.csv",
        "name,cidrs,labels,parameters,vlan
old,10.0.0.0/24,,,5
a,10.1.0.0/24,,,Servers (8)
b,10.2.0.0/24,vlan=Lab,,Lab
c,10.3.0.0/24,vlan=10,vlan=20,20
d,10.4.0.0/24,,,30.0
",
    )?;
    terminal.write("h.csv", "name,cidr,pool,vlan\nh,10.1.0.5,a,Servers (8)\n")?;
    for _ in 0..2 {
        check_transcript(
            &terminal,
            "import p.csv h.csv | 0 | 'ipamctl pool edit old --vlan 5'",
        )?;
    }
    assert_eq!(vlans(&terminal)?, "a=8 c=20 d=30");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_recovers_swapped_removed_and_new_vlans() -> Result<()> {
    let later = "pool edit a --vlan none; pool edit b --vlan 100; pool edit a --vlan 101; pool edit c --vlan none;
        pool edit site --vlan-range 5-9; pool create d --parent site --length 24 --vlan 7; pool create e --parent site --length 24 --vlan same-as:d";
    for format in ["csv", "json"] {
        let (_lost, mut terminal) = start(&[SITE, SUBNETS, BACKUP, later]).await?;
        let (files, original) = (
            terminal.export("t", format)?,
            terminal.tenant_contents("t").await?,
        );
        let restored = terminal.start_restored_cluster("backup").await?;
        terminal.switch_to(&restored);
        check_transcript(
            &terminal,
            &format!(
                "
            cluster recover --keep-closed {files} --dry-run | 0 | 2 added, 4 replaced
            cluster recover --keep-closed {files} | 0 | 2 added, 4 replaced
            cluster recover --keep-closed {files} | 0 | 0 added, 0 replaced"
            ),
        )?;
        check_same_contents(&original, &terminal.tenant_contents("t").await?).context(format)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sheets_and_states_recover_their_numbers_and_choose_none() -> Result<()> {
    let (_lost, mut terminal) = start(&[SITE, SUBNETS, BACKUP]).await?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    let resource = |name: &str, cidr: &str, vlan: Option<&str>, id: u16| {
        let attributes = json!({
            "tenant": "t", "name": name, "parent": "site", "cidr": cidr, "vlan": vlan, "vlan_id": id, "vlan_domain": "",
            "marker": name, "created_at": "2100-01-01T00:00:00Z", "networks": [{ "cidr": cidr, "subnet": cidr }],
        });
        json!({ "type": "ipamd_pool", "instances": [{ "attributes": attributes }] })
    };
    let resources = [
        resource("b", "10.1.1.0/24", Some("next"), 55),
        resource("c", "10.1.2.0/24", None, 7),
        resource("tf", "10.1.5.0/24", Some("same-as:b"), 55),
    ];
    let state = json!({ "terraform_version": "1.9.0", "lineage": "l", "serial": 1, "resources": resources });
    terminal.write("state.json", &state.to_string())?;
    terminal.write(
        "s.csv",
        "Subnet,Name,VLAN\n10.1.0.0/24,a,40\n10.1.1.0/24,b,41\n10.1.6.0/24,new,100\n",
    )?;
    terminal.write(
        "next.csv",
        "name,cidrs,parent,vlan\nguess,10.1.7.0/24,site,next\n",
    )?;
    check_transcript(
        &terminal,
        "
        cluster recover --keep-closed next.csv | 5 | a recovery chooses no ID
        cluster recover --keep-closed s.csv state.json | 0 | pool b does not get the row's vlan
        cluster recover --keep-closed s.csv state.json | 0 | 0 added, 0 replaced",
    )?;
    assert_eq!(vlans(&terminal)?, "a=40 b=55 c=7 new=100 tf=55");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_names_a_new_duplicate_and_a_vlan_that_an_open_pool_lacks() -> Result<()> {
    let (_lost, mut terminal) = start(&[SITE, SUBNETS, BACKUP, "pool edit a --vlan 9"]).await?;
    let files = terminal.export("t", "csv")?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    terminal.write("s.csv", "Subnet,Name,VLAN\n10.1.1.0/24,b,7\n")?;
    let transcript = format!(
        "
        cluster recover --keep-closed s.csv | 0 | pools b, c share VLAN 7
        pool drain a --end | 0 | a
        cluster recover --keep-closed {files} | 0 | pool edit a --vlan shared:9"
    );
    check_transcript(&terminal, &transcript)
}

//! The dry run of a recovery decides as the real run does.

use std::fmt::Write as _;

use anyhow::{Context, Result};
use cluster_tests::terminal::IpamctlTerminal;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::Value;

use super::evidence::{BACKUP, restore};
use super::{LAN, start};

/// Runs both, compares their lines and the pools that they open, and returns the exit code.
fn recover_twice(terminal: &IpamctlTerminal, arguments: &str) -> Result<i32> {
    let decide = |flag: &str| -> Result<_> {
        let output = terminal.run("t", &format!("cluster recover -o json {flag} {arguments}"))?;
        let report: Value = serde_json::from_str(&output.stdout).unwrap_or_default();
        let lines = report["items"].as_array().into_iter().flatten();
        let lines = lines.map(|it| {
            format!(
                "{} {} {} {}",
                it["change"], it["block"], it["pool"], it["name"]
            )
        });
        let pools = output.stderr.lines().filter(|it| it.starts_with("pool "));
        let pools = pools.map(|it| it.replace("would be opened (dry run)", "opened"));
        Ok((
            (output.code, lines.chain(pools).collect::<Vec<_>>()),
            output.stdout + &output.stderr,
        ))
    };
    let (dry, real) = (decide("--dry-run")?, decide("")?);
    anyhow::ensure!(
        dry.0 == real.0,
        "{arguments}:\n{:#?}\n{:#?}\n{}\n{}",
        dry.0,
        real.0,
        dry.1,
        real.1
    );
    Ok(real.0.0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_refuse_an_excluded_address_a_gateway_and_a_wrong_size() -> Result<()> {
    let (_lost, mut terminal) = start(&[
        LAN,
        "pool edit lan --exclude 10.3.0.7 --min-length 32",
        BACKUP,
    ])
    .await?;
    let _restored = restore(&mut terminal).await?;
    for (cidr, code) in [
        ("10.3.0.7", 5),
        ("10.3.0.1", 5),
        ("10.3.0.16/28", 5),
        ("10.3.0.8", 0),
    ] {
        terminal.write("row.csv", &format!("name,cidr\nx,{cidr}\n"))?;
        assert_eq!(recover_twice(&terminal, "row.csv")?, code, "{cidr}");
    }
    Ok(())
}

/// The pool is as in the backup, edited, a new root, or the new child of an old or a new pool.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_agree_on_random_files() -> Result<()> {
    let cases: u8 = cluster_tests::quick_or_full(15, 120);
    let (_lost, mut terminal) = start(&["tenant create t"]).await?;
    let mut plan = String::new();
    for case in 0..cases {
        let net = format!("10.3.{case}");
        match case % 5 {
            0 | 1 => writeln!(plan, "- {{name: p{case}, cidrs: [{net}.0/27], gateway: first, minPrefixLength: 30, exclude: [{net}.2], dhcpRanges: [{net}.12-{net}.14]}}
- {{name: a{case}, pool: p{case}, cidr: {net}.3}}
- {{name: b{case}, pool: p{case}, cidr: {net}.4/31, purpose: Reservation}}
- {{name: c{case}, pool: p{case}, cidr: {net}.8/30}}")?,
            2 => writeln!(plan, "- {{name: top{case}, cidrs: [{net}.0/24], gateway: first}}\n- {{name: a{case}, pool: top{case}, cidr: {net}.3}}")?,
            _ => {}
        }
    }
    terminal.write("plan.yaml", &plan)?;
    terminal.run_ok("t", &format!("apply -f plan.yaml; {BACKUP}"))?;
    let _restored = restore(&mut terminal).await?;
    let mut codes = Vec::new();
    for case in 0..cases {
        let files = random_files(case);
        for (name, text) in &files {
            terminal.write(name, text)?;
        }
        let names = files
            .iter()
            .map(|(name, _)| *name)
            .chain((case % 2 == 0).then_some("--release-unlisted"));
        codes.push(
            recover_twice(&terminal, &names.collect::<Vec<_>>().join(" "))
                .with_context(|| format!("{files:#?}"))?,
        );
    }
    assert!(codes.contains(&0) && codes.contains(&5), "{codes:?}");
    Ok(())
}

fn random_files(case: u8) -> Vec<(&'static str, String)> {
    let (mut random, net) = (StdRng::seed_from_u64(case.into()), format!("10.3.{case}"));
    let mut pick = |values: &[&str]| values[random.random_range(..values.len())].replace('N', &net);
    let settings = [
        pick(&["first", "N.6", "off"]),
        pick(&["", "N.2", "N.6-N.7"]),
        pick(&["", "N.12-N.14", "N.14-N.17", "N.7-N.8"]),
        pick(&["", "true"]),
        pick(&["", "31", "32"]),
        pick(&["", "", r#""{""leading"":1,""trailing"":2}""#]),
    ]
    .join(",");
    let pools = match case % 5 {
        0 => String::new(),
        1 | 3 => format!("p{case},{net}.0/27,,{settings}\n"),
        2 => format!("p{case},{net}.0/27,top{case},{settings}\n"),
        _ => format!(
            "top{case},{net}.0/24,,{},,,,,\np{case},{net}.0/27,top{case},{settings}\n",
            pick(&["first", "off"])
        ),
    };
    let hosts = [
        "N.0", "N.1", "N.2", "N.3", "N.4", "N.6", "N.9", "N.12", "N.16", "N.20", "N.21", "N.30",
        "N.31",
    ];
    let blocks = [&hosts[..], &["N.4/31", "N.16/29", "N.24/30"]].concat();
    let spans = [&hosts[..], &["N.8-N.11", "N.18-N.23"]].concat();
    vec![
        (
            "pools.csv",
            format!(
                "name,cidrs,parent,gateway,exclude,dhcpRanges,usableOnly,minPrefixLength,reservations\n{pools}"
            ),
        ),
        (
            "table.csv",
            format!(
                "name,cidr\n{}{case},{}\n",
                pick(&["a", "b", "x"]),
                pick(&blocks)
            ),
        ),
        (
            "sheet.csv",
            format!(
                "IP,Hostname\n{},{}{case}\n",
                pick(&spans),
                pick(&["c", "y"])
            ),
        ),
        (
            "leases",
            format!("4102444800 02:00:00:00:00:01 {} z{case} *\n", pick(&hosts)),
        ),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_read_a_sheet_as_its_mapping_says() -> Result<()> {
    let (_lost, mut terminal) = start(&[LAN, BACKUP]).await?;
    let _restored = restore(&mut terminal).await?;
    terminal.write("hosts.csv", "till,9\n")?;
    terminal.write("m.toml", "[[table]]\nrows = '1-'\nnetwork = '10.3.0.x'\ncolumn.1.field = 'name'\ncolumn.2.field = 'cidr'")?;
    assert_eq!(recover_twice(&terminal, "hosts.csv")?, 1);
    terminal.write("wider.csv", "till,9,10.3.0.8\n")?;
    assert_eq!(recover_twice(&terminal, "wider.csv --mapping m.toml")?, 1);
    assert_eq!(recover_twice(&terminal, "hosts.csv --mapping m.toml")?, 0);
    assert!(
        terminal
            .run("t", "claim show till")?
            .stdout
            .contains("10.3.0.9")
    );
    terminal.write("titled.csv", "10.3.0.x\nVLAN,30\nIP,Name\n.9,till\n")?;
    terminal.run("t", "import titled.csv --write-mapping guess.toml")?;
    assert_eq!(
        recover_twice(&terminal, "titled.csv --mapping guess.toml")?,
        0
    );
    Ok(())
}

//! An import merges all rows about a network into its pool, reports the cells that it does not take, and adds names later.

use api::Problem;
use api::problem::Code;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::import_cases::{lan_pool, list_response, start_mock_node};
use super::import_export::write_temp_file;
use super::mock_node::MockNode;
use super::{CommandOutput, claim_json, problem_json, run_as_acme};

/// A dry run of files that the messages call `f0`, `f1` and so on, and the requests for its pools.
async fn dry_run(pools: &[Value], texts: &[&str]) -> (CommandOutput, Vec<Value>) {
    let node = start_mock_node(pools).await;
    let files: Vec<_> = texts.iter().map(|it| write_temp_file(it)).collect();
    let paths: Vec<_> = files
        .iter()
        .map(|it| it.path().display().to_string())
        .collect();
    let mut outcome = run_as_acme(&node, &format!("import --dry-run {}", paths.join(" "))).await;
    assert_eq!(outcome.code, 0, "{texts:?}\n{}", outcome.stderr);
    for (index, path) in paths.iter().enumerate() {
        outcome.stderr = outcome.stderr.replace(path, &format!("f{index}"));
    }
    let requests = node.requests();
    let pools = requests
        .iter()
        .filter(|it| it.starts_with("POST /v1/tenants/acme/pools"));
    let pools = pools.map(|it| serde_json::from_str(it.splitn(3, ' ').nth(2).unwrap()).unwrap());
    (outcome, pools.collect())
}

#[tokio::test]
async fn facts_spread_over_rows_and_files_give_the_same_pool() {
    let headings = "Subnet,Name,Comment,Site,Gateway,VLAN";
    let facts = ["lan", "second floor", "Berlin", "10.5.2.1", "30"];
    let whole = format!("{headings}\n10.5.2.0/24,{}\n", facts.join(","));
    let (_, expected) = dry_run(&[], &[&whole]).await;
    assert_eq!(expected[0]["gateway"], "10.5.2.1");
    assert_eq!(
        expected[0]["labels"],
        json!({ "site": "Berlin", "vlan": "30" })
    );
    for seed in 0..30 {
        let mut random = StdRng::seed_from_u64(seed);
        // Three rows of the network, and two of hosts, which may have only the last two facts.
        let mut cells = [[""; 5]; 5];
        for (column, fact) in facts.into_iter().enumerate() {
            for _ in 0..random.random_range(1..3) {
                cells[random.random_range(0..if column < 3 { 3 } else { 5 })][column] = fact;
            }
        }
        let mut files = [
            vec![],
            vec![],
            vec![],
            vec!["10.5.2.1/24,router,,".to_owned()],
        ];
        for (row, cells) in cells.iter().enumerate() {
            let (first, line) = match row {
                0..3 => (0, format!("10.5.2.0/24,{}", cells.join(","))),
                _ => (
                    2,
                    format!("10.5.2.{row}/24,pc{row},{}", cells[3..].join(",")),
                ),
            };
            files[first + random.random_range(0..2)].push(line);
        }
        let mut texts = Vec::new();
        for (index, rows) in files
            .iter_mut()
            .enumerate()
            .filter(|(_, it)| !it.is_empty())
        {
            rows.shuffle(&mut random);
            let headings = if index < 2 {
                headings
            } else {
                "IP,Name,Gateway,VLAN"
            };
            texts.push(format!("{headings}\n{}\n", rows.join("\n")));
        }
        texts.shuffle(&mut random);
        let (outcome, pools) =
            dry_run(&[], &texts.iter().map(String::as_str).collect::<Vec<_>>()).await;
        assert_eq!(pools, expected, "seed {seed}: {texts:?}");
        assert!(
            !outcome.stderr.contains("not taken"),
            "seed {seed}: {}",
            outcome.stderr
        );
    }
}

#[tokio::test]
async fn own_rows_outweigh_hosts_and_most_hosts_outweigh_a_typo() {
    let hosts = "IP,Name,Gateway,VLAN\n10.5.2.5/24,a,10.5.2.11,31\n10.5.2.6/24,b,10.5.2.1,31\n10.5.2.7/24,c,10.5.2.1,VLAN 30\n10.5.2.8/24,d,10.5.9.1,\n";
    let networks = "Subnet,Name,VLAN\n10.5.2.0/24,lan,30\n10.5.2.0/24,office,\n";
    let (outcome, pools) = dry_run(&[], &[hosts, networks]).await;
    assert_eq!(pools[0]["gateway"], "10.5.2.1");
    assert_eq!(pools[0]["labels"]["vlan"], "30");
    let notes = outcome.stderr.lines().filter(|it| it.contains("not taken"));
    assert_eq!(
        notes.collect::<Vec<_>>(),
        [
            r#"f0, line 2: gateway "10.5.2.11" is not taken: 10.5.2.0/24 gets "10.5.2.1", as in line 3"#,
            r#"f0, line 5: gateway "10.5.9.1" is not taken: 10.5.2.0/24 gets "10.5.2.1", as in line 3"#,
            r#"f1, line 3: name "office" is not taken: 10.5.2.0/24 gets "lan", as in line 2"#,
            r#"f0, line 2: vlan "31" is not taken: 10.5.2.0/24 gets "30", as in f1, line 2 (1 more row like it: line 3)"#,
        ]
    );
}

#[tokio::test]
async fn facts_that_an_existing_pool_lacks_are_reported() {
    let text = "Subnet,Name,VLAN\n10.5.2.0/24,office,30\n";
    let (outcome, pools) = dry_run(&[lan_pool("10.5.2.0/24")], &[text]).await;
    assert!(pools.is_empty());
    outcome.assert_stderr(r#"f0, line 2: name "office" is not taken: pool lan has "lan""#);
    outcome
        .assert_stderr(r#"f0, line 2: vlan "30" is not taken: an import does not edit pool lan"#);
}

#[tokio::test]
async fn update_names_a_claim_that_had_no_name_or_says_why_not() {
    let unnamed = "import-10.0.0.7-32";
    let taken = super::address_taken_by(unnamed);
    let results = json!({ "results": [{ "status": 409, "problem": problem_json(&taken) }] });
    let blocked = problem_json(&Problem::new(Code::PlanBlocked, "it has a manager"));
    let path = format!("/v1/tenants/acme/claims/{unnamed}");
    let (show, rename) = (format!("GET {path}?*"), format!("POST {path}/rename"));
    let file = write_temp_file("IP,Name\n10.0.0.7,web\n");
    for (flag, status, answer, message) in [
        ("", 200, json!({}), "exists and differs in name; --update"),
        ("--update", 200, claim_json("web", 5), ""),
        (
            "--update",
            409,
            blocked,
            "is not renamed to web: it has a manager",
        ),
    ] {
        let node = MockNode::start([
            (
                "GET /v1/tenants/acme/pools?*",
                200,
                list_response(&[lan_pool("10.0.0.0/24")]),
            ),
            ("GET /v1/tenants/acme/claims?*", 200, list_response(&[])),
            ("POST /v1/tenants/acme/batch?*", 200, results.clone()),
            (&show, 200, claim_json(unnamed, 4)),
            (&rename, status, answer),
        ])
        .await;
        let outcome = run_as_acme(&node, &format!("import {} {flag}", file.path().display())).await;
        outcome.assert_stderr(message);
        let sent = format!(r#"{rename} {{"name":"web","generation":4}}"#);
        assert_eq!(
            node.requests().contains(&sent),
            !flag.is_empty(),
            "{}",
            outcome.stderr
        );
    }
}

#[tokio::test]
async fn each_invalid_vlan_id_gets_one_warning() {
    let rows: Vec<_> = (0..12)
        .map(|it| format!("10.90.{it}.0/24,net{it},{}\n", [5000, 0][it % 2]))
        .collect();
    let sheet = format!("Subnet,Name,VLAN\n{}", rows.concat());
    let (outcome, _) = super::import_cases::dry_run_import_text(&sheet, "").await;
    let warnings: Vec<_> = outcome
        .stderr
        .lines()
        .filter(|it| it.contains("is not an ID"))
        .collect();
    assert_eq!(warnings.len(), 2, "{}", outcome.stderr);
    assert!(warnings[0].ends_with(r#"line 2: vlan "5000" is not an ID from 1 to 4094, so it is only a label (5 more rows like it: line 4, line 6, line 8, ...)"#), "{warnings:?}");
}

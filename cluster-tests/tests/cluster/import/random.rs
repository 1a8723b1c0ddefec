//! Random address plans, written as tables with known and unknown headings. Either the import stops and changes nothing, or no
//! address that the plan uses can be claimed.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use super::ImportTestNode;

/// The kinds of column, each with headings that are known or suggest its meaning.
const COLUMN_HEADINGS: [&[&str]; 11] = [
    &["Subnet", "Network", "Prefix"],
    &["Gateway", "Default GW", "routers"],
    &["DHCP range", "Reserved"],
    &["DHCP start", "Start IP"],
    &["DHCP end", "End IP"],
    &["IP Address", "IP", "Mgmt IP"],
    &["iLO", "IPv4"],
    &["Hostname", "Name"],
    &["Status", "Tag"],
    &["Comment", "Notes"],
    &["No", "Checked"],
];
const NETWORK_COLUMN: usize = 0;
const GATEWAY_COLUMN: usize = 1;
const RANGE_COLUMN: usize = 2;
const RANGE_START_COLUMN: usize = 3;
const RANGE_END_COLUMN: usize = 4;
const ADDRESS_COLUMN: usize = 5;
const SECOND_ADDRESS_COLUMN: usize = 6;
const NAME_COLUMN: usize = 7;
const STATE_COLUMN: usize = 8;
const COMMENT_COLUMN: usize = 9;
const ROW_NUMBER_COLUMN: usize = 10;

/// The letters of unknown headings.
const UNKNOWN_HEADING_LETTERS: std::ops::RangeInclusive<char> = 'q'..='z';

type Row = [String; COLUMN_HEADINGS.len()];

struct GeneratedImportFiles {
    files: Vec<String>,
    used_addresses: Vec<u32>,
    has_unknown_headings: bool,
}

fn random_import_files(random: &mut StdRng) -> GeneratedImportFiles {
    let (mut networks, mut hosts, mut used_addresses) = (Vec::new(), Vec::new(), Vec::new());
    let [
        has_gateways,
        has_ranges,
        has_pairs,
        has_masks,
        repeats_network,
    ] = [0.7, 0.6, 0.5, 0.3, 0.3].map(|chance| random.random_bool(chance));
    let [has_seconds, has_mentions] = [0.2, 0.1].map(|chance| random.random_bool(chance));
    for third in 0..random.random_range(1..4) {
        let text = |last: u8| Ipv4Addr::new(10, 9, third, last).to_string();
        let mut using = |last: u8| {
            used_addresses.push(Ipv4Addr::new(10, 9, third, last).to_bits());
            text(last)
        };
        let mut row = Row::default();
        row[NETWORK_COLUMN] = format!("{}/24", text(0));
        row[NAME_COLUMN] = format!("lan{third}");
        if has_gateways {
            row[GATEWAY_COLUMN] = using(*[1, 254].choose(random).unwrap_or(&1));
        }
        if has_ranges {
            let (first, last) = (random.random_range(2..120), random.random_range(120..254));
            (first..=last).for_each(|one| drop(using(one)));
            if has_pairs {
                (row[RANGE_START_COLUMN], row[RANGE_END_COLUMN]) = (text(first), text(last));
            } else {
                row[RANGE_COLUMN] = format!("{} - {}", text(first), text(last));
            }
        }
        let mut octets: Vec<u8> = (2..254).collect();
        octets.shuffle(random);
        for three in octets.chunks(3).take(random.random_range(0..7)) {
            let mut host = Row::default();
            let is_used = random.random_bool(0.8);
            let address = if is_used {
                using(three[0])
            } else {
                text(three[0])
            };
            host[ADDRESS_COLUMN] = if has_masks { address + "/24" } else { address };
            if repeats_network {
                host[NETWORK_COLUMN].clone_from(&row[NETWORK_COLUMN]);
            }
            match (is_used, random.random_range(0..4)) {
                (false, 0) => {}
                (false, _) => "free".clone_into(&mut host[STATE_COLUMN]),
                (true, 0) => "Reserved".clone_into(&mut host[STATE_COLUMN]),
                (true, _) => host[NAME_COLUMN] = format!("host{}", three[0] % 16),
            }
            if is_used && has_seconds && random.random_bool(0.7) {
                host[SECOND_ADDRESS_COLUMN] = using(three[1]);
            }
            if is_used && has_mentions && random.random_bool(0.5) {
                host[COMMENT_COLUMN] = format!("also answers on {}.", using(three[2]));
            }
            hosts.push(host);
        }
        networks.push(row);
    }
    let files = match random.random_range(0..3) {
        _ if hosts.is_empty() => vec![render_random_table(random, networks)],
        0 => vec![render_random_table(random, [networks, hosts].concat())],
        1 => {
            vec![render_random_table(random, networks) + "\n" + &render_random_table(random, hosts)]
        }
        _ => vec![
            render_random_table(random, hosts),
            render_random_table(random, networks),
        ],
    };
    let mut words = files.iter().flat_map(|file| file.split([';', '\n']));
    let has_unknown_headings = words.any(|word| {
        word.len() == 6
            && word
                .chars()
                .all(|one| UNKNOWN_HEADING_LETTERS.contains(&one))
    });
    GeneratedImportFiles {
        files,
        used_addresses,
        has_unknown_headings,
    }
}

fn render_random_table(random: &mut StdRng, mut rows: Vec<Row>) -> String {
    rows.shuffle(random);
    for (number, row) in rows.iter_mut().enumerate() {
        row[ROW_NUMBER_COLUMN] = (number + 1).to_string();
    }
    let mut columns: Vec<usize> = (0..COLUMN_HEADINGS.len()).collect();
    columns.retain(|column| {
        rows.iter().any(|row| !row[*column].is_empty()) || random.random_bool(0.2)
    });
    columns.shuffle(random);
    let unknown = *[0.0, 0.2, 0.5, 1.0].choose(random).unwrap_or(&0.0);
    let headings = columns
        .iter()
        .map(|column| match COLUMN_HEADINGS[*column].choose(random) {
            Some(known) if !random.random_bool(unknown) => (*known).to_owned(),
            _ => (0..6)
                .map(|_| random.random_range(UNKNOWN_HEADING_LETTERS))
                .collect(),
        });
    let mut lines = vec![headings.collect::<Vec<_>>().join(";")];
    for row in rows {
        let filler = ["", "Second floor", "checked in May;;"];
        lines.extend(
            filler
                .choose(random)
                .filter(|_| random.random_bool(0.15))
                .map(|line| (*line).to_owned()),
        );
        let cells: Vec<&str> = columns.iter().map(|column| row[*column].as_str()).collect();
        lines.push(cells.join(";"));
    }
    if random.random_bool(0.3) {
        lines.insert(0, "Address plan".to_owned());
    }
    lines.join("\n") + "\n"
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_of_random_tables_fails_or_allocates_every_used_address() -> Result<()> {
    let node = ImportTestNode::start().await?;
    let usual = cluster_tests::quick_or_full(20, 60);
    let plans = std::env::var("IPAM_TESTS_PLANS").map_or(Ok(usual), |count| count.parse())?;
    let mut imported = 0;
    for seed in 0..plans {
        let mut random = StdRng::seed_from_u64(seed);
        let GeneratedImportFiles {
            files,
            used_addresses,
            has_unknown_headings,
        } = random_import_files(&mut random);
        // A pool around all networks makes every other address claimable.
        let fixture = node.fixture_with_lan_pool("10.0.0.0/8")?;
        let before = fixture.taken_ranges()?;
        let mut line = "import".to_owned();
        for (number, text) in files.iter().enumerate() {
            fixture.write(&format!("{number}.csv"), text)?;
            line = format!("{line} {number}.csv");
        }
        let outcome = fixture.run(&line)?;
        let (taken, shown) = (fixture.taken_ranges()?, files.join("\n"));
        if outcome.code != 0 && taken == before && fixture.pool_cidrs_with_gateways()?.len() == 1 {
            ensure!(
                has_unknown_headings,
                "seed {seed}: a needless stop\n{shown}\n{}",
                outcome.stderr
            );
            continue;
        }
        let is_free = |address: &&u32| {
            !taken
                .iter()
                .any(|(first, last)| (first..=last).contains(address))
        };
        let free = used_addresses
            .iter()
            .find(is_free)
            .copied()
            .map(Ipv4Addr::from_bits);
        ensure!(
            free.is_none(),
            "seed {seed}: {free:?} is free after\n{shown}\n{}",
            outcome.stderr
        );
        imported += 1;
    }
    // An importer that always stops must not pass.
    ensure!(
        imported * 3 > plans * 2,
        "only {imported} of {plans} plans were imported"
    );
    Ok(())
}

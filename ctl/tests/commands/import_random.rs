//! Tables, JSON and text with addresses in random places. Each address is held or listed as skipped, or the import stops.
//! Each host has the mask, name and MAC address of its own cells.

use ipam_types::prefix::Prefix;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde_json::{Map, Value, json};

use super::import_cases::{imported_blocks, lan_pool, start_mock_node};
use super::import_export::write_temp_file;
use super::import_plan::{TWO_POOLS, dry_run, summarize};
use super::run_as_acme;

/// `IPAM_TESTS_FILES` sets another number.
const RANDOM_FILE_COUNT: u64 = 90;

const COLUMN_NAMES: [&str; 12] = [
    "ip", "subnet", "gateway", "dns", "hostname", "comment", "status", "dhcp", "routes", "qzx",
    "wvy", "ilo",
];

struct RandomFileGenerator {
    random: StdRng,
    /// The addresses and networks that were written. No two overlap.
    written: Vec<Prefix>,
}

impl RandomFileGenerator {
    fn pick(&mut self, words: &[&'static str]) -> &'static str {
        words.choose(&mut self.random).unwrap()
    }

    fn address_or_network(&mut self, is_network: bool) -> String {
        let number = self.written.len() + 2;
        let (text, length) = match (is_network, self.random.random_range(0..5)) {
            (true, 0) => (format!("fd00:{number}::/64"), ""),
            (true, _) => (format!("10.9.{number}.0/24"), ""),
            (false, 0) => (format!("192.0.2.{number}"), "/32"),
            (false, _) => (format!("10.82.0.{number}"), "/32"),
        };
        self.written
            .push(format!("{text}{length}").parse().unwrap());
        text
    }

    /// A value that usually fits its key.
    fn value(&mut self, key: &str) -> String {
        match (key, self.random.random_range(0..14)) {
            (_, 0) => format!(
                "{} {}",
                self.pick(&["see", "was", "#", "via"]),
                self.address_or_network(false)
            ),
            (_, 1) => self.address_or_network(key != "subnet"),
            ("subnet" | "routes", _) => self.address_or_network(true),
            ("ip" | "gateway" | "dns" | "ilo", _) | (_, 2) => self.address_or_network(false),
            _ => self.pick(&["", "web", "free", "used", "7"]).to_owned(),
        }
    }

    fn delimited_table(&mut self) -> String {
        let keys: Vec<&str> = COLUMN_NAMES.sample(&mut self.random, 4).copied().collect();
        let delimiter = self.pick(&[",", ";", "\t"]);
        let mut lines = vec![self.value("title"), keys.join(delimiter)];
        for _ in 0..3 {
            let cells: Vec<String> = keys.iter().map(|key| self.value(key)).collect();
            lines.push(cells.join(delimiter));
        }
        lines.join("\n")
    }

    fn object(&mut self, depth: u8) -> Value {
        let mut object = Map::new();
        for key in COLUMN_NAMES.sample(&mut self.random, 3) {
            let (key, value) = match self.random.random_range(0..12) {
                0 | 1 if depth > 0 => ((*key).to_owned(), self.object(depth - 1)),
                2 if depth > 0 => (
                    (*key).to_owned(),
                    json!([self.object(depth - 1), self.value(key)]),
                ),
                3 if depth > 1 => (self.address_or_network(false), json!("web")),
                _ => ((*key).to_owned(), json!(self.value(key))),
            };
            object.insert(key, value);
        }
        object.into()
    }

    fn key_value_text(&mut self) -> String {
        let statements = (0..8).map(|_| {
            let key = self.pick(&COLUMN_NAMES);
            format!(
                "{key} {}{}",
                self.value(key),
                self.pick(&["\n", "\n  ", ";\n", " {\n", " }\n", " "])
            )
        });
        statements.collect::<Vec<_>>().concat()
    }
}

#[tokio::test]
async fn import_of_random_files_never_drops_an_address_silently() {
    let files =
        std::env::var("IPAM_TESTS_FILES").map_or(RANDOM_FILE_COUNT, |count| count.parse().unwrap());
    let (node, mut imported) = (start_mock_node(&[lan_pool("10.82.0.0/24")]).await, [0; 3]);
    for (seed, kind) in (0..files).zip((0..3).cycle()) {
        let mut generator = RandomFileGenerator {
            random: StdRng::seed_from_u64(seed),
            written: Vec::new(),
        };
        let (text, flags) = match kind {
            0 => (generator.delimited_table(), ""),
            1 => (generator.object(2).to_string(), ""),
            _ => (generator.key_value_text(), "--from text"),
        };
        let (input, report) = (write_temp_file(&text), write_temp_file(""));
        let line = format!(
            "import --dry-run {} --report {} {flags}",
            input.path().display(),
            report.path().display()
        );
        let outcome = run_as_acme(&node, &line).await;
        let context = format!("seed {seed}\n{text}\n{}", outcome.stderr);
        // An object with only the keys of an export is refused as a whole.
        if outcome.stdout.is_empty() || outcome.stderr.contains("cidr is missing") {
            assert_ne!(outcome.code, 0, "{context}");
            continue;
        }
        imported[kind] += 1;
        let report = std::fs::read_to_string(report.path()).unwrap();
        let listed: Vec<&str> = report
            .split([',', '\n'])
            .map(|cell| cell.trim_end_matches("/32"))
            .collect();
        let held = [
            imported_blocks(&outcome, "pool"),
            imported_blocks(&outcome, "claim"),
        ]
        .concat();
        for item in generator.written {
            let name = item.to_string().replace("/32", "");
            let is_held = held
                .iter()
                .any(|block| block.parse::<Prefix>().unwrap() == item);
            assert!(
                is_held || listed.contains(&name.as_str()),
                "{name}: {context}\n{report}"
            );
        }
    }
    // An import that always stops must not pass.
    assert!(
        imported.iter().all(|count| count * 30 >= files),
        "{imported:?}"
    );
}

/// The headings of a column of addresses, of names and of MAC addresses.
const HOST_HEADINGS: [[&str; 3]; 3] = [
    ["IP Address", "Hostname", "MAC"],
    ["IP-Adresse", "Rechnername", "MAC-Adresse"],
    ["Address", "Name", "Carte"],
];

#[tokio::test]
async fn random_tables_side_by_side_give_each_host_its_own_cells_or_stop_at_a_wrong_mask() {
    for seed in 0..40 {
        let mut random = StdRng::seed_from_u64(seed);
        let (has_gaps, has_typo) = (random.random_bool(0.6), random.random_bool(0.3));
        let (mut lines, mut expected) = (vec![Vec::new(); 5], Vec::new());
        let (mut headings, mut order) = (HOST_HEADINGS[0], [0, 1, 2]);
        let typo_row = random.random_range(1..3);
        for table in 0..random.random_range(1..4) {
            // Without a gap, only repeated headings show where a table ends.
            if has_gaps || table == 0 {
                headings = *HOST_HEADINGS.choose(&mut random).unwrap();
                order.shuffle(&mut random);
            }
            let (rows, third) = (random.random_range(3..5), random.random_range(3..5));
            for (row, line) in lines.iter_mut().enumerate() {
                let host = 100 + table * 10 + row;
                let length = if has_typo && (table, row) == (0, typo_row) {
                    *[16, 23, 25].choose(&mut random).unwrap()
                } else {
                    24
                };
                let (address, name, mac) = (
                    format!("10.2.{third}.{host}"),
                    format!("h{host}"),
                    format!("02:00:00:00:00:{host:x}"),
                );
                let cells = match row {
                    0 => headings.map(str::to_owned),
                    _ if row > rows => Default::default(),
                    _ => {
                        expected.push(
                            json!({ "cidr": address, "name": name, "labels": { "mac": mac } }),
                        );
                        [format!("{address}/{length}"), name, mac]
                    }
                };
                line.extend((has_gaps && table > 0).then(String::new));
                line.extend(order.map(|at| cells[at].clone()));
            }
        }
        let text = lines
            .iter()
            .map(|cells| cells.join(";"))
            .collect::<Vec<_>>()
            .join("\n");
        let (outcome, claims) = dry_run(TWO_POOLS, &text, "").await;
        let context = format!("seed {seed}\n{text}\n{}", outcome.stderr);
        if has_typo {
            assert!(
                outcome.code == 1
                    && outcome
                        .stderr
                        .contains(&format!("error: f, line {}: ", typo_row + 1)),
                "{context}"
            );
        } else {
            assert_eq!(
                (outcome.code, summarize(&claims)),
                (0, summarize(&expected)),
                "{context}"
            );
        }
    }
}

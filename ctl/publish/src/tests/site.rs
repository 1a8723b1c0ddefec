//! An operator's directory and plan, and the commands of transcripts.

use std::cell::RefCell;
use std::fs;

use ctl_servers::zone::parse_soa_serial;
use tempfile::TempDir;

use super::plan::Plan;
use crate::config::{PublishConfig, load_publish_config};
use crate::draft::generated_text;
use crate::migrate::write_static_files;
use crate::publisher::{Policy, Publisher};

const APEX: &str =
    "@ SOA ns.example.net. h.example.net. 1 1h 10m 2w 60\n@ 300 NS ns.example.net.\n";

/// It starts with the pool `lan`, 10.30.0.0/24.
pub(super) struct Site {
    home: TempDir,
    pub(super) plan: Plan,
}

impl Site {
    pub(super) fn new() -> Self {
        let mut site = Self {
            home: TempDir::new().unwrap(),
            plan: Plan::default(),
        };
        site.run("pool lan 10.30.0.0/24");
        site
    }

    pub(super) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.home.path().join(file)).unwrap_or_default()
    }

    /// Returns the output. The lines after the first are a file's content.
    pub(super) fn run(&mut self, command: &str) -> String {
        let (line, text) = command.split_once('\n').unwrap_or((command, ""));
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            [kind @ ("pool" | "host"), name, blocks, ref settings @ ..] => {
                self.plan.set(kind, name, blocks, settings);
            }
            ["drop", ref names @ ..] => self.plan.remove(names),
            ["restore"] => self.plan.cluster_id += 1,
            // The text starts in line 3 of NAME.static.
            ["zone", name] => {
                if !self.read("toml").contains("[[dns]]") {
                    self.add_output("dns", "");
                }
                self.append("toml", &format!("[[dns.zones]]\nname = '{name}'\nfile = '{name}'\nstatic_file = '{name}.static'\n"));
                self.append(&format!("{name}.static"), &format!("{APEX}{text}"));
            }
            ["kea"] if text.is_empty() => self.add_output("kea", "file = 'kea'\n"),
            ["kea"] => {
                self.add_output("kea", "file = 'kea'\nstatic_file = 'kea.static'\n");
                self.append("kea.static", text);
            }
            ["dnsmasq"] => self.add_output("dnsmasq", "file = 'hosts'\noptions_file = 'options'\n"),
            ["migrate", file] => self.migrate(file),
            ["append", file] => self.append(file, text),
            ["edit", file, ref words @ ..] => {
                let (words, before) = (words.join(" "), self.read(file));
                let (old, new) = words.split_once(" =>").unwrap();
                assert!(before.contains(old), "{file} has {old}");
                fs::write(
                    self.home.path().join(file),
                    before.replace(old, &new.trim().replace("\\n", "\n")),
                )
                .unwrap();
            }
            ["rm", file] => fs::remove_file(self.home.path().join(file)).unwrap(),
            ["show", file] => {
                let text = self.read(file);
                return generated_text(&text).unwrap_or(&text).replace('\t', " ");
            }
            ["serial", file] => {
                return format!("{}\n", parse_soa_serial(&self.read(file)).unwrap());
            }
            ["publish", ref flags @ ..] => {
                return self
                    .publish(flags)
                    .replace(&format!("{}/", self.home.path().display()), "");
            }
            _ => panic!("{line} is no command"),
        }
        String::new()
    }

    fn append(&self, file: &str, text: &str) {
        fs::write(self.home.path().join(file), self.read(file) + text).unwrap();
    }

    fn add_output(&self, kind: &str, keys: &str) {
        self.append(
            "toml",
            &format!("[[{kind}]]\ntenant = 'a'\npools = 'site=fra'\ncheck = []\n{keys}"),
        );
    }

    /// Takes the static file of the only output as its original.
    fn migrate(&self, file: &str) {
        let home = self.home.path();
        fs::rename(home.join(file), home.join("original")).unwrap();
        self.append("toml", "original_file = 'original'\n");
        let (output, inventory) = (
            &load_publish_config(&home.join("toml")).unwrap().outputs[0],
            self.plan.inventory(),
        );
        write_static_files(
            output,
            &inventory.select(&output.space, &output.pools).unwrap(),
        )
        .unwrap();
    }

    /// Each run has new publishers, as a new process has.
    fn publish(&self, flags: &[&str]) -> String {
        let policy = Policy {
            is_forced: flags.contains(&"--force"),
            is_strict: flags.contains(&"--strict"),
            accept: flags
                .iter()
                .filter_map(|it| Some(it.strip_prefix("--accept=")?.to_owned()))
                .collect(),
        };
        let (config, printed) = (self.home.path().join("toml"), RefCell::new(String::new()));
        let note = |line: &str| printed.borrow_mut().extend([line, "\n"]);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        match load_publish_config(&config) {
            Ok(PublishConfig { outputs, .. }) => {
                for output in &outputs {
                    runtime.block_on(
                        Publisher::new(output, &outputs, &config, &policy, &note)
                            .publish(&self.plan.inventory()),
                    );
                }
            }
            Err(error) => note(error.to_string().lines().last().unwrap()),
        }
        printed.into_inner()
    }
}

//! Tests that the example commands printed by `ipamd dev --secure` work when pasted, and demonstrate the roles.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Output, Stdio};

use anyhow::{Context, Result, ensure};
use cluster_tests::binary;

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // These fail only if the process has already exited.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// For each printed command: a part of it, whether it succeeds, and a part of its output.
const PRINTED_COMMAND_EXPECTATIONS: [(&str, bool, &str); 9] = [
    ("whoami", true, "user@demo"),
    ("claim create again", true, "10.20."),
    ("pool drain pods", false, "requires the role operator"),
    ("pool drain pods --dry-run", true, "Draining"),
    ("claim list", false, "no tenant demo"),
    ("audit", true, "token:dana"),
    ("token create ci", true, "ipam_"),
    ("token revoke dana", true, "revoked"),
    ("curl", true, r#""name":"again""#),
];

#[test]
fn example_commands_printed_by_dev_secure_work() -> Result<()> {
    let mut dev = Command::new(binary::ipamd_path()?);
    dev.args(["dev", "--secure", "--nodes", "1", "--listen", "127.0.0.1:0"]);
    let mut dev = KillOnDrop(dev.stdout(Stdio::piped()).spawn()?);
    let printed = dev.0.stdout.take().context("what it prints")?;
    let mut commands = Vec::new();
    for line in BufReader::new(printed).lines() {
        let line = line?;
        if line.starts_with("Ctrl-C") {
            break;
        }
        let command = line.trim();
        let is_command = ["export ", "ipamctl ", "curl "]
            .iter()
            .any(|word| command.starts_with(word));
        commands.extend(is_command.then(|| command.to_owned()));
    }
    let (first, commands) = commands.split_first().context("commands")?;
    ensure!(
        first.starts_with("export ") && commands.len() == PRINTED_COMMAND_EXPECTATIONS.len(),
        "{commands:?}"
    );
    let ipamctl = binary::ipamctl_path()?;
    let run = |command: &str| -> Result<Output> {
        let command = command.replacen("ipamctl", &ipamctl.display().to_string(), 1);
        let script = format!("{first}; {command}");
        Ok(Command::new("sh")
            .args(["-c", &script])
            .stdin(Stdio::null())
            .output()?)
    };
    for (command, (part, succeeds, expected)) in commands.iter().zip(PRINTED_COMMAND_EXPECTATIONS) {
        let output = run(command)?;
        let printed_text = [&*output.stdout, &*output.stderr].concat();
        let printed_text = String::from_utf8_lossy(&printed_text);
        ensure!(command.contains(part), "{command} is not {part}");
        ensure!(
            output.status.success() == succeeds && printed_text.contains(expected),
            "{command}: {printed_text}"
        );
    }
    let revoked = run(&commands[0])?;
    ensure!(
        revoked.status.code() == Some(3),
        "a revoked token: {revoked:?}"
    );
    Ok(())
}

//! Runs the examples in the help of `ipamctl`, and the short forms that it accepts, against a node.

use std::fs;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use cluster_tests::tenant::Tenant;
use cluster_tests::terminal::{CommandOutput, IpamctlTerminal};
use cluster_tests::{TestCluster, binary};
use serde_json::{Value, json};
use tempfile::TempDir;

/// These commands must have examples.
const COMMANDS_NEEDING_EXAMPLES: &str = "pool create,pool list,pool show,pool edit,pool free,claim create,claim list,claim show,claim edit,\
    claim release,lookup,search,history,apply,import,export,token create";

/// The files that the examples read.
const EXAMPLE_INPUT_FILES: [(&str, &str); 2] = [
    (
        "network.yaml",
        "kind: Pool\nname: lab\ncidrs: [10.9.0.0/16]\n",
    ),
    ("hosts.csv", "name,cidr,pool\nweb-1,10.0.1.10/32,servers\n"),
];

#[tokio::test]
async fn every_example_in_the_help_works() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let found = collect_help_examples(&[])?;
    for command in COMMANDS_NEEDING_EXAMPLES.split(',') {
        ensure!(
            found.iter().any(|(name, _)| name == command),
            "{command} has no examples"
        );
    }
    for (command, examples) in found {
        ensure!((2..=3).contains(&examples.len()), "{command}: {examples:?}");
        // The examples of one command run in order, in a tenant of their own.
        let tenant = command.replace(' ', "-");
        create_example_tenant(&cluster, &tenant).await?;
        let shell = Shell::new(&cluster, &tenant, ADMIN_TOKEN)?;
        for mut example in examples {
            if command == "watch" {
                example.push_str(" --from-revision 0 --count 1");
            }
            let done = shell.run(&example)?;
            ensure!(done.code == 0, "{example}: {done:?}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn claim_create_infers_pool_from_cidr_only_if_unambiguous() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let admin = Shell::new(&cluster, "acme", ADMIN_TOKEN)?;
    let done = admin.run(
        "ipamctl tenant create acme; ipamctl tenant create net
         ipamctl pool create campus --cidr 10.0.0.0/14
         ipamctl pool create old --parent campus --cidr 10.0.1.0/24; ipamctl pool rename old servers
         ipamctl pool create lab --space lab --cidr 10.1.0.0/16
         ipamctl -t net pool create shared --cidr 10.2.0.0/16 --cidr 172.16.0.0/16 --share-with acme
         ipamctl -t net pool create private --cidr 10.0.0.0/16 --cidr 192.168.0.0/16
         ipamctl pool create ours --parent net/shared --cidr 172.16.1.0/24",
    )?;
    ensure!(done.code == 0, "{done:?}");
    let roles = json!([{ "role": "user", "tenant": "acme" }]);
    let secret = create_token(
        &mut cluster.connection(1).with_token(ADMIN_TOKEN),
        "user",
        roles,
    )
    .await?;
    let user = Shell::new(&cluster, "acme", &secret)?;
    for (shell, arguments, code, message) in [
        (
            &admin,
            "a --cidr 10.0.1.7",
            0,
            "is in pool servers\nclaim a created",
        ),
        (
            &user,
            "a --cidr 10.0.1.7",
            0,
            "is in pool servers\nclaim a unchanged",
        ),
        (&admin, "b --cidr 10.0.2.0/24", 0, "is in pool campus"),
        (&admin, "c --cidr 172.16.1.7", 0, "is in pool ours"),
        (&admin, "d --cidr 172.16.2.7", 0, "is in pool net/shared"),
        (&user, "x --cidr 172.16.2.8", 4, "--pool TENANT/NAME"),
        (
            &user,
            "x --cidr 10.1.0.7",
            2,
            "--pool campus (space default)\n  --pool lab (space lab)",
        ),
        (
            &admin,
            "x --cidr 10.2.0.7",
            2,
            "--pool campus (space default)\n  --pool net/shared",
        ),
        (&admin, "x --cidr 192.168.0.7", 4, "no pool of tenant acme"),
        (&admin, "x --cidr 10.0.0.0/13", 4, "no pool of tenant acme"),
        (&admin, "x --cidr 10.0.1.8/24", 2, "10.0.1.0/24"),
        (&admin, "x --cidr 10.0.1.8 --scope a=b", 2, "--class"),
        (
            &admin,
            "x --cidr 10.0.1.8 --family IPv4",
            4,
            "no_default_class",
        ),
    ] {
        let done = shell.run(&format!("ipamctl claim create {arguments}"))?;
        ensure!(
            done.code == code && done.stderr.contains(message),
            "{arguments}: {done:?}"
        );
    }
    assert_eq!(
        admin.run("ipamctl claim list -o name")?.stdout,
        "a\nb\nc\nd\n"
    );
    Ok(())
}

#[tokio::test]
async fn ipamctl_accepts_shorthand_flag_values_and_edits_by_label_selector() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    create_example_tenant(&cluster, "acme").await?;
    let terminal = IpamctlTerminal::new(&cluster)?;
    let shown = terminal.run_ok(
        "acme",
        "claim create a --pool campus --length /26 --ttl 1h30m -o json",
    )?;
    let claim: Value = serde_json::from_str(&shown)?;
    assert_eq!(
        (&claim["prefixLength"], &claim["ttlSeconds"]),
        (&json!(26), &json!(5_400))
    );

    let old = terminal.run("acme", "claim list --allocated-before 2020-12-01 -o name")?;
    let note = "--allocated-before 2020-12-01 means 2020-12-01T00:00:00.000Z\n";
    assert_eq!((old.stdout.as_str(), old.stderr.as_str()), ("", note));
    assert_eq!(
        terminal.run_ok("acme", "lookup 10.0.1.10 --at now -o name")?,
        "claim web-1\n"
    );
    assert_eq!(
        terminal
            .run_ok("acme", "lookup 10.0.1.10 --at yesterday -o name")?
            .trim(),
        ""
    );

    for (flag, expected) in [("--dry-run", ""), ("--yes", "web-1\nweb-2\n")] {
        let edit = format!("claim edit -l app=web --label env=prod -o name {flag}");
        assert_eq!(terminal.run_ok("acme", &edit)?, "web-1\nweb-2\n");
        assert_eq!(
            terminal.run_ok("acme", "claim list -l env=prod -o name")?,
            expected
        );
    }
    Ok(())
}

/// The name and the examples of each command that has any, read from `-h`.
fn collect_help_examples(path: &[&str]) -> Result<Vec<(String, Vec<String>)>> {
    let output = Command::new(binary::ipamctl_path()?)
        .args(path)
        .arg("-h")
        .output()?;
    ensure!(output.status.success(), "{path:?}: {output:?}");
    let help = String::from_utf8(output.stdout)?;
    let mut found = Vec::new();
    // The examples follow the one line that says what the command does.
    for (index, section) in help.split("\n\n").enumerate() {
        let lines = section.lines().skip(1).map(str::trim);
        if section.starts_with("Examples:") && index == 1 {
            let examples = lines.filter(|line| !line.starts_with('#'));
            found.push((path.join(" "), examples.map(str::to_owned).collect()));
        } else if section.to_lowercase().contains("commands:\n") {
            let names = lines.filter_map(|line| line.split(' ').next());
            for name in names.filter(|name| *name != "help") {
                found.extend(collect_help_examples(&[path, &[name]].concat())?);
            }
        }
    }
    Ok(found)
}

/// Creates the pools and claims that the examples name.
async fn create_example_tenant(cluster: &TestCluster, name: &str) -> Result<()> {
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let campus = json!({ "name": "campus", "cidrs": ["10.0.0.0/16"] });
    let tenant = Tenant::with_pool(&mut admin, name, &campus).await?;
    for (name, cidr) in [("servers", "10.0.1.0/24"), ("guests", "10.0.8.0/24")] {
        let pool = json!({ "name": name, "parent": "campus", "cidr": cidr });
        tenant.pool_create(&mut admin, &pool).await?;
    }
    for (name, cidr) in [("web-1", "10.0.1.10/32"), ("web-2", "10.0.1.11/32")] {
        let claim = json!({ "name": name, "pool": "servers", "cidr": cidr, "ttlSeconds": 3_600, "labels": { "app": "web" } });
        tenant.claim(&mut admin, &claim).await?.expect(201)?;
    }
    Ok(())
}

/// A shell in a directory of its own, in which `ipamctl` reaches the cluster with a token.
struct Shell {
    home: TempDir,
    endpoint: String,
    tenant: String,
}

impl Shell {
    fn new(cluster: &TestCluster, tenant: &str, token: &str) -> Result<Self> {
        let home = TempDir::with_prefix("ipam-help-")?;
        for (file, text) in EXAMPLE_INPUT_FILES.into_iter().chain([("token", token)]) {
            fs::write(home.path().join(file), text)?;
        }
        let endpoint = format!("http://{}", cluster.address(1));
        Ok(Self {
            home,
            endpoint,
            tenant: tenant.to_owned(),
        })
    }

    fn run(&self, script: &str) -> Result<CommandOutput> {
        let output = Command::new("/bin/sh")
            .args(["-ec", &format!("ipamctl() {{ \"$0\" \"$@\"; }}\n{script}")])
            .arg(binary::ipamctl_path()?.canonicalize()?)
            .env_clear()
            .env("IPAMCTL_ENDPOINTS", &self.endpoint)
            .env("IPAMCTL_TENANT", &self.tenant)
            .env("IPAMCTL_TOKEN_FILE", "token")
            .env("XDG_CONFIG_HOME", self.home.path())
            .current_dir(self.home.path())
            .stdin(Stdio::null())
            .output()?;
        Ok(CommandOutput {
            code: output.status.code().context("an exit code")?,
            stdout: String::from_utf8(output.stdout)?,
            stderr: String::from_utf8(output.stderr)?,
        })
    }
}

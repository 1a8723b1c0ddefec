//! Tests that `ipamctl apply` and `edit --editor` change what a document says, and nothing else.

use std::process::{Command, Output, Stdio};

use anyhow::{Result, ensure};
use cluster_tests::{TestCluster, binary};
use serde_json::{Value, json};
use tempfile::TempDir;

/// One node with the tenant `acme`, and a directory for files.
struct IpamctlFixture {
    cluster: TestCluster,
    home: TempDir,
}

impl IpamctlFixture {
    async fn start() -> Result<Self> {
        let fixture = Self {
            cluster: TestCluster::single_node().await?,
            home: tempfile::tempdir()?,
        };
        fixture.run_expecting_success("tenant create acme")?;
        Ok(fixture)
    }

    fn run_unchecked(&self, line: &str) -> Result<Output> {
        let endpoint = format!("http://{}", self.cluster.address(1));
        Ok(Command::new(binary::ipamctl_path()?)
            .args(line.split(' '))
            .env("IPAMCTL_ENDPOINTS", endpoint)
            .env("IPAMCTL_TENANT", "acme")
            .env("XDG_CONFIG_HOME", self.home.path())
            .env("VISUAL", "cp document.yaml")
            .current_dir(self.home.path())
            .stdin(Stdio::null())
            .output()?)
    }

    fn run_expecting_success(&self, line: &str) -> Result<String> {
        let output = self.run_unchecked(line)?;
        ensure!(output.status.success(), "ipamctl {line}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    fn json(&self, line: &str) -> Result<Value> {
        Ok(serde_json::from_str(
            &self.run_expecting_success(&format!("{line} -o json"))?,
        )?)
    }

    fn write_document(&self, document: &str) -> Result<()> {
        Ok(std::fs::write(
            self.home.path().join("document.yaml"),
            document,
        )?)
    }

    fn apply(&self, document: &str) -> Result<String> {
        self.write_document(document)?;
        self.run_expecting_success("apply -f document.yaml")
    }

    fn newest_pool_revision(&self) -> Result<u64> {
        let list = self.json("pool list")?;
        let pools = list["items"].as_array().into_iter().flatten();
        let revisions = pools.filter_map(|pool| pool["status"]["revision"].as_u64());
        revisions
            .max()
            .ok_or_else(|| anyhow::anyhow!("no pool in {list}"))
    }
}

#[tokio::test]
async fn applying_list_output_changes_nothing_after_pool_resize_or_split() -> Result<()> {
    let fixture = IpamctlFixture::start().await?;
    for line in [
        "pool create site --cidr 10.0.0.0/16",
        "pool create lan --parent site --cidr 10.0.0.0/24 --gateway first",
        "claim create web --pool lan",
        "pool split lan --length 25 --routed",
        "pool merge lan-1 lan-2 --yes",
        "pool resize lan-1 --add 10.0.9.0/24",
        "pool create top --cidr 10.1.1.0/24 --gateway first",
        "pool resize top --to 10.1.0.0/23",
        "pool resize top --add 10.1.9.0/24",
    ] {
        fixture.run_expecting_success(line)?;
        let revision = fixture.newest_pool_revision()?;
        for list in ["pool list -o yaml", "claim list -o yaml"] {
            let listed = fixture.run_expecting_success(list)?;
            if listed.contains("name:") {
                let steps = fixture.apply(&listed)?;
                assert!(
                    steps
                        .lines()
                        .skip(1)
                        .all(|step| step.starts_with("unchanged")),
                    "{line}: {steps}"
                );
            }
        }
        assert_eq!(fixture.newest_pool_revision()?, revision, "{line}");
    }
    // A listed document can also be edited.
    let mut pool = fixture.json("pool show lan-1")?;
    pool["description"] = "edited".into();
    fixture.apply(&pool.to_string())?;
    assert_eq!(fixture.json("pool show lan-1")?["description"], "edited");
    Ok(())
}

#[tokio::test]
async fn pool_editor_can_remove_keys_from_map_fields() -> Result<()> {
    let fixture = IpamctlFixture::start().await?;
    let mut pool = json!({
        "name": "lan", "cidrs": ["10.0.0.0/24"], "classes": ["public"], "scope": { "location": "fra", "rack": "1" },
        "reservations": { "leading": 2, "trailing": 2 }, "labels": { "a": "1", "b": "2" }, "parameters": { "vlan": "7", "x": "y" },
    });
    fixture.apply(&pool.to_string())?;
    let edited = [
        ("scope", json!({ "location": "fra" })),
        ("reservations", json!({ "leading": 2 })),
        ("labels", json!({ "b": "2" })),
        ("parameters", json!({ "vlan": "7" })),
    ];
    for (field, value) in edited {
        pool[field] = value;
        fixture.write_document(&pool.to_string())?;
        fixture.run_expecting_success("pool edit lan --editor")?;
        assert_eq!(fixture.json("pool show lan")?[field], pool[field]);
    }
    Ok(())
}

#[tokio::test]
async fn applying_empty_exclude_list_keeps_former_gateway_excluded() -> Result<()> {
    let fixture = IpamctlFixture::start().await?;
    let pool = |gateway: &str, exclude: &str| {
        format!("{{name: lan, cidrs: [10.0.0.0/24], gateway: {gateway}, exclude: {exclude}}}")
    };
    fixture.apply(&pool("first", "[10.0.0.9]"))?;
    fixture.apply(&pool("last", "[10.0.0.9]"))?;
    for (exclude, action) in [
        ("[10.0.0.9]", "unchanged"),
        ("[]", "change"),
        ("[]", "unchanged"),
        ("null", "unchanged"),
    ] {
        let steps = fixture.apply(&pool("last", exclude))?;
        assert!(
            steps.contains(&format!("\n{action} ")),
            "{exclude}: {steps}"
        );
    }
    let former = json!([{ "addresses": "10.0.0.1", "reason": "former gateway" }]);
    assert_eq!(fixture.json("pool show lan")?["exclude"], former);
    Ok(())
}

#[tokio::test]
async fn applying_manifest_with_other_cidrs_resizes_pool() -> Result<()> {
    let fixture = IpamctlFixture::start().await?;
    let documents = |cidr: &str, child: &str| {
        format!(
            "{{kind: Pool, name: lan, cidrs: [{cidr}], gateway: first}}\n---\n{{kind: Pool, name: rack, parent: lan, gateway: 'off', {child}}}\n---\n\
             {{kind: Claim, name: nas, pool: rack, cidr: 10.89.0.200}}"
        )
    };
    fixture.apply(&documents("10.89.0.0/24", "cidr: 10.89.0.128/25"))?;
    let claim = fixture.json("claim show nas")?["status"]["generation"].clone();
    for (cidr, child, block) in [
        ("10.89.0.0/23", "cidr: 10.89.0.128/25", "10.89.0.128/25"),
        ("10.89.0.0/23", "prefixLength: 26", "10.89.0.192/26"),
        // The child needs what the parent gains.
        (
            "10.89.0.0/22",
            "cidrs: [10.89.0.192/26, 10.89.3.0/24]",
            "10.89.0.192/26,10.89.3.0/24",
        ),
    ] {
        let revision = fixture.newest_pool_revision()?;
        fixture.write_document(&documents(cidr, child))?;
        assert!(
            fixture
                .run_expecting_success("plan -f document.yaml")?
                .contains("\nchange "),
            "{child}"
        );
        assert_eq!(fixture.newest_pool_revision()?, revision);
        let steps = fixture.run_expecting_success("apply -f document.yaml")?;
        assert!(steps.contains(cidr) && steps.contains(block), "{steps}");
        assert!(
            !fixture
                .run_expecting_success("apply -f document.yaml")?
                .contains("\nchange "),
            "{child}"
        );
    }
    let revision = fixture.newest_pool_revision()?;
    for refused in [
        "cidr: 10.89.3.0/24",
        "cidr: 10.89.2.0/24",
        "cidr: 10.89.0.192/27, owner: other",
    ] {
        fixture.write_document(&documents("10.89.0.0/22", refused))?;
        for verb in ["plan", "apply"] {
            let output = fixture.run_unchecked(&format!("{verb} -f document.yaml"))?;
            assert!(!output.status.success(), "{verb} {refused}: {output:?}");
        }
    }
    assert_eq!(fixture.newest_pool_revision()?, revision);
    assert_eq!(
        fixture.json("claim show nas")?["status"]["generation"],
        claim
    );
    Ok(())
}

//! Checks that exports are exact: repeats random histories on a real node, and copies or recovers them with `ipamctl`.

use std::collections::BTreeSet;
use std::ops::Range;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::http::Connection;
use cluster_tests::terminal::{IpamctlTerminal, check_same_contents};
use ipam_types::command::Manager;
use serde_json::Value;

use crate::fuzz::commands::{
    self, CommandHistoryOptions, GUEST_TENANT, OWNER_TENANT, TenantRequest,
};

/// Copies the tenant of each history as CSV and as JSON. Returns what went wrong, by seed.
pub async fn check_export_round_trips(
    cluster: &TestCluster,
    seeds: Range<u64>,
    version: u32,
) -> Result<Vec<String>> {
    let terminal = IpamctlTerminal::new(cluster)?;
    let mut failures = Vec::new();
    for seed in seeds {
        replay_requests(
            &mut cluster.connection(1),
            seed,
            &generate_requests(seed, version),
        )
        .await?;
        let (owner, guest) = (
            format!("{OWNER_TENANT}{seed}"),
            format!("{GUEST_TENANT}{seed}"),
        );
        let check = async {
            terminal.check_export_round_trip(&owner, "csv").await?;
            terminal.check_export_round_trip(&owner, "json").await?;
            // Neither its own export nor its own list changes a tenant.
            let before = terminal.tenant_contents(&owner).await?;
            for tenant in [&owner, &guest] {
                terminal.run_ok(
                    tenant,
                    &format!("import {}", terminal.export(tenant, "csv")?),
                )?;
            }
            let applied =
                terminal.run_ok(&owner, "pool list -o yaml > list.yaml; apply -f list.yaml");
            ensure!(before.is_empty() || applied.is_ok(), "{applied:?}");
            check_same_contents(&before, &terminal.tenant_contents(&owner).await?)
        };
        failures.extend(
            check
                .await
                .err()
                .map(|error| format!("IPAM_SEED={seed}: {error:#}")),
        );
    }
    Ok(failures)
}

/// Takes a backup in the middle of each history, restores it, and recovers the rest from an export. Returns what went wrong.
pub async fn check_recovery_from_exports(
    cluster: &TestCluster,
    seeds: Range<u64>,
    version: u32,
) -> Result<Vec<String>> {
    let mut terminal = IpamctlTerminal::new(cluster)?;
    let mut histories: Vec<_> = seeds
        .map(|seed| (seed, generate_requests(seed, version)))
        .collect();
    for (seed, requests) in &mut histories {
        // The blocks of other tenants and the classes are recovered by other means.
        let is_early = |request: &TenantRequest| {
            request.path.is_empty() || request.path.starts_with("classes")
        };
        requests.retain(|request| request.tenant == OWNER_TENANT);
        requests.sort_by_key(|request| !is_early(request));
        let early = requests.iter().filter(|it| is_early(it)).count();
        let before: Vec<TenantRequest> = requests.drain(..early.midpoint(requests.len())).collect();
        let (exported, later) = before.split_at(early.midpoint(before.len()));
        replay_requests(&mut cluster.connection(1), *seed, exported).await?;
        let tenant = format!("{OWNER_TENANT}{seed}");
        // Without its stamp, only the generations can date it.
        let export = terminal.run_ok(&tenant, "export claims")?;
        let stamp = export.trim_end().rsplit(',').next().unwrap_or_default();
        terminal.write(
            &format!("{tenant}-outdated.csv"),
            &export.replace(stamp, ""),
        )?;
        replay_requests(&mut cluster.connection(1), *seed, later).await?;
    }
    terminal.run_ok(OWNER_TENANT, "cluster backup backup")?;
    let mut originals = Vec::new();
    for (seed, requests) in &histories {
        replay_requests(&mut cluster.connection(1), *seed, requests).await?;
        let tenant = format!("{OWNER_TENANT}{seed}");
        let files = terminal.export(&tenant, if seed % 2 == 0 { "csv" } else { "json" })?;
        originals.push((
            seed,
            files,
            terminal.tenant_contents(&tenant).await?,
            tenant,
        ));
    }
    let mut failures = Vec::new();
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    for (seed, files, original, tenant) in &originals {
        let result = check_grace_periods(&terminal, tenant, files, original).await;
        failures.extend(
            result
                .err()
                .map(|error| format!("IPAM_SEED={seed}: {error:#}")),
        );
    }
    drop(restored);
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    for (seed, files, original, tenant) in originals {
        let check = async {
            check_outdated_export(&terminal, &tenant)?;
            // The pool of a Node's CIDR or a Service's address is never replaced.
            let has_node = names_controller(&terminal.run_ok(&tenant, "export claims")?);
            let command = format!("cluster recover --release-unlisted {files}");
            let dry = terminal.run(&tenant, &format!("{command} --dry-run"))?;
            let real = terminal.run(&tenant, &command)?;
            ensure!(
                (dry.code == 0) == (real.code == 0),
                "the dry run decided otherwise: {dry:?}, {real:?}"
            );
            let text = format!("{}{}", real.stdout, real.stderr);
            if real.code != 0 {
                // An export without claims looks like one that failed, so no pool is replaced on its word.
                let is_empty = text.contains("it is empty") || text.contains("it has no rows");
                let is_documented = (is_empty || has_node) && has_kept_pool_conflict(&text);
                ensure!(is_documented, "{tenant}: ipamctl {command}: {text}");
                return Ok(());
            }
            let recovered = terminal.tenant_contents(&tenant).await?;
            check_recovered_contents(&original, &without_announced_draining(&recovered, &text))
        };
        failures.extend(
            check
                .await
                .err()
                .map(|error| format!("IPAM_SEED={seed}: {error:#}")),
        );
    }
    Ok(failures)
}

/// Recovers a tenant without `--release-unlisted`. If that succeeds, each block that the original has released must be
/// released here too, unless the report says that the block gets no grace period.
async fn check_grace_periods(
    terminal: &IpamctlTerminal,
    tenant: &str,
    files: &str,
    original: &BTreeSet<String>,
) -> Result<()> {
    let exported = released_blocks(original);
    if exported.is_empty() {
        return Ok(());
    }
    let report = terminal.run(tenant, &format!("cluster recover {files}"))?;
    if report.code != 0 {
        return Ok(());
    }
    let recovered = released_blocks(&terminal.tenant_contents(tenant).await?);
    for (pool, block) in exported.difference(&recovered) {
        let is_reported = report.stdout.lines().any(|line| {
            line.split_whitespace().nth(1) == Some(block) && line.contains("gets no grace period")
        });
        ensure!(
            is_reported,
            "{block} in {pool} has lost its grace period: {report:?}"
        );
    }
    Ok(())
}

/// The pool and the block of each released claim in a tenant's contents.
fn released_blocks(contents: &BTreeSet<String>) -> BTreeSet<(String, String)> {
    let released = contents.iter().filter_map(|line| {
        let claim: Value = serde_json::from_str(line).ok()?;
        let field = |name| claim["status"][name].as_str().map(str::to_owned);
        (field("phase")? == "Released").then_some((field("pool")?, field("allocatedCIDR")?))
    });
    released.collect()
}

/// Whether a pool that could not be replaced has another layout than in the export, another space, or the place of another pool.
fn has_kept_pool_conflict(report: &str) -> bool {
    report.contains("needs the export of the claims")
        || report.contains("repeat the move")
        || report.contains("For a separate network with the same addresses")
}

/// A pool that stays closed keeps the backup's draining, if the report says so.
fn without_announced_draining(contents: &BTreeSet<String>, report: &str) -> BTreeSet<String> {
    let announced: Vec<String> = report
        .lines()
        .filter_map(|line| line.split_once(" stays closed, and keeps draining"))
        .filter_map(|(start, _)| start.rsplit(' ').next())
        .map(|pool| format!(r#""name":"{pool}""#))
        .collect();
    let undrained = |line: &String| {
        if announced.iter().any(|name| line.contains(name)) {
            line.replace(r#""drain":true,"#, "")
        } else {
            line.clone()
        }
    };
    contents.iter().map(undrained).collect()
}

fn names_controller(text: &str) -> bool {
    [Manager::NodeCidrs, Manager::LoadBalancers]
        .iter()
        .any(|it| text.contains(it.as_str()))
}

/// The backup's other pools and released blocks stay, and so more may be taken.
fn check_recovered_contents(
    original: &BTreeSet<String>,
    recovered: &BTreeSet<String>,
) -> Result<()> {
    let without_free = |line: &String| {
        let Some((before, after)) = line.split_once(r#""free":""#) else {
            return line.clone();
        };
        format!(
            r#"{before}"free":"{}"#,
            after.trim_start_matches(char::is_numeric)
        )
    };
    let mut original: BTreeSet<_> = original.iter().map(without_free).collect();
    let mut recovered: BTreeSet<_> = recovered.iter().map(without_free).collect();
    let is_held =
        |line: &String| line.contains("allocatedCIDR") && !line.contains(r#""phase":"Released""#);
    if recovered
        .difference(&original)
        .any(|it| is_held(it) && names_controller(it))
    {
        // Its pool has stayed, too, so only the claims in use can be equal.
        original.retain(is_held);
    }
    let name = |line: &str| {
        line.split(r#""name":"#)
            .nth(1)?
            .split(',')
            .next()
            .map(str::to_owned)
    };
    let lost: Vec<_> = original
        .difference(&recovered)
        .filter_map(|line| name(line))
        .collect();
    recovered
        .retain(|line| original.contains(line) || name(line).is_some_and(|it| lost.contains(&it)));
    check_same_contents(&original, &recovered)
}

/// An export from before the backup is refused, or leaves each claim its name and block. A claim may have changed its pool.
fn check_outdated_export(terminal: &IpamctlTerminal, tenant: &str) -> Result<()> {
    let command = format!("cluster recover --dry-run {tenant}-outdated.csv");
    let report = terminal.run(tenant, &command)?.stdout;
    for line in report.lines() {
        if let ["replace", block, _, name, _, "was", former, .., at] =
            line.split_whitespace().collect::<Vec<_>>()[..]
        {
            ensure!((former, at) == (name, block), "{command}: {line}");
        }
    }
    Ok(())
}

fn generate_requests(seed: u64, version: u32) -> Vec<TenantRequest> {
    commands::history_from_seed(
        seed,
        CommandHistoryOptions {
            version,
            is_for_export: true,
        },
    )
    .requests
}

/// Sends the requests in the tenants of this seed. The node may refuse any of them.
async fn replay_requests(
    connection: &mut Connection,
    seed: u64,
    requests: &[TenantRequest],
) -> Result<()> {
    for request in requests {
        let (tenant, mut body) = (format!("{}{seed}", request.tenant), request.body.clone());
        for pointer in ["/pool/tenant", "/parent/tenant", "/nodeBlock/parent/tenant"] {
            if let Some(other) = body.pointer_mut(pointer) {
                *other = format!("{}{seed}", other.as_str().context("a tenant")?).into();
            }
        }
        let mut path = format!("/v1/tenants/{tenant}/{}", request.path);
        if request.path.is_empty() {
            (path, body["name"]) = ("/v1/tenants".to_owned(), tenant.into());
        } else if !body["generation"].is_null() {
            let claim = connection
                .get(path.rsplit_once('/').context("a verb")?.0)
                .await?;
            body["generation"] = claim.json()["status"]["generation"].clone();
        }
        let reply = connection.call(request.method, &path, &body).await?;
        ensure!(
            reply.status < 500 || reply.status == 507,
            "{request:?}: {reply:?}"
        );
    }
    Ok(())
}

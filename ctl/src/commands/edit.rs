//! Turns the flags of the `edit` and `resize` commands into JSON merge patches (RFC 7396), in which `null` resets a field.

use std::future::Future;
use std::io::{self, Write};

use api::fields::PoolCidr;
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL};
use api::plural::counted;
use api::views::{Claim, Pool};
use client::{Answer, Consistency};
use ctl_core::args::{ConfirmFlags, DryRun, word};
use ctl_core::context::Context;
use ctl_core::failure::{CliError, is_outage};
use ctl_core::manifest::Kind;
use ctl_core::out_of_policy;
use ctl_core::output::{self, Row};
use ctl_core::pool_notes;
use ctl_core::progress::Progress;
use ctl_core::vlans;
use ipam_types::name::Name;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::editor::EditorDraft;
use super::selection::{require_no_failures, select_and_confirm};
use crate::args::{
    ClaimEdit, ClassEdit, PoolEdit, TenantEdit, insert_if_some, metadata_patch, pool_patch,
};

pub(super) async fn tenant_edit(
    context: &Context,
    name: &Name,
    edit: &TenantEdit,
) -> Result<(), CliError> {
    let mut patch = metadata_patch(&edit.about);
    let bounds = [
        ("pools", edit.quota_pools),
        ("claims", edit.quota_claims),
        ("ipv4Addresses", edit.quota_ipv4_addresses),
        ("ipv6Prefixes64", edit.quota_ipv6_prefixes_64),
    ];
    let quota: Map<String, Value> = bounds
        .into_iter()
        .filter_map(|(field, bound)| Some((field.to_owned(), json!(bound?.0))))
        .collect();
    if !quota.is_empty() {
        patch.insert("quota".to_owned(), quota.into());
    }
    let client = context.writer(edit.dry_run);
    let answer = if edit.about.editor {
        require_no_field_flags(&patch)?;
        let shown = context.client.tenant_show(name).await?.body;
        let send = |patch| async move { client.tenant_edit(name, &patch).await };
        edit_in_editor(Kind::Tenant, name, &shown, edit.dry_run, send).await?
    } else {
        require_changes(&patch)?;
        client.tenant_edit(name, &patch).await?
    };
    print_edit_result(context, "tenant", &answer, edit.dry_run)
}

pub(super) async fn pool_edit(context: &Context, edit: &PoolEdit) -> Result<(), CliError> {
    let (mut patch, mut if_revision) = (pool_patch(edit)?, edit.if_revision);
    let (client, tenant, name) = (context.writer(edit.dry_run), context.tenant()?, &edit.name);
    if edit.controllers.is_relative() {
        let shown = context.client.pool_show(tenant, name).await?.body;
        if_revision.get_or_insert(shown.status.revision);
        patch.insert(
            "controllers".to_owned(),
            json!(edit.controllers.apply_to(shown.controllers)?),
        );
    }
    let patch_sets_gateway = patch
        .get("gateway")
        .is_some_and(|gateway| !gateway.is_null());
    let mut sets_domain = patch.contains_key("vlanDomain");
    let (before, answer) = if edit.about.editor {
        require_no_field_flags(&patch)?;
        let shown = context.client.pool_show(tenant, name).await?.body;
        let revision = edit.if_revision.unwrap_or(shown.status.revision);
        let send =
            |patch| async move { client.pool_edit(tenant, name, &patch, Some(revision)).await };
        let answer = edit_in_editor(Kind::Pool, name, &shown, edit.dry_run, send).await?;
        sets_domain = answer.body.vlan_domain != shown.vlan_domain;
        (Some(shown), answer)
    } else {
        require_changes(&patch)?;
        let reader = context.client.with_consistency(Consistency::Linearizable);
        // Read the pool before the edit, for the warning about holders that are out of policy. Ignore a refusal of this
        // read, and let the edit report its own error.
        let before = match reader.pool_show(tenant, name).await {
            Err(error) if is_outage(&error) => return Err(error.into()),
            read => read.ok().map(|shown| shown.body),
        };
        (
            before,
            client.pool_edit(tenant, name, &patch, if_revision).await?,
        )
    };
    let pool = &answer.body;
    if patch_sets_gateway {
        warn_of_unusable_addresses(pool);
    }
    if edit.about.editor || patch.contains_key("dhcpRanges") {
        pool_notes::print_former_dhcp_ranges(pool);
    }
    if sets_domain {
        vlans::warn_of_domain(&context.client, tenant, pool).await;
    }
    if let Some(before) = &before {
        out_of_policy::warn_after_edit(&context.client, tenant, before, pool).await;
    }
    if edit.dry_run.dry_run {
        pool_notes::warn_of_next_hop(pool);
    } else {
        pool_notes::warn_of_next_hops_after_edit(&context.client, tenant, pool).await;
    }
    print_edit_result(context, "pool", &answer, edit.dry_run)
}

/// Warns if a pool of single addresses may still allocate its network address and other addresses that no host can use.
/// Called when a pool gets a gateway, which shows that it is a network of hosts.
pub(super) fn warn_of_unusable_addresses(pool: &Pool) {
    let is_of_hosts = matches!(pool.status.default_prefix_length, Some(32 | 128));
    if is_of_hosts && !pool.usable_only {
        output::note(&format!(
            "hosts of pool {0} may still get the network address and other unusable addresses; 'ipamctl pool edit {0} --usable-only true' reserves them",
            pool.name
        ));
    }
}

/// Replaces the list of a root pool's CIDRs, provided that the pool still has the given `revision`.
pub(super) async fn replace_pool_cidrs(
    context: &Context,
    (name, revision): (&Name, u64),
    cidrs: Vec<PoolCidr>,
    dry_run: DryRun,
) -> Result<(), CliError> {
    let patch = json!({ "cidrs": cidrs });
    let answer = context
        .writer(dry_run)
        .pool_edit(context.tenant()?, name, &patch, Some(revision))
        .await?;
    pool_notes::warn_of_next_hop(&answer.body);
    print_edit_result(context, "pool", &answer, dry_run)
}

pub(super) async fn set_pool_draining(
    context: &Context,
    name: &Name,
    drain: bool,
    dry_run: DryRun,
) -> Result<(), CliError> {
    let patch = json!({ "drain": drain });
    let client = context.writer(dry_run);
    let answer = client
        .pool_edit(context.tenant()?, name, &patch, None)
        .await?;
    print_edit_result(context, "pool", &answer, dry_run)
}

pub(super) async fn claim_edit(context: &Context, edit: &ClaimEdit) -> Result<(), CliError> {
    let mut patch = metadata_patch(&edit.about);
    for (field, seconds) in [("ttlSeconds", edit.ttl), ("graceSeconds", edit.grace)] {
        insert_if_some(&mut patch, field, seconds.map(|seconds| seconds.0));
    }
    insert_if_some(&mut patch, "reclaimPolicy", word(edit.reclaim_policy));
    insert_if_some(&mut patch, "router", edit.router);
    insert_if_some(&mut patch, "inDhcpRange", edit.in_dhcp_range);
    insert_if_some(&mut patch, "manager", edit.manager.as_ref().map(|it| &it.0));
    for (key, value) in edit.host.labels(|key| patches_label(&patch, key))? {
        patch.entry("labels").or_insert(Value::Null)[key] = value.into();
    }
    if let Some(selector) = &edit.selector {
        require_changes(&patch)?;
        return claim_edit_by_selector(context, selector, &patch, edit.confirm).await;
    }
    let name = edit
        .name
        .as_ref()
        .expect("clap requires a name or a selector");
    let dry_run = edit.confirm.dry_run;
    let (client, tenant) = (context.writer(dry_run), context.tenant()?);
    let (answer, labels_before) = if edit.about.editor {
        require_no_field_flags(&patch)?;
        let shown = context.client.claim_show(tenant, name).await?.body;
        let send = |patch| async move { client.claim_edit(tenant, name, &patch).await };
        let answer = edit_in_editor(Kind::Claim, name, &shown, dry_run, send).await?;
        (answer, Some(shown.labels))
    } else {
        require_changes(&patch)?;
        (client.claim_edit(tenant, name, &patch).await?, None)
    };
    print_edit_result(context, "claim", &answer, dry_run)?;
    let is_set = |key: &str| match &labels_before {
        Some(before) => before.0.get(key) != answer.body.labels.0.get(key),
        None => patches_label(&patch, key),
    };
    warn_of_repeated_labels(context, &answer.body, is_set).await
}

/// Edits each claim that matches the selector, unless the claim has changed since it was listed. Stops if the cluster
/// becomes unavailable.
async fn claim_edit_by_selector(
    context: &Context,
    selector: &str,
    patch: &Map<String, Value>,
    flags: ConfirmFlags,
) -> Result<(), CliError> {
    let (client, tenant) = (context.writer(flags.dry_run), context.tenant()?);
    let claims = select_and_confirm(context, selector, "updated", flags).await?;
    let (mut edited, mut failed_names, mut failures) = (Vec::new(), Vec::new(), Vec::new());
    let progress = Progress::for_items(claims.len());
    for (index, claim) in claims.iter().enumerate() {
        progress.done(index);
        match client
            .claim_edit_if(tenant, &claim.name, patch, claim.revision)
            .await
        {
            Ok(answer) => edited.push(answer.body),
            Err(error) => {
                let stops = is_outage(&error);
                failed_names.push(&claim.name);
                failures.push(CliError::from(error));
                if stops {
                    break;
                }
            }
        }
    }
    progress.end();
    context.output.list(&edited, None)?;
    if let Some(first) = edited.first() {
        let done = if flags.dry_run.dry_run {
            "would be updated (dry run)"
        } else {
            "updated"
        };
        output::note(&format!("{} {done}", counted(edited.len(), "claim")));
        // Check only the first claim for a repeated label: all claims got the same value, and each check scans the
        // whole state.
        warn_of_repeated_labels(context, first, |key| patches_label(patch, key)).await?;
    }
    for (name, failure) in failed_names.iter().zip(&failures) {
        // Put the claim's name before the error, because the node's message does not name it. Ignore a failure to write
        // to stderr.
        let mut stderr = io::stderr().lock();
        write!(stderr, "claim {name}: ")
            .and_then(|()| failure.print(&mut stderr))
            .ok();
    }
    let untried = claims.len() - edited.len() - failures.len();
    require_no_failures(&failures, untried, claims.len())
}

fn patches_label(patch: &Map<String, Value>, key: &str) -> bool {
    patch.get("labels").and_then(|all| all.get(key)).is_some()
}

/// Warns if the claim got a DNS name or MAC address that is already in use. `is_set` returns whether the command has
/// set the label with the given key.
pub(super) async fn warn_of_repeated_labels(
    context: &Context,
    claim: &Claim,
    is_set: impl Fn(&str) -> bool,
) -> Result<(), CliError> {
    let (client, tenant) = (&context.client, context.tenant()?);
    for key in [DNS_NAME_LABEL, MAC_LABEL] {
        if is_set(key)
            && let Some(warning) = client.repeated_label_warning(tenant, claim, key).await
        {
            output::note(&format!("warning: {warning}"));
        }
    }
    Ok(())
}

pub(super) async fn class_edit(context: &Context, edit: &ClassEdit) -> Result<(), CliError> {
    let patch = edit.patch();
    let (client, tenant, name) = (context.writer(edit.dry_run), context.tenant()?, &edit.name);
    let answer = if edit.about.editor {
        require_no_field_flags(&patch)?;
        let shown = context.client.class_show(tenant, name).await?.body;
        let revision = Some(edit.if_revision.unwrap_or(shown.status.revision));
        let send = |patch| async move { client.class_edit(tenant, name, &patch, revision).await };
        edit_in_editor(Kind::Class, name, &shown, edit.dry_run, send).await?
    } else {
        require_changes(&patch)?;
        client
            .class_edit(tenant, name, &patch, edit.if_revision)
            .await?
    };
    print_edit_result(context, "class", &answer, edit.dry_run)
}

/// Opens the object `shown` in a text editor, and passes the user's changes to `send` as a merge patch.
async fn edit_in_editor<T: Serialize, F: Future<Output = Result<Answer<T>, client::Error>>>(
    kind: Kind,
    name: &Name,
    shown: &T,
    dry_run: DryRun,
    send: impl FnOnce(Map<String, Value>) -> F,
) -> Result<Answer<T>, CliError> {
    let shown = serde_json::to_value(shown).map_err(client::Error::Unwritable)?;
    let draft = EditorDraft::write_temp_file(kind, name.as_str(), &shown)?;
    let outcome = match draft.run_editor().await {
        Ok(patch) if patch.is_empty() => Err(CliError::Aborted),
        Ok(patch) => send(patch).await.map_err(CliError::from),
        Err(failure) => Err(failure),
    };
    draft.clean_up(outcome, dry_run)
}

/// Refuses `--editor` together with flags that change fields.
fn require_no_field_flags(patch: &Map<String, Value>) -> Result<(), CliError> {
    if patch.is_empty() {
        return Ok(());
    }
    let reason = "--editor cannot be combined with other changes";
    Err(CliError::Usage(reason.to_owned()))
}

/// Prints the result of an edit.
fn print_edit_result<T: Row>(
    context: &Context,
    kind: &str,
    answer: &Answer<T>,
    dry_run: DryRun,
) -> Result<(), CliError> {
    let name = answer.body.name();
    if dry_run.dry_run {
        output::note(&format!("{kind} {name} would be updated (dry run)"));
    } else {
        output::note(&format!("{kind} {name} updated"));
    }
    context.output.one(&answer.body)
}

fn require_changes(patch: &Map<String, Value>) -> Result<(), CliError> {
    if patch.is_empty() {
        return Err(CliError::Usage(
            "nothing to edit: specify at least one change".to_owned(),
        ));
    }
    Ok(())
}

//! `ipamctl apply` creates or updates the objects in manifest files; `ipamctl plan` shows what that would change.
//!
//! 1. A document is a merge patch of the existing object: an absent field stays, and a field that is `null` is reset.
//!    If there is no object, the document creates it. If a pool's document has different blocks, the pool is resized.
//! 2. Only the fields that differ from the object are sent. A value may differ only in spelling, so each edit is a dry
//!    run first, and is sent only if the result differs. A repeated apply therefore changes nothing.
//! 3. Pools are drained last, so that they still accept the claims in the same files.
//! 4. If one document fails, the other documents are still applied, but nothing is pruned. If the cluster is
//!    unavailable, the remaining documents are not tried.

use api::problem::Code;
use api::requests::{ClaimCreate, ClassCreate, PoolCreate, PoolResize, TenantCreate};
use api::views::Pool;
use client::{Answer, Client};
use ctl_core::context::Context;
use ctl_core::failure::{CliError, is_outage};
use ctl_core::manifest::{self, Key, Kind, ManifestDocument, Slice, resize};
use ctl_core::output;
use ctl_core::pool_notes;
use ctl_core::progress::Progress;
use ctl_core::vlans;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::apply_slices;
use super::apply_steps::{
    ApplyAction, ApplyStep, PlannedObjects, blocks_in_response, diff_objects,
};
use super::edit::warn_of_unusable_addresses;
use super::prune::{self, PruneTargets};
use crate::args::{ApplyArguments, ManifestFlags};

/// Applies the files, or shows what that would do.
pub(super) async fn run_apply_command(
    context: &Context,
    apply: &ApplyArguments,
) -> Result<(), CliError> {
    if apply.dry_run.dry_run {
        return run_plan_command(context, &apply.manifests).await;
    }
    let run = ApplyRun::new(context, &apply.manifests, false)?;
    run.apply_and_prune(&apply.manifests, apply.yes).await
}

/// Shows what applying the files would do.
pub(super) async fn run_plan_command(
    context: &Context,
    manifests: &ManifestFlags,
) -> Result<(), CliError> {
    let run = ApplyRun::new(context, manifests, true)?;
    run.apply_and_prune(manifests, true).await
}

struct ApplyRun<'a> {
    context: &'a Context,
    is_plan: bool,
    documents: Vec<ManifestDocument>,
    slices: Vec<Slice>,
    planned: PlannedObjects,
    steps: Vec<ApplyStep>,
    failures: Vec<CliError>,
    /// The number of documents and deletions that were not tried because the cluster became unavailable.
    untried_count: usize,
}

impl<'a> ApplyRun<'a> {
    fn new(
        context: &'a Context,
        manifests: &ManifestFlags,
        is_plan: bool,
    ) -> Result<Self, CliError> {
        let loaded = manifest::load(&manifests.files, context.settings.optional_tenant())?;
        // Refuse to prune if a file is empty. An empty file usually comes from a failed script, and its objects would
        // all be deleted.
        if manifests.prune && !loaded.empty.is_empty() {
            return Err(CliError::File(format!(
                "no document in {}: --prune would delete the objects that it described; if you intend that, delete the file or leave it out",
                loaded.empty.join(", ")
            )));
        }
        if manifests.prune && manifests.selector.is_none() && loaded.slices.is_empty() {
            let reason = "--prune needs --selector, unless the files have a SliceConfig";
            return Err(CliError::Usage(reason.to_owned()));
        }
        Ok(Self {
            context,
            is_plan,
            documents: loaded.documents,
            slices: loaded.slices,
            planned: PlannedObjects::default(),
            steps: Vec::new(),
            failures: Vec::new(),
            untried_count: 0,
        })
    }

    async fn apply_and_prune(
        mut self,
        manifests: &ManifestFlags,
        yes: bool,
    ) -> Result<(), CliError> {
        let targets = self.find_prune_targets(manifests).await?;
        targets.confirm(yes).await?;
        self.apply_documents().await;
        if self.failures.is_empty() {
            let count = targets.count();
            let outcomes = targets.delete(self.context, self.is_plan).await;
            self.untried_count = count - outcomes.len();
            for (key, outcome) in outcomes {
                match outcome {
                    Ok(()) => self.steps.push(ApplyStep::new(ApplyAction::Delete, &key)),
                    Err(error) => {
                        let text = format!("error: {key}: {error}");
                        output::note(&text);
                        self.record_failed_step(&key, error);
                    }
                }
            }
        } else if !targets.is_empty() {
            output::note("nothing was pruned, because some documents failed");
        }
        self.finish()
    }

    /// Finds the objects that `--prune` deletes. Also adapts the documents of each `SliceConfig` to the existing
    /// claims, and reports the Kubernetes clusters that have left a slice but are not pruned.
    async fn find_prune_targets(
        &mut self,
        manifests: &ManifestFlags,
    ) -> Result<PruneTargets, CliError> {
        let (client, mut departed) = (&self.context.client, Vec::new());
        for slice in &self.slices {
            departed.extend(apply_slices::compare_slice(client, slice, &mut self.documents).await?);
        }
        let targets = match &manifests.selector {
            Some(selector) => {
                let kept = self.documents.iter().map(|document| document.key.clone());
                prune::find_prune_targets(self.context, selector, kept.collect()).await?
            }
            None if manifests.prune => PruneTargets::of_clusters(&departed),
            None => PruneTargets::default(),
        };
        let flags = if manifests.prune {
            "--prune without --selector"
        } else {
            "--prune"
        };
        for cluster in departed.iter().filter(|it| !targets.contains(&it.claim)) {
            output::note(&format!("{}; {flags} releases it", cluster.description));
        }
        Ok(targets)
    }

    async fn apply_documents(&mut self) {
        let documents = std::mem::take(&mut self.documents);
        let progress = Progress::for_items(documents.len());
        let (slices, mut failed_slices) = (std::mem::take(&mut self.slices), Vec::<&Slice>::new());
        let mut drained = Vec::new();
        for (index, document) in documents.iter().enumerate() {
            progress.done(index);
            // Skip the claims of a slice whose pool failed to apply, because its clusters would get subnets of the
            // pool's old range or size.
            if failed_slices
                .iter()
                .any(|it| it.claims.contains(&document.key))
            {
                continue;
            }
            // Apply a drained pool without its drain first, and drain it at the end. A plan needs no second step, and
            // reports all differences at once.
            let open = document.undrained().filter(|_| !self.is_plan);
            match self.apply_document(open.as_ref().unwrap_or(document)).await {
                Ok(step) => {
                    if open.is_some() {
                        drained.push((self.steps.len(), document));
                    }
                    self.planned.record_step(document.key.clone(), &step);
                    self.steps.push(step);
                }
                Err(error) => {
                    let goes_on = !is_outage(&error);
                    self.report_failure(document, error, &progress);
                    if let Some(slice) = slices.iter().find(|it| it.pool == document.key) {
                        progress.note(&format!("no cluster of slice {} is added", slice.pool.name));
                        failed_slices.push(slice);
                    }
                    if !goes_on {
                        self.untried_count = documents.len() - index - 1;
                        break;
                    }
                }
            }
        }
        if self.untried_count > 0 {
            drained.clear();
        }
        for (index, document) in drained {
            match self.apply_document(document).await {
                Ok(drained) => {
                    if let Some(step) = self.steps.get_mut(index) {
                        step.merge(drained);
                    }
                }
                Err(error) => self.report_failure(document, error, &progress),
            }
        }
        progress.end();
    }

    async fn apply_document(
        &self,
        document: &ManifestDocument,
    ) -> Result<ApplyStep, client::Error> {
        let client = &self.context.client;
        let before = fetch_object(client, &document.key).await?;
        let plain = self
            .without_missing_class(document, before.as_ref())
            .await?;
        let document = plain.as_ref().unwrap_or(document);
        let Some(before) = before else {
            return self.create_or_plan_object(document).await;
        };
        manifest::milo::require_same_claim(&document.fields, &before)
            .map_err(|problem| client::Error::Refused(problem.into()))?;
        let patch = document.patch(&before);
        match resize::request(&patch, &before).filter(|_| document.key.kind == Kind::Pool) {
            Some(request) => {
                self.resize_and_update_pool(document, &request, before)
                    .await
            }
            None => self.update_object(document, before).await,
        }
    }

    /// Resizes a pool, and then edits it. The edit may be valid only after the resize, so a plan does not try it.
    async fn resize_and_update_pool(
        &self,
        document: &ManifestDocument,
        request: &PoolResize,
        before: Value,
    ) -> Result<ApplyStep, client::Error> {
        let (client, key, patch) = (&self.context.client, &document.key, document.patch(&before));
        // Before resizing, check with a dry run that the document describes this pool: its parent, space, family and
        // owner must match.
        let mut identity = patch.clone();
        identity
            .retain(|field, _| ["parent", "space", "family", "owner"].contains(&field.as_str()));
        patch_object(&client.with_dry_run(), key, &identity, &before).await?;
        let mut step = ApplyStep::new(ApplyAction::Change, key);
        if self.is_plan {
            match client
                .with_dry_run()
                .pool_resize(&key.tenant, &key.name, request)
                .await
            {
                Ok(preview) => {
                    let pool = preview
                        .body
                        .after
                        .into_iter()
                        .filter(|pool| pool.name == key.name);
                    step.blocks = pool
                        .flat_map(|pool| pool.cidrs)
                        .map(|one| one.cidr.to_string())
                        .collect();
                }
                Err(client::Error::Refused(problem))
                    if self.planned.explains_refusal(document, &problem) => {}
                Err(error) => return Err(error),
            }
            let shown = before.as_object().cloned().unwrap_or_default();
            step.changes = diff_objects(
                key.kind,
                &before,
                &key.kind.fields().merged(&shown, &patch).into(),
            );
            return Ok(step);
        }
        client.pool_resize(&key.tenant, &key.name, request).await?;
        let resized = self::response_to_json(client.pool_show(&key.tenant, &key.name).await)?;
        step.changes = diff_objects(key.kind, &before, &resized);
        step.blocks = blocks_in_response(&resized);
        let edit = self.update_object(document, resized.clone()).await?;
        if edit.action == ApplyAction::Unchanged {
            self.print_pool_notes(key, &step, resized).await;
        }
        step.merge(edit);
        Ok(step)
    }

    async fn update_object(
        &self,
        document: &ManifestDocument,
        before: Value,
    ) -> Result<ApplyStep, client::Error> {
        let (client, key, patch) = (&self.context.client, &document.key, document.patch(&before));
        // Skip the dry run for an empty patch, unless the name is an alias. A document cannot describe an alias, and
        // the node reports that by refusing even an empty edit.
        let would_be = if patch.is_empty() && before["status"]["aliasOf"].is_null() {
            before.clone()
        } else {
            match patch_object(&client.with_dry_run(), key, &patch, &before).await {
                Err(client::Error::Refused(problem))
                    if self.is_plan && self.planned.explains_refused_edit(document, &problem) =>
                {
                    let shown = before.as_object().cloned().unwrap_or_default();
                    key.kind.fields().merged(&shown, &patch).into()
                }
                answer => answer?,
            }
        };
        let changes = diff_objects(
            key.kind,
            &document.with_stated_marks(&before),
            &document.with_stated_marks(&would_be),
        );
        let mut step = ApplyStep::new(ApplyAction::Unchanged, key);
        if changes.is_empty() {
            step.blocks = blocks_in_response(&before);
            return Ok(step);
        }
        let after = if self.is_plan {
            would_be
        } else {
            patch_object(client, key, &patch, &before).await?
        };
        step.action = ApplyAction::Change;
        step.blocks = blocks_in_response(&after);
        step.changes = changes;
        self.print_pool_notes(key, &step, after).await;
        Ok(step)
    }

    /// Prints the notes and warnings that follow from a pool's edit or resize: former DHCP ranges, VLAN conflicts and
    /// unreachable next hops.
    async fn print_pool_notes(&self, key: &Key, step: &ApplyStep, after: Value) {
        let (Kind::Pool, Ok(pool)) = (key.kind, serde_json::from_value::<Pool>(after)) else {
            return;
        };
        if step.changed_fields().any(|field| field == "dhcpRanges") {
            pool_notes::print_former_dhcp_ranges(&pool);
        }
        if step.changed_fields().any(|field| field == "vlanDomain") {
            vlans::warn_of_domain(&self.context.client, &key.tenant, &pool).await;
        }
        if self.is_plan {
            pool_notes::warn_of_next_hop(&pool);
        } else {
            pool_notes::warn_of_next_hops_after_edit(&self.context.client, &key.tenant, &pool)
                .await;
        }
    }

    /// If the document is a claim of a class that was saved from a running Milo, and the class was not migrated,
    /// returns the document as a claim of its pool. Returns `None` if the document needs no change.
    async fn without_missing_class(
        &self,
        document: &ManifestDocument,
        before: Option<&Value>,
    ) -> Result<Option<ManifestDocument>, client::Error> {
        let Some((class, plain)) = document.without_class() else {
            return Ok(None);
        };
        if let Some(before) = before {
            return Ok(before.get("class").is_none().then_some(plain));
        }
        if self.planned.creates(&class)
            || fetch_object(&self.context.client, &class).await?.is_some()
        {
            return Ok(None);
        }
        output::note(&format!(
            "{}: there is no {class}, so it becomes a claim of its pool",
            document.key
        ));
        Ok(Some(plain))
    }

    /// Creates the document's object. A plan sends a dry run instead, and ignores a refusal that an earlier planned
    /// step explains, such as a pool that does not exist yet.
    async fn create_or_plan_object(
        &self,
        document: &ManifestDocument,
    ) -> Result<ApplyStep, client::Error> {
        let (client, key, request) = (&self.context.client, &document.key, document.creation());
        let mut step = ApplyStep::new(ApplyAction::Create, key);
        if !self.is_plan {
            step.blocks = blocks_in_response(&create_object(client, key, request).await?);
            return Ok(step);
        }
        match create_object(&client.with_dry_run(), key, request).await {
            Ok(shown) => {
                // Show the block in a plan only if the document names it. The next free block depends on the earlier
                // documents, which the plan has not applied.
                let creation = document.creation();
                if ["cidr", "cidrs"]
                    .iter()
                    .any(|field| !creation[*field].is_null())
                {
                    step.blocks = blocks_in_response(&shown);
                }
                Ok(step)
            }
            Err(client::Error::Refused(problem))
                if self.planned.explains_refusal(document, &problem) =>
            {
                Ok(step)
            }
            Err(error) => Err(error),
        }
    }

    fn report_failure(
        &mut self,
        document: &ManifestDocument,
        error: client::Error,
        progress: &Progress,
    ) {
        match &error {
            client::Error::Refused(problem) => {
                for error in manifest::errors(&document.location, &document.paths, problem) {
                    let text = format!(
                        "error: {} ({}): {}",
                        error.location, document.key, error.text
                    );
                    progress.note(&text);
                }
            }
            other => {
                let text = format!("error: {} ({}): {other}", document.location, document.key);
                progress.note(&text);
            }
        }
        self.record_failed_step(&document.key, error);
    }

    fn record_failed_step(&mut self, key: &Key, error: client::Error) {
        let mut step = ApplyStep::new(ApplyAction::Failed, key);
        step.code = error.code().map(str::to_owned);
        self.steps.push(step);
        self.failures.push(error.into());
    }

    fn finish(self) -> Result<(), CliError> {
        let of = |action| {
            self.steps
                .iter()
                .filter(|step| step.action == action)
                .count()
        };
        let [created, changed, unchanged, deleted, failed] = [
            ApplyAction::Create,
            ApplyAction::Change,
            ApplyAction::Unchanged,
            ApplyAction::Delete,
            ApplyAction::Failed,
        ]
        .map(of);
        self.context.output.list(&self.steps, None)?;
        let (created, changed, deleted) = if self.is_plan {
            (
                format!("{created} to create"),
                format!("{changed} to change"),
                format!("{deleted} to delete"),
            )
        } else {
            (
                format!("{created} created"),
                format!("{changed} changed"),
                format!("{deleted} deleted"),
            )
        };
        output::note(&format!(
            "{created}, {changed}, {unchanged} unchanged, {deleted}, {failed} failed"
        ));
        let total = self.steps.len() + self.untried_count;
        match (self.failures.first(), self.untried_count) {
            (None, _) => Ok(()),
            (Some(first), 0) => Err(CliError::Several {
                failed,
                total,
                code: first.exit_code(),
            }),
            (Some(_), untried) => Err(CliError::Stopped { untried, total }),
        }
    }
}

/// Reads the object `key` from the cluster. Returns `None` if it does not exist.
async fn fetch_object(client: &Client, key: &Key) -> Result<Option<Value>, client::Error> {
    let shown = match key.kind {
        Kind::Tenant => response_to_json(client.tenant_show(&key.name).await),
        Kind::Class => response_to_json(client.class_show(&key.tenant, &key.name).await),
        Kind::Pool => response_to_json(client.pool_show(&key.tenant, &key.name).await),
        Kind::Claim => response_to_json(client.claim_show(&key.tenant, &key.name).await),
    };
    let missing = [
        Code::TenantNotFound,
        Code::ClassNotFound,
        Code::PoolNotFound,
        Code::ClaimNotFound,
    ];
    match shown {
        Ok(shown) => Ok(Some(shown)),
        Err(client::Error::Refused(problem))
            if problem
                .known_code()
                .is_some_and(|code| missing.contains(&code)) =>
        {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

async fn create_object(client: &Client, key: &Key, fields: Value) -> Result<Value, client::Error> {
    match key.kind {
        Kind::Tenant => response_to_json(
            client
                .tenant_create(&deserialize_request::<TenantCreate>(fields)?)
                .await,
        ),
        Kind::Class => {
            let class = deserialize_request::<ClassCreate>(fields)?;
            response_to_json(client.class_create(&key.tenant, &class).await)
        }
        Kind::Pool => {
            let pool = deserialize_request::<PoolCreate>(fields)?;
            let made = client.pool_create(&key.tenant, &pool).await?;
            if pool.gateway.is_some() {
                warn_of_unusable_addresses(&made.body);
            }
            pool_notes::warn_of_next_hop(&made.body);
            pool_notes::warn_if_created_closed(&made);
            response_to_json(Ok(made))
        }
        Kind::Claim => {
            let claim = deserialize_request::<ClaimCreate>(fields)?;
            response_to_json(client.claim_create(&key.tenant, &claim).await)
        }
    }
}

/// Sends a merge patch. A pool or class is patched only if it has not changed since it was read.
async fn patch_object(
    client: &Client,
    key: &Key,
    patch: &Map<String, Value>,
    before: &Value,
) -> Result<Value, client::Error> {
    match key.kind {
        Kind::Tenant => response_to_json(client.tenant_edit(&key.name, patch).await),
        Kind::Class => {
            let revision = before["status"]["revision"].as_u64();
            response_to_json(
                client
                    .class_edit(&key.tenant, &key.name, patch, revision)
                    .await,
            )
        }
        Kind::Pool => {
            let revision = before["status"]["revision"].as_u64();
            response_to_json(
                client
                    .pool_edit(&key.tenant, &key.name, patch, revision)
                    .await,
            )
        }
        Kind::Claim => response_to_json(client.claim_edit(&key.tenant, &key.name, patch).await),
    }
}

fn deserialize_request<T: DeserializeOwned>(fields: Value) -> Result<T, client::Error> {
    serde_json::from_value(fields).map_err(client::Error::Unwritable)
}

fn response_to_json<T: Serialize>(
    answer: Result<Answer<T>, client::Error>,
) -> Result<Value, client::Error> {
    serde_json::to_value(answer?.body).map_err(client::Error::Unwritable)
}

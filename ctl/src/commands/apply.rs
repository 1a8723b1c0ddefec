//! `ipamctl apply` creates or updates the objects in manifest files; `ipamctl plan` shows what that would change.
//!
//! 1. A document is a merge patch of the existing object: an absent field stays, one that is `null` is reset. If there is no
//!    object, the document creates it.
//! 2. The node decides whether something differs: each edit is a dry run first, and is sent only if the result differs. So a
//!    repeated apply changes nothing.
//! 3. Pools are drained last, so that they take the claims of the same files.
//! 4. If one document fails, the others are still applied, but nothing is pruned. If the cluster is unavailable, the rest is not
//!    tried.

use api::problem::Code;
use api::requests::{ClaimCreate, ClassCreate, PoolCreate, TenantCreate};
use client::{Answer, Client};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::apply_steps::{Action, Planned, Step, blocks, differences};
use super::edit::warn_of_unusable;
use super::prune;
use crate::args::{Apply, Manifests};
use crate::context::Context;
use crate::failure::{Failure, is_outage};
use crate::manifest::{self, Document, Key, Kind};
use crate::output;
use crate::progress::Progress;

/// Applies the files, or shows what that would do.
pub(super) async fn run(context: &Context, apply: &Apply) -> Result<(), Failure> {
    if apply.dry_run.dry_run {
        return plan(context, &apply.manifests).await;
    }
    let run = Run::new(context, &apply.manifests, false)?;
    run.all(&apply.manifests, apply.yes).await
}

/// Shows what applying the files would do.
pub(super) async fn plan(context: &Context, manifests: &Manifests) -> Result<(), Failure> {
    let run = Run::new(context, manifests, true)?;
    run.all(manifests, true).await
}

struct Run<'a> {
    context: &'a Context,
    only_plans: bool,
    documents: Vec<Document>,
    planned: Planned,
    steps: Vec<Step>,
    failures: Vec<Failure>,
    /// Documents that were not tried because the cluster became unavailable.
    untried: usize,
}

impl<'a> Run<'a> {
    fn new(context: &'a Context, manifests: &Manifests, only_plans: bool) -> Result<Self, Failure> {
        let loaded = manifest::load(&manifests.files, context.settings.stated_tenant())?;
        // An empty file usually comes from a failed script, so its objects must not be pruned.
        if manifests.prune && !loaded.empty.is_empty() {
            return Err(Failure::File(format!(
                "no document in {}: --prune would delete the objects that it described; if you intend that, delete the file or leave it out",
                loaded.empty.join(", ")
            )));
        }
        Ok(Self {
            context,
            only_plans,
            documents: loaded.documents,
            planned: Planned::default(),
            steps: Vec::new(),
            failures: Vec::new(),
            untried: 0,
        })
    }

    async fn all(mut self, manifests: &Manifests, yes: bool) -> Result<(), Failure> {
        let doomed = match &manifests.selector {
            None => prune::PruneCandidate::default(),
            Some(selector) => {
                let kept = self.documents.iter().map(|document| document.key.clone());
                let doomed = prune::find(self.context, selector, kept.collect()).await?;
                doomed.confirm(yes).await?;
                doomed
            }
        };
        self.documents().await;
        if self.failures.is_empty() {
            let count = doomed.count();
            let outcomes = doomed.delete(self.context, self.only_plans).await;
            self.untried = count - outcomes.len();
            for (key, outcome) in outcomes {
                match outcome {
                    Ok(()) => self.steps.push(Step::new(Action::Delete, &key)),
                    Err(error) => {
                        let text = format!("error: {key}: {error}");
                        output::note(&text);
                        self.note_failure(&key, error);
                    }
                }
            }
        } else if !doomed.is_empty() {
            output::note("nothing was pruned, because some documents failed");
        }
        self.finish()
    }

    async fn documents(&mut self) {
        let documents = std::mem::take(&mut self.documents);
        let progress = Progress::of_things(documents.len());
        let mut drained = Vec::new();
        for (index, document) in documents.iter().enumerate() {
            progress.done(index);
            // A plan reports all differences at once.
            let open = document.undrained().filter(|_| !self.only_plans);
            match self.one(open.as_ref().unwrap_or(document)).await {
                Ok(step) => {
                    if open.is_some() {
                        drained.push((index, document));
                    }
                    self.planned.note(document.key.clone(), &step);
                    self.steps.push(step);
                }
                Err(error) => {
                    let goes_on = !is_outage(&error);
                    self.failed(document, error, &progress);
                    if !goes_on {
                        self.untried = documents.len() - index - 1;
                        break;
                    }
                }
            }
        }
        if self.untried > 0 {
            drained.clear();
        }
        for (index, document) in drained {
            match self.one(document).await {
                Ok(drained) => {
                    if let Some(step) = self.steps.get_mut(index) {
                        step.is_also(drained);
                    }
                }
                Err(error) => self.failed(document, error, &progress),
            }
        }
        progress.end();
    }

    async fn one(&self, document: &Document) -> Result<Step, client::Error> {
        let client = &self.context.client;
        let before = show(client, &document.key).await?;
        let plain = self.as_claim_of_pool(document, before.as_ref()).await?;
        let document = plain.as_ref().unwrap_or(document);
        let Some(before) = before else {
            return self.create(document).await;
        };
        manifest::milo::require_same_claim(&document.fields, &before)
            .map_err(|problem| client::Error::Refused(problem.into()))?;
        let would_be = edit(&client.with_dry_run(), document, &before).await?;
        let changes = differences(&before, &would_be);
        let mut step = Step::new(Action::Unchanged, &document.key);
        if changes.is_empty() {
            step.blocks = blocks(&before);
            return Ok(step);
        }
        let after = if self.only_plans {
            would_be
        } else {
            edit(client, document, &before).await?
        };
        step.action = Action::Change;
        step.blocks = blocks(&after);
        step.changes = changes;
        Ok(step)
    }

    /// A block from a running Milo becomes a claim of its pool if its class was not migrated.
    async fn as_claim_of_pool(
        &self,
        document: &Document,
        before: Option<&Value>,
    ) -> Result<Option<Document>, client::Error> {
        let Some((class, plain)) = document.without_class() else {
            return Ok(None);
        };
        if let Some(before) = before {
            return Ok(before.get("class").is_none().then_some(plain));
        }
        if self.planned.makes(&class) || show(&self.context.client, &class).await?.is_some() {
            return Ok(None);
        }
        output::note(&format!(
            "{}: there is no {class}, so it becomes a claim of its pool",
            document.key
        ));
        Ok(Some(plain))
    }

    /// In a plan, a request that depends on an object that is only planned is not sent to the node.
    async fn create(&self, document: &Document) -> Result<Step, client::Error> {
        let mut step = Step::new(Action::Create, &document.key);
        if !self.only_plans {
            step.blocks = blocks(&create(&self.context.client, document).await?);
            return Ok(step);
        }
        match create(&self.context.client.with_dry_run(), document).await {
            Ok(shown) => {
                // The next free block depends on the earlier documents.
                let creation = document.creation();
                if ["cidr", "cidrs"]
                    .iter()
                    .any(|field| !creation[*field].is_null())
                {
                    step.blocks = blocks(&shown);
                }
                Ok(step)
            }
            Err(client::Error::Refused(problem)) if self.planned.explains(document, &problem) => {
                Ok(step)
            }
            Err(error) => Err(error),
        }
    }

    fn failed(&mut self, document: &Document, error: client::Error, progress: &Progress) {
        match &error {
            client::Error::Refused(problem) => {
                for fault in manifest::faults(&document.place, &document.paths, problem) {
                    let text = format!("error: {} ({}): {}", fault.place, document.key, fault.text);
                    progress.note(&text);
                }
            }
            other => {
                let text = format!("error: {} ({}): {other}", document.place, document.key);
                progress.note(&text);
            }
        }
        self.note_failure(&document.key, error);
    }

    fn note_failure(&mut self, key: &Key, error: client::Error) {
        let mut step = Step::new(Action::Failed, key);
        step.code = error.code().map(str::to_owned);
        self.steps.push(step);
        self.failures.push(error.into());
    }

    fn finish(self) -> Result<(), Failure> {
        let of = |action| {
            self.steps
                .iter()
                .filter(|step| step.action == action)
                .count()
        };
        let [created, changed, unchanged, deleted, failed] = [
            Action::Create,
            Action::Change,
            Action::Unchanged,
            Action::Delete,
            Action::Failed,
        ]
        .map(of);
        self.context.output.list(&self.steps, None)?;
        let (created, changed, deleted) = if self.only_plans {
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
        let total = self.steps.len() + self.untried;
        match (self.failures.first(), self.untried) {
            (None, _) => Ok(()),
            (Some(first), 0) => Err(Failure::Several {
                failed,
                total,
                code: first.exit_code(),
            }),
            (Some(_), untried) => Err(Failure::Stopped { untried, total }),
        }
    }
}

/// The current object, or `None` if it does not exist.
async fn show(client: &Client, key: &Key) -> Result<Option<Value>, client::Error> {
    let shown = match key.kind {
        Kind::Tenant => document(client.tenant_show(&key.name).await),
        Kind::Class => document(client.class_show(&key.tenant, &key.name).await),
        Kind::Pool => document(client.pool_show(&key.tenant, &key.name).await),
        Kind::Claim => document(client.claim_show(&key.tenant, &key.name).await),
    };
    let missing = [
        Code::TenantNotFound,
        Code::ClassNotFound,
        // A node of 0.2.0 has no route for classes.
        Code::NotFound,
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

async fn create(client: &Client, asked: &Document) -> Result<Value, client::Error> {
    let (key, fields) = (&asked.key, asked.creation());
    match key.kind {
        Kind::Tenant => document(client.tenant_create(&read::<TenantCreate>(fields)?).await),
        Kind::Class => {
            let class = read::<ClassCreate>(fields)?;
            document(client.class_create(&key.tenant, &class).await)
        }
        Kind::Pool => {
            let pool = read::<PoolCreate>(fields)?;
            let made = client.pool_create(&key.tenant, &pool).await;
            if let (Ok(made), true) = (&made, pool.gateway.is_some()) {
                warn_of_unusable(&made.body);
            }
            document(made)
        }
        Kind::Claim => {
            let claim = read::<ClaimCreate>(fields)?;
            document(client.claim_create(&key.tenant, &claim).await)
        }
    }
}

/// Sends the document as a merge patch. A pool is patched only if it has not changed since it was read.
async fn edit(client: &Client, asked: &Document, before: &Value) -> Result<Value, client::Error> {
    let (key, patch) = (&asked.key, &asked.patch(before));
    match key.kind {
        Kind::Tenant => document(client.tenant_edit(&key.name, patch).await),
        Kind::Class => {
            let revision = before["status"]["revision"].as_u64();
            document(
                client
                    .class_edit(&key.tenant, &key.name, patch, revision)
                    .await,
            )
        }
        Kind::Pool => {
            let revision = before["status"]["revision"].as_u64();
            document(
                client
                    .pool_edit(&key.tenant, &key.name, patch, revision)
                    .await,
            )
        }
        Kind::Claim => document(client.claim_edit(&key.tenant, &key.name, patch).await),
    }
}

fn read<T: DeserializeOwned>(fields: Value) -> Result<T, client::Error> {
    serde_json::from_value(fields).map_err(client::Error::Unwritable)
}

fn document<T: Serialize>(
    answer: Result<Answer<T>, client::Error>,
) -> Result<Value, client::Error> {
    serde_json::to_value(answer?.body).map_err(client::Error::Unwritable)
}

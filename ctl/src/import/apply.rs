//! The last stage of an import: creates the pools, and sends the claims in batches whose rows succeed or fail independently.

use std::collections::{BTreeMap, BTreeSet};

use allocator::command::BATCH_OPERATIONS_MAX;
use allocator::name::Name;
use allocator::prefix::Prefix;
use api::Problem;
use api::plural::counted;
use api::problem::Code;
use api::requests::{Batch, BatchOperation, ClaimCreate, ClassCreate, PoolCreate};
use api::views::{Claim, Pool};
use client::Client;
use serde_json::{Map, Value, json};
use tokio::task::JoinSet;

use super::plan::Plan;
use super::report::{Outcome, Report};
use super::sanitize_names::{WRITTEN_NAME, behind_name};
use super::step::{RowRef, Step, is_name_of_row};
use super::{exported_pool, split};
use crate::args::Import;
use crate::context::Context;
use crate::failure::Failure;

/// Batches in flight, so that the nodes process one while the next is read.
const BATCHES_MAX: usize = 4;
/// A batch is sent before its body can exceed the server's limit of 1 MiB.
const BATCH_BYTES_MAX: usize = 768 << 10;
/// The number of rows that a dry run describes individually.
const DRY_TOLD_MAX: u64 = 1_000;
/// The maximum number of notes that are printed.
const NOTES_MAX: u64 = 100;

/// `ipamctl import`.
pub(crate) async fn run(context: &Context, import: &Import) -> Result<(), Failure> {
    apply(context, import, Plan::new(context, import).await?, &|_| {}).await
}

/// Carries out a plan, and prints the counts. `mark` may change each claim before it is sent.
pub(crate) async fn apply<'a>(
    context: &'a Context,
    import: &'a Import,
    plan: Plan<'a>,
    mark: &dyn Fn(&mut ClaimCreate),
) -> Result<(), Failure> {
    let mut run = Run {
        context,
        import,
        client: context.writer(import.dry_run),
        report: Report::new(import.report.as_deref())?,
        plan,
        planned: BTreeSet::new(),
        planned_classes: BTreeSet::new(),
        new_pools: BTreeMap::new(),
        drained: Vec::new(),
        batch: Pending::default(),
        sent: JoinSet::new(),
        told: 0,
        notes: 0,
    };
    let outcome = run.all(mark).await;
    let outcome = outcome.and(run.drain().await);
    run.plan.progress.end();
    run.sum_up();
    context.output.list(&[run.report.counts()], None)?;
    let refused = run.report.end();
    outcome.and(refused)
}

/// Claims that wait to be sent.
#[derive(Debug, Default)]
struct Pending {
    places: Vec<RowRef>,
    claims: Vec<ClaimCreate>,
    bytes: usize,
}

/// A batch that was sent, and its answer.
type Sent = (
    Vec<RowRef>,
    Batch,
    Result<Vec<api::views::BatchResult>, client::Error>,
);

struct Run<'a> {
    context: &'a Context,
    import: &'a Import,
    client: Client,
    report: Report,
    plan: Plan<'a>,
    /// Pools that exist only in a dry run, so the node cannot be asked about them.
    planned: BTreeSet<String>,
    /// Classes that exist only in a dry run.
    planned_classes: BTreeSet<String>,
    /// The pools that this run has created.
    new_pools: BTreeMap<String, Pool>,
    /// New pools that are drained once they have their claims.
    drained: Vec<Name>,
    batch: Pending,
    sent: JoinSet<Sent>,
    /// The number of rows that a dry run has described.
    told: u64,
    notes: u64,
}

impl Run<'_> {
    async fn all(&mut self, mark: &dyn Fn(&mut ClaimCreate)) -> Result<(), Failure> {
        // If reading a file fails midway, the earlier rows are still imported.
        let read = loop {
            match self.plan.next().await {
                Ok(Some(Step::Claim {
                    place,
                    mut claim,
                    bytes,
                })) => {
                    mark(&mut claim);
                    self.add(place, *claim, bytes).await?;
                }
                Ok(Some(Step::Pool { place, pool })) => self.make_pool(&place, &pool).await?,
                Ok(Some(Step::Class { place, class })) => self.make_class(&place, &class).await?,
                Ok(Some(step)) => self.record(step)?,
                Ok(None) => break Ok(()),
                Err(failure) => break Err(failure),
            }
        };
        self.send().await?;
        while !self.sent.is_empty() {
            self.answered().await?;
        }
        read
    }

    /// A step that needs no request.
    fn record(&mut self, step: Step) -> Result<(), Failure> {
        match step {
            Step::Exists(place) => self.report.count(&place, Outcome::Unchanged),
            Step::Skipped {
                place,
                reason,
                detail,
            } if !place.is_implied => {
                self.tell(&place, &format!("skipped: {reason}"));
                self.report
                    .skipped(&place, &reason, detail.as_deref(), &self.plan.progress)?;
            }
            Step::Refused {
                place,
                code,
                detail,
                exit_code,
            } => {
                self.report
                    .refused(&place, &code, &detail, exit_code, &self.plan.progress)?;
            }
            Step::Note(text) => self.note(&text),
            Step::Skipped { .. } | Step::Class { .. } | Step::Pool { .. } | Step::Claim { .. } => {}
        }
        Ok(())
    }

    fn note(&mut self, text: &str) {
        self.notes += 1;
        if self.notes <= NOTES_MAX {
            self.plan.progress.note(text);
        } else if self.notes == NOTES_MAX + 1 {
            self.plan.progress.note("further notes are not shown");
        }
    }

    fn sum_up(&self) {
        let (pools, reservations) = self.report.implied;
        let verb = if self.import.dry_run.dry_run {
            "would be created"
        } else {
            "created"
        };
        let implied = [
            (pools, "pool", "subnets"),
            (reservations, "reservation", "addresses"),
        ];
        for (count, kind, what) in implied.into_iter().filter(|(count, ..)| *count > 0) {
            let count = counted(count, kind);
            self.plan.progress.note(&format!(
                "{count} {verb} for {what} that have no rows of their own"
            ));
        }
        for line in self.report.reasons() {
            self.plan.progress.note(&line);
        }
    }

    async fn make_class(&mut self, place: &RowRef, class: &ClassCreate) -> Result<(), Failure> {
        match self
            .client
            .class_create(self.context.tenant()?, class)
            .await
        {
            Ok(answer) if answer.is_new() => {}
            Ok(_) => {
                self.report.count(place, Outcome::Unchanged);
                return Ok(());
            }
            Err(client::Error::Refused(_)) if self.is_planned(class.parent.as_ref()) => {}
            Err(client::Error::Refused(problem)) => return self.refuse(place, &problem),
            Err(error) => return Err(error.into()),
        }
        self.report.count(place, Outcome::Created);
        if self.import.dry_run.dry_run {
            self.tell(place, &format!("would be class {}", class.name));
            self.planned_classes.insert(class.name.clone());
        }
        Ok(())
    }

    /// Whether the class exists only in a dry run.
    fn is_planned(&self, class: Option<&String>) -> bool {
        class.is_some_and(|class| self.planned_classes.contains(class))
    }

    async fn make_pool(&mut self, place: &RowRef, pool: &PoolCreate) -> Result<(), Failure> {
        let is_dry = self.import.dry_run.dry_run;
        let has_planned_parent = pool
            .parent
            .as_ref()
            .is_some_and(|parent| self.planned.contains(&parent.name));
        let (client, tenant) = (&self.client, self.context.tenant()?);
        let answer = match &pool.parent {
            Some(parent) if !place.networks.is_empty() => {
                let parent = self.new_pools.get(&parent.to_string()).filter(|_| !is_dry);
                exported_pool::create(client, tenant, (pool, &place.networks), parent).await
            }
            _ => client.pool_create(tenant, pool).await,
        };
        if !is_dry {
            self.plan.pools_changed();
        }
        match answer {
            Ok(answer) if answer.is_new() => {
                if let (None, Some(gateway), [_, ..]) =
                    (&pool.gateway, &answer.body.gateway, &*place.networks)
                {
                    let (at, why) = (place.at(), "as in resolvedCidrs, instead of inheriting");
                    self.note(&format!(
                        "{at}: {} gets gateway {gateway}, {why}",
                        pool.name
                    ));
                }
                self.new_pools.insert(pool.name.clone(), answer.body);
            }
            Ok(_) => {
                self.report.count(place, Outcome::Unchanged);
                return Ok(());
            }
            Err(client::Error::Refused(problem))
                if has_planned_parent && problem.known_code() == Some(Code::PoolNotFound) => {}
            Err(client::Error::Refused(problem))
                if self.is_planned(pool.carved_for.as_ref())
                    && problem.known_code() == Some(Code::ClassNotFound) => {}
            Err(client::Error::Refused(problem)) => {
                self.plan.pool_refused(&pool.name);
                if !place.is_implied {
                    return self.refuse(place, &problem);
                }
                // Its hosts go to the pool around it, or are refused themselves.
                self.note(&format!(
                    "{}: pool {} is not created: {}",
                    place.at(),
                    pool.name,
                    problem.detail
                ));
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        }
        self.report.count(place, Outcome::Created);
        self.report.implied.0 += u64::from(place.is_implied);
        if is_dry {
            let blocks = pool.cidrs.iter().map(|one| one.cidr.as_str());
            let blocks: Vec<&str> = blocks.chain(pool.cidr.as_deref()).collect();
            self.tell(
                place,
                &format!("{} would be pool {}", blocks.join(" "), pool.name),
            );
            self.planned.insert(pool.name.clone());
        } else if let (true, Ok(name)) = (pool.drain, Name::new(&pool.name)) {
            self.set_drain(&name, &json!({ "drain": false })).await?;
            self.drained.push(name);
        }
        Ok(())
    }

    async fn drain(&mut self) -> Result<(), Failure> {
        for pool in std::mem::take(&mut self.drained) {
            self.set_drain(&pool, &json!({ "drain": true })).await?;
        }
        Ok(())
    }

    async fn set_drain(&self, pool: &Name, patch: &Value) -> Result<(), Failure> {
        self.client
            .pool_edit(self.context.tenant()?, pool, patch, None)
            .await?;
        Ok(())
    }

    /// Describes a row's result in a dry run.
    fn tell(&mut self, place: &RowRef, what: &str) {
        if !self.import.dry_run.dry_run {
            return;
        }
        self.told += 1;
        if self.told <= DRY_TOLD_MAX {
            let text = format!("{}: {what}", place.at());
            self.plan.progress.note(&text);
        } else if self.told == DRY_TOLD_MAX + 1 {
            self.plan.progress.note("further rows are only counted");
        }
    }

    fn created(&mut self, place: &RowRef) {
        self.report.count(place, Outcome::Created);
        self.report.implied.1 += u64::from(place.is_implied);
        if self.import.dry_run.dry_run {
            let RowRef { name, cidr, .. } = place;
            self.tell(place, &format!("{cidr} would be claim {name}"));
        }
    }

    async fn add(
        &mut self,
        place: RowRef,
        claim: ClaimCreate,
        bytes: usize,
    ) -> Result<(), Failure> {
        // A dry run cannot ask a pool that does not exist.
        let pool = claim.pool.as_ref().filter(|pool| pool.tenant.is_none());
        if pool.is_some_and(|pool| self.planned.contains(&pool.name))
            || self.is_planned(claim.class.as_ref())
        {
            self.created(&place);
            return Ok(());
        }
        let full = self.batch.claims.len() >= BATCH_OPERATIONS_MAX;
        if full || self.batch.bytes + bytes > BATCH_BYTES_MAX {
            self.send().await?;
        }
        self.batch.places.push(place);
        self.batch.claims.push(claim);
        self.batch.bytes += bytes;
        Ok(())
    }

    /// Sends the pending claims as soon as another batch may be in flight.
    async fn send(&mut self) -> Result<(), Failure> {
        let Pending { places, claims, .. } = std::mem::take(&mut self.batch);
        if claims.is_empty() {
            return Ok(());
        }
        while self.sent.len() >= BATCHES_MAX {
            self.answered().await?;
        }
        let operations = claims.into_iter().map(|claim| BatchOperation {
            create_claim: Some(claim),
            release_claim: None,
        });
        let batch = Batch {
            atomic: false,
            operations: operations.collect(),
        };
        let (client, tenant) = (self.client.clone(), self.context.tenant()?.clone());
        self.sent.spawn(async move {
            let answer = client.batch_apply(&tenant, &batch).await;
            (places, batch, answer.map(|answer| answer.body.results))
        });
        Ok(())
    }

    /// Waits for the response to one batch. If the whole batch failed, the import ends; it can safely be run again.
    async fn answered(&mut self) -> Result<(), Failure> {
        let Some(sent) = self.sent.join_next().await else {
            return Ok(());
        };
        let (places, batch, results) =
            sent.map_err(|error| Failure::File(format!("a batch was interrupted: {error}")))?;
        let results = match results {
            Ok(results) => results,
            Err(error) => {
                if let Some(at) = places.first().map(RowRef::at) {
                    self.plan.progress.note(&format!(
                        "stopped at {at}; run the same command again to continue"
                    ));
                }
                return Err(error.into());
            }
        };
        if results.len() < places.len() {
            let (rows, answers) = (places.len(), results.len());
            let rows = counted(rows, "row");
            let reason = format!("a node gave {answers} answers for {rows}");
            return Err(Failure::File(reason));
        }
        let claims = batch
            .operations
            .into_iter()
            .map(|operation| operation.create_claim);
        for ((place, claim), result) in places.iter().zip(claims).zip(results) {
            match (result.problem, result.body, claim) {
                (Some(problem), _, _) if is_the_same(place, &problem) => {
                    self.report.count(place, Outcome::Unchanged);
                }
                (Some(problem), _, Some(claim)) => {
                    self.refused_or_renamed(place, claim, &problem).await?;
                }
                (Some(problem), _, None) => self.refuse(place, &problem)?,
                (None, _, _) if result.status == 201 => {
                    self.created(place);
                }
                (None, Some(mut there), Some(claim)) => {
                    if result.abridged {
                        *there = (self.client.claim_show(self.context.tenant()?, &there.name))
                            .await?
                            .body;
                    }
                    self.compare(place, &claim, &there).await?;
                }
                (None, _, _) => self.report.count(place, Outcome::Unchanged),
            }
        }
        Ok(())
    }

    /// A sheet's row may already exist under another name, or its name may belong to another host.
    async fn refused_or_renamed(
        &mut self,
        place: &RowRef,
        mut claim: ClaimCreate,
        problem: &Problem,
    ) -> Result<(), Failure> {
        let Some(name) = other_name(place, problem) else {
            let tenant = self.context.tenant()?;
            if place.is_of_sheet
                && split::around_host(&self.client, tenant, &claim, problem).await?
            {
                self.created(place);
                return Ok(());
            }
            return self.refuse(place, problem);
        };
        // The original name is kept as an annotation if it differs.
        let annotations = &mut claim.annotations.0;
        let written = annotations.remove(WRITTEN_NAME);
        let written = written.unwrap_or_else(|| place.name.clone());
        if written != name.as_str() {
            annotations.insert(WRITTEN_NAME.to_owned(), written);
        }
        let mut renamed = place.clone();
        renamed.name = name.to_string();
        match self.there(&name).await? {
            Some(there) if there.status.allocated_cidr.to_string() == place.cidr => {
                return self.compare(&renamed, &claim, &there).await;
            }
            Some(_) => return self.refuse(place, problem),
            None => {}
        }
        let called = Name::new(&place.name).ok();
        let called = match &called {
            Some(called) => self.there(called).await?,
            None => None,
        };
        let is_another =
            called.is_some_and(|there| there.status.allocated_cidr.to_string() != place.cidr);
        if !is_another {
            return self.refuse(place, problem);
        }
        claim.name = Some(name.to_string());
        let tenant = self.context.tenant()?.clone();
        match self.client.claim_create(&tenant, &claim).await {
            Ok(_) => {
                let why = format!("{} has another address already", place.name);
                let text = format!("{}: {why}; this one is called {name}", place.at());
                self.plan.progress.note(&text);
                self.created(&renamed);
                Ok(())
            }
            Err(client::Error::Refused(problem)) => self.refuse(&renamed, &problem),
            Err(error) => Err(error.into()),
        }
    }

    /// The claim of that name, if there is one.
    async fn there(&self, name: &Name) -> Result<Option<Claim>, Failure> {
        let tenant = self.context.tenant()?;
        match self.client.claim_show(tenant, name).await {
            Ok(answer) => Ok(Some(answer.body)),
            Err(client::Error::Refused(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Compares an existing claim with its row, which the node does not do.
    async fn compare(
        &mut self,
        place: &RowRef,
        asked: &ClaimCreate,
        there: &Claim,
    ) -> Result<(), Failure> {
        let patch = patch(asked, there);
        if patch.is_empty() || place.is_implied {
            self.report.count(place, Outcome::Unchanged);
            return Ok(());
        }
        if !self.import.update {
            let fields: Vec<&str> = patch.keys().map(String::as_str).collect();
            return self
                .report
                .different(place, &fields.join(" and "), &self.plan.progress);
        }
        let tenant = self.context.tenant()?.clone();
        match self.client.claim_edit(&tenant, &there.name, &patch).await {
            Ok(_) => self.report.count(place, Outcome::Changed),
            Err(client::Error::Refused(problem)) => self.refuse(place, &problem)?,
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    fn refuse(&mut self, place: &RowRef, problem: &Problem) -> Result<(), Failure> {
        self.record(Step::refused(place.clone(), problem))
    }
}

/// The differences between a claim and its row, as a merge patch. Fields that the row omits are unchanged.
fn patch(asked: &ClaimCreate, there: &Claim) -> Map<String, Value> {
    let mut patch = Map::new();
    let maps = [
        ("labels", &asked.labels, &there.labels),
        ("annotations", &asked.annotations, &there.annotations),
    ];
    for (field, asked, there) in maps {
        if asked.is_empty() || asked == there {
            continue;
        }
        let gone = there.0.keys().filter(|key| !asked.0.contains_key(*key));
        let gone = gone.map(|key| (key.clone(), Value::Null));
        let stated = asked
            .0
            .iter()
            .map(|(key, value)| (key.clone(), value.as_str().into()));
        let keys: Map<String, Value> = gone.chain(stated).collect();
        patch.insert(field.to_owned(), keys.into());
    }
    if !asked.description.is_empty() && asked.description != there.description {
        patch.insert("description".to_owned(), asked.description.as_str().into());
    }
    patch
}

/// Whether the same claim holds the block under the name that an earlier version gave it, or any holder will do.
fn is_the_same(place: &RowRef, problem: &Problem) -> bool {
    let Some(held) = problem.facts.get("held") else {
        return false;
    };
    let is_renamed =
        !place.formerly.is_empty() && held["claim"] == place.formerly && held["cidr"] == place.cidr;
    let block = held["cidr"]
        .as_str()
        .and_then(|block| block.parse::<Prefix>().ok());
    let covers = block
        .zip(place.cidr.parse().ok())
        .is_some_and(|(block, wanted)| block.contains(wanted));
    is_renamed || (place.is_implied && covers && held["phase"] != "Released")
}

/// The name that the row's claim may have had before the sheet was corrected.
fn other_name(place: &RowRef, problem: &Problem) -> Option<Name> {
    if !place.is_of_sheet {
        return None;
    }
    let name = match problem.known_code()? {
        Code::AddressTaken => {
            let held = problem.facts.get("held")?;
            let name = held["claim"].as_str()?;
            let is_it = held["cidr"] == place.cidr && is_name_of_row(place, name);
            is_it.then(|| name.to_owned())?
        }
        // The name belongs, or belonged, to another host.
        Code::ClaimMismatch => format!("{}{}", place.name, behind_name(&place.cidr)),
        _ => return None,
    };
    Name::new(&name).ok()
}

//! Plans an import: reads the files, checks the tables, and yields the steps one by one. It changes nothing in the cluster.
//!
//! Classes and pools come first, then the rows that are streamed, then the rows of tables.

use std::collections::VecDeque;

use allocator::name::Name;
use allocator::prefix::Prefix;
use allocator::view::{Phase, Purpose};
use api::Problem;
use api::plural::counted;
use api::requests::{ClaimCreate, ClassCreate, Naming};
use api::views::Allocation;
use client::Filter;
use serde_json::{Map, Value};

use super::address::Span;
use super::class_requests;
use super::files::{Opened, Streams};
use super::parsed_row::ParsedRow;
use super::pool_requests::{self, NewPool};
use super::pools::PoolBlock;
use super::sanitize_names::named_by_block;
use super::sheet::{Finding, RowRequest, Sheets};
use super::spaces::Spaces;
use super::step::{RowRef, Step};
use crate::args::Import;
use crate::context::{Context, collect};
use crate::failure::Failure;
use crate::progress::Progress;

/// Rows between two updates of the progress.
const PROGRESS_ROWS: usize = 500;

/// The steps of an import that were not taken yet.
pub(crate) struct Plan<'a> {
    context: &'a Context,
    import: &'a Import,
    pub(super) progress: Progress,
    spaces: Spaces<'a>,
    ready: VecDeque<Step>,
    /// Classes that come before the next pool or claim.
    new_classes: Vec<(RowRef, ClassCreate)>,
    /// Pools that come before the next claim.
    new_pools: Vec<NewPool>,
    /// A claim that waits for the pools before it.
    waiting: Option<(RowRef, ParsedRow)>,
    streams: Streams,
    sheets: Sheets,
    /// The next row of the tables.
    table_row: usize,
    /// Rows that were streamed. Their numbers follow those of the tables.
    streamed_rows: usize,
}

impl<'a> Plan<'a> {
    /// Reads all tables, and the beginning of every other file.
    ///
    /// # Errors
    /// A file cannot be read, or a table has addresses that the import would leave free.
    pub(crate) async fn new(context: &'a Context, import: &'a Import) -> Result<Self, Failure> {
        let Opened {
            grids,
            leading,
            streams,
            notes,
            progress,
        } = Opened::new(import, context.tenant()?).await?;
        let mut plan = Self {
            context,
            import,
            progress,
            spaces: Spaces::new(context, import),
            ready: notes.into_iter().map(Step::Note).collect(),
            new_classes: Vec::new(),
            new_pools: Vec::new(),
            waiting: None,
            streams,
            sheets: Sheets::new(grids, &import.columns, &import.space)?,
            table_row: 0,
            streamed_rows: 0,
        };
        for (place, parsed) in leading {
            let place = plan.numbered(place, &parsed);
            plan.take(place, parsed).await?;
        }
        if plan.sheets.rows() > 0 {
            let outcome = plan.plan_tables().await;
            outcome.inspect_err(|_| plan.progress.end())?;
        }
        plan.release_pools();
        Ok(plan)
    }

    /// The next step, if there is one.
    pub(crate) async fn next(&mut self) -> Result<Option<Step>, Failure> {
        loop {
            if let Some(step) = self.ready.pop_front() {
                return Ok(Some(step));
            }
            if let Some((place, parsed)) = self.waiting.take() {
                self.take(place, parsed).await?;
            } else if let Some((place, parsed)) = self.streams.next().await? {
                let place = self.numbered(place, &parsed);
                if matches!(parsed, ParsedRow::Claim(_)) && self.has_new() {
                    self.release_pools();
                    self.waiting = Some((place, parsed));
                } else {
                    self.take(place, parsed).await?;
                }
            } else if self.has_new() {
                self.release_pools();
            } else if self.table_row < self.sheets.rows() {
                self.take_table_row().await?;
            } else {
                return Ok(None);
            }
        }
    }

    /// Reloads the pools when they are next needed, because some were created.
    pub(super) fn pools_changed(&mut self) {
        self.spaces.changed();
    }

    /// A pool was not created: its claims go to the pool around it.
    pub(super) fn pool_refused(&mut self, name: &str) {
        self.spaces.pools.remove(name);
    }

    async fn plan_tables(&mut self) -> Result<(), Failure> {
        for space in self.sheets.spaces() {
            self.spaces.load(space).await?;
        }
        self.spaces.load_forced().await?;
        for (place, parsed) in self.sheets.native_pools(self.context.tenant()?) {
            self.take(place, parsed).await?;
        }
        let asked = self
            .sheets
            .plan(&mut self.spaces.pools, &self.import.columns);
        let mut stops = self.sheets.unreadable();
        for mut finding in self.sheets.audit(&self.spaces.pools) {
            self.forget_allocated(&mut finding).await?;
            let list = if finding.stops {
                &mut stops
            } else {
                &mut self.sheets.notes
            };
            list.extend(finding.message());
        }
        if !stops.is_empty() {
            for stop in stops {
                self.progress.note(&format!("error: {stop}"));
            }
            let reason =
                "the import would leave addresses free that may be in use: nothing was changed";
            return Err(Failure::File(reason.to_owned()));
        }
        // The tables of one file may have the same remarks.
        self.sheets.notes.dedup();
        self.ready
            .extend(self.sheets.notes.drain(..).map(Step::Note));
        for asked in asked {
            self.take_asked(asked).await?;
        }
        Ok(())
    }

    /// An address that is allocated already cannot stay free.
    async fn forget_allocated(&self, finding: &mut Finding) -> Result<(), Failure> {
        if !finding.is_complete() {
            return Ok(());
        }
        for (at, space, span) in std::mem::take(&mut finding.examples) {
            let held = self
                .allocations(&space, "contains", span.first.to_string())
                .await?;
            if !held
                .iter()
                .filter(|one| one.cidr.0.contains_address(span.last))
                .any(|one| one.purpose != Purpose::Child && one.phase != Phase::Released)
            {
                finding.examples.push((at, space, span));
            }
        }
        Ok(())
    }

    async fn allocations(
        &self,
        space: &Name,
        relation: &'static str,
        addresses: String,
    ) -> Result<Vec<Allocation>, Failure> {
        let (client, tenant) = (&self.context.client, self.context.tenant()?);
        let mut filter = Filter::new().by(relation, addresses);
        if self.import.pool.is_none() {
            filter = filter.by("space", space.as_str());
        } else if let Some(pool) = self
            .import
            .pool
            .as_ref()
            .filter(|pool| pool.tenant.is_none())
        {
            filter = filter.by("pool", pool.name.as_str());
        } else {
            return Ok(Vec::new());
        }
        let page = |filter: Filter| async move { client.allocation_list(tenant, &filter).await };
        Ok(collect(filter, None, page).await?.0)
    }

    fn numbered(&mut self, mut place: RowRef, parsed: &ParsedRow) -> RowRef {
        place.row = self.sheets.rows() + self.streamed_rows;
        self.streamed_rows += usize::from(!matches!(parsed, ParsedRow::Remark(_)));
        self.show_progress();
        place
    }

    fn show_progress(&self) {
        let rows = self.streamed_rows + self.table_row;
        if rows % PROGRESS_ROWS == 1 {
            self.progress.tell(counted(rows, "row"));
        }
    }

    async fn take_table_row(&mut self) -> Result<(), Failure> {
        let row = self.table_row;
        self.table_row += 1;
        self.show_progress();
        let (space, ranges) = self.sheets.ranges(row);
        self.spaces.load(space).await?;
        let mut held = Vec::new();
        for block in ranges.into_iter().flat_map(covering) {
            let pool = self.spaces.pools.around(space, block);
            if pool.is_none_or(|(_, pool)| !pool.is_planned) {
                // A single address may be inside a larger block.
                let (relation, addresses) = if block.is_single() {
                    ("contains", block.first().to_string())
                } else {
                    ("within", block.to_string())
                };
                held.extend(self.allocations(space, relation, addresses).await?);
            }
        }
        held.sort_by_key(|one| one.cidr.0);
        held.dedup();
        for asked in self
            .sheets
            .ask(row, &self.spaces.pools, &held, self.context.tenant()?)
        {
            self.take_asked(asked).await?;
        }
        Ok(())
    }

    async fn take_asked(&mut self, asked: RowRequest) -> Result<(), Failure> {
        match asked {
            RowRequest::Pool(place, fields) => drop(self.check_pool(place, fields)?),
            RowRequest::Row(place, parsed) => self.take(place, parsed).await?,
            RowRequest::Step(step) => self.ready.push_back(step),
        }
        Ok(())
    }

    async fn take(&mut self, place: RowRef, parsed: ParsedRow) -> Result<(), Failure> {
        let step = match parsed {
            ParsedRow::Claim(fields) => self.claim(place, fields).await?,
            ParsedRow::Pool(fields) => return self.native_pool(place, fields).await,
            ParsedRow::Class(fields) => {
                let place = described(place, &fields);
                match class_requests::checked(fields, self.context.tenant()?) {
                    Ok(class) => {
                        self.new_classes.push((place, class));
                        return Ok(());
                    }
                    Err(problem) => Step::refused(place, &problem),
                }
            }
            ParsedRow::Remark(text) => Step::Note(format!("{}: {text}", place.file)),
            ParsedRow::Skipped(why) | ParsedRow::OfOtherKind(why) => Step::skipped(place, why),
            ParsedRow::Wrong(detail) => Step::Refused {
                place,
                code: "invalid_field".to_owned(),
                detail,
                exit_code: 6,
            },
        };
        self.ready.push_back(step);
        Ok(())
    }

    /// Adds a pool to the new ones, and returns whether its fields are valid.
    fn check_pool(&mut self, place: RowRef, fields: Map<String, Value>) -> Result<bool, Failure> {
        let place = described(place, &fields);
        let checked = NewPool::new(&place, fields, self.context.tenant()?);
        let is_valid = checked.is_ok();
        match checked {
            Ok(pool) => self.new_pools.push(pool),
            Err(problem) => {
                self.spaces.pools.remove(&place.name);
                self.ready.push_back(Step::refused(place, &problem));
            }
        }
        Ok(is_valid)
    }

    async fn native_pool(
        &mut self,
        place: RowRef,
        fields: Map<String, Value>,
    ) -> Result<(), Failure> {
        let is_valid = self.check_pool(place, fields)?;
        let Some(new) = self.new_pools.last().filter(|_| is_valid) else {
            return Ok(());
        };
        let stated = new
            .pool
            .space
            .as_deref()
            .and_then(|space| Name::new(space).ok());
        let of_parent = new
            .pool
            .parent
            .as_ref()
            .and_then(|parent| self.spaces.of_pool(&parent.name));
        let space = stated.unwrap_or_else(|| of_parent.unwrap_or(&self.import.space).clone());
        self.spaces.load(&space).await?;
        let gateway = new
            .pool
            .gateway
            .as_deref()
            .and_then(|gateway| gateway.parse().ok());
        for block in new.blocks() {
            let usable_of = new.pool.usable_only.then_some(block);
            self.spaces.pools.add(
                &space,
                block,
                PoolBlock::planned(&new.pool.name, usable_of, gateway),
            );
        }
        Ok(())
    }

    /// Whether classes or pools wait to be released.
    fn has_new(&self) -> bool {
        !self.new_classes.is_empty() || !self.new_pools.is_empty()
    }

    fn release_pools(&mut self) {
        let classes = std::mem::take(&mut self.new_classes);
        self.ready.extend(class_requests::steps(classes));
        let pools = pool_requests::ordered(std::mem::take(&mut self.new_pools)).into_iter();
        self.ready.extend(pools.map(|new| Step::Pool {
            place: new.place,
            pool: Box::new(new.pool),
        }));
    }

    /// Finds the pool of a claim, and checks its fields.
    async fn claim(
        &mut self,
        place: RowRef,
        mut fields: Map<String, Value>,
    ) -> Result<Step, Failure> {
        name_by_block(&mut fields);
        let mut place = described(place, &fields);
        fields.remove("formerly");
        place.generation = fields
            .remove("generation")
            .and_then(|value| value.as_u64().or_else(|| value.as_str()?.parse().ok()));
        let found = self.spaces.place(&mut fields).await?;
        if let Some(remark) = found.remark {
            self.ready
                .push_back(Step::Note(format!("{}: {remark}", place.at())));
        }
        place.apart = found.apart;
        let (space, block) = (found.space, place.cidr.parse::<Prefix>().ok());
        // A gateway may be in another network of the files than `--pool`.
        let is_elsewhere = |name: &str| {
            let pool = block.and_then(|block| self.spaces.pools.around(&space, block));
            place.is_implied && pool.is_some_and(|(_, pool)| pool.name != name)
        };
        if let Some(pool) = self
            .import
            .pool
            .as_ref()
            .filter(|pool| !is_elsewhere(&pool.name))
        {
            let pool = serde_json::to_value(pool).map_err(client::Error::Unwritable)?;
            fields.insert("pool".to_owned(), pool);
            fields.remove("poolSelector");
        } else if !["pool", "poolSelector", "class"]
            .iter()
            .any(|field| fields.contains_key(*field))
        {
            let pools = self.spaces.load(&space).await?;
            // Field validation reports a value that is not a block.
            let name = block.map_or(Some("none"), |block| {
                Some(&pools.innermost(&space, block)?.1.name)
            });
            let Some(name) = name else {
                let detail = format!(
                    "no pool of space {space} has this block; create one with 'ipamctl pool create'"
                );
                return Ok(Step::Refused {
                    place,
                    code: "pool_not_found".to_owned(),
                    detail,
                    exit_code: 4,
                });
            };
            fields.insert("pool".to_owned(), name.into());
        }
        Ok(match checked(fields, self.context.tenant()?) {
            Ok((claim, bytes)) => Step::Claim {
                place,
                claim: Box::new(claim),
                bytes,
            },
            Err(problem) => Step::refused(place, &problem),
        })
    }
}

/// One or two blocks that cover a range, and not much more.
fn covering(range: Span) -> Vec<Prefix> {
    let whole = range.enclosing();
    if whole.family().bits() - whole.length() <= 8 {
        return vec![whole];
    }
    let half = |end| Prefix::around(end, whole.length() + 1).unwrap_or(whole);
    let low = Span {
        last: half(range.first).last(),
        ..range
    };
    let high = Span {
        first: half(range.last).first(),
        ..range
    };
    vec![low.enclosing(), high.enclosing()]
}

fn described(place: RowRef, fields: &Map<String, Value>) -> RowRef {
    let of = |field| {
        fields
            .get(field)
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned()
    };
    RowRef {
        name: of("name"),
        cidr: of("cidr"),
        formerly: of("formerly"),
        ..place
    }
}

/// Names an unnamed claim after its block, so that it is the same claim in every import.
fn name_by_block(fields: &mut Map<String, Value>) {
    if fields.contains_key("name") {
        return;
    }
    if let Some(cidr) = fields.get("cidr").and_then(Value::as_str) {
        let name = named_by_block(cidr);
        fields.insert("name".to_owned(), name.into());
    }
}

/// Validates a claim as a node would, and returns it with its size in bytes.
fn checked(fields: Map<String, Value>, tenant: &Name) -> Result<(ClaimCreate, usize), Problem> {
    let document = Value::Object(fields);
    let body = document.to_string();
    let naming = Naming {
        idempotency_key: None,
        random: &|| 0,
    };
    ClaimCreate::parse(body.as_bytes(), tenant, naming)?;
    let claim = serde_json::from_value(document).map_err(Problem::invalid_json)?;
    Ok((claim, body.len()))
}

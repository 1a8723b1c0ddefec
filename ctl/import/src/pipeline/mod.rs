//! The pipeline of an import: reads the files, checks the tables, and yields the steps one by one. It changes nothing in the cluster.
//!
//! Classes and pools come first, then the rows that are streamed, then the rows of tables.

mod slices;
mod tables;

use std::collections::VecDeque;

use api::fields::PoolRef;
use api::plural::counted;
use api::requests::{ClaimCreate, ClassCreate, PoolCreate};
use api::views::ExportedStatus;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::marks::{self, MarkSupport};
use ctl_core::progress::Progress;
use ctl_servers::source::Location;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::Phase;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::args::Import;
use crate::claim_requests::{set_default_claim_name, validate_claim};
use crate::class_requests;
use crate::columns::EXPORTED_FROM;
use crate::evidence::{Evidence, RowKind};
use crate::files::{ImportInputs, StreamedFileQueue};
use crate::parsed_row::{
    OTHER_TENANT_ROW_FIELD, ParsedRow, TERRAFORM_ROW_FIELD, UNREADABLE_ROW_FIELD,
};
use crate::pool_requests::{self, NewPool};
use crate::pools::PoolBlock;
use crate::sanitize_names::default_pool_name;
use crate::servers::ServerFacts;
use crate::sheet::ImportTables;
use crate::spaces::SpacePoolCache;
use crate::step::{ImportStep, RowRef};

/// Rows between two updates of the progress.
const PROGRESS_INTERVAL_ROWS: usize = 500;

/// The steps of an import that were not taken yet.
#[expect(
    missing_debug_implementations,
    reason = "it holds the rows of all files"
)]
pub struct ImportPipeline<'a> {
    context: &'a Context,
    tenant: &'a Name,
    import: &'a Import,
    pub(crate) progress: Progress,
    pub(crate) spaces: SpacePoolCache<'a>,
    ready_steps: VecDeque<ImportStep>,
    /// Classes that come before the next pool or claim.
    new_classes: Vec<(RowRef, ClassCreate)>,
    /// Pools that come before the next claim.
    new_pools: Vec<NewPool>,
    /// A claim that waits for the pools before it.
    deferred_claim: Option<(RowRef, ParsedRow)>,
    streams: StreamedFileQueue,
    pub(crate) sheets: ImportTables,
    /// The next row of the tables.
    pub(crate) table_row: usize,
    /// Rows that were streamed. Their numbers follow those of the tables.
    streamed_rows: usize,
    pub(crate) accepts_exports: Option<bool>,
    marks: MarkSupport,
    /// Addresses that cells mention as used, and that were allocated already. No step asks for them.
    pub(crate) held_mentions: Vec<Evidence>,
}

impl<'a> ImportPipeline<'a> {
    /// Reads all tables, and the beginning of every other file.
    ///
    /// # Errors
    /// A file cannot be read, or a table has addresses that the import would leave free.
    pub async fn new(context: &'a Context, import: &'a Import) -> Result<Self, CliError> {
        let mut inputs = ImportInputs::new(import, context.tenant()?).await?;
        inputs.add_server_evidence(&[])?;
        Self::start(context, import, inputs, |_| {}).await
    }

    /// The same for `ipamctl import`, which applies the facts of server files itself. The steps only create their pools.
    pub(crate) async fn with_server_facts(
        context: &'a Context,
        import: &'a Import,
    ) -> Result<(Self, ServerFacts), CliError> {
        let mut inputs = ImportInputs::new(import, context.tenant()?).await?;
        let mut facts = std::mem::take(&mut inputs.tables.servers);
        inputs.tables.grids.extend(facts.take_subnet_tables());
        Ok((Self::start(context, import, inputs, |_| {}).await?, facts))
    }

    /// The same for the files of a recovery, in which a row with a name goes before a sighting.
    pub async fn for_recovery(
        context: &'a Context,
        import: &'a Import,
        mut inputs: ImportInputs,
    ) -> Result<Self, CliError> {
        let facts = &mut inputs.tables.servers;
        let mut pools = Vec::new();
        if !facts.is_empty() {
            let spaces = SpacePoolCache::new(context, import);
            let claims = spaces.list_claims().await?;
            pools = spaces.list_pools().await?;
            facts.compare_hosts_with_backup(&pools, &claims);
            // An export restores the ranges and settings itself.
            let is_exported = |row: &ParsedRow| matches!(row, ParsedRow::Pool(fields) if fields.contains_key("resolvedCidrs") && !fields.contains_key(TERRAFORM_ROW_FIELD));
            if !inputs.leading_rows.iter().any(|(_, row)| is_exported(row)) {
                facts
                    .compare_subnets_with_backup(&pools, &claims)
                    .map_err(CliError::File)?;
            }
        }
        inputs.add_server_evidence(&pools)?;
        Self::start(context, import, inputs, ImportTables::prepare_for_recovery).await
    }

    async fn start(
        context: &'a Context,
        import: &'a Import,
        inputs: ImportInputs,
        prepare: fn(&mut ImportTables),
    ) -> Result<Self, CliError> {
        let ImportInputs {
            tables,
            leading_rows,
            streams,
            notes,
            progress,
        } = inputs;
        let mut pipeline = Self {
            context,
            tenant: context.tenant()?,
            import,
            progress,
            spaces: SpacePoolCache::new(context, import),
            ready_steps: notes.into_iter().map(ImportStep::Note).collect(),
            new_classes: Vec::new(),
            new_pools: Vec::new(),
            deferred_claim: None,
            streams,
            sheets: ImportTables::new(tables.grids, &import.columns, &import.space)?,
            table_row: 0,
            streamed_rows: 0,
            accepts_exports: None,
            marks: MarkSupport::default(),
            held_mentions: Vec::new(),
        };
        prepare(&mut pipeline.sheets);
        for (location, parsed) in pipeline.expand_slices(leading_rows).await? {
            let location = pipeline.assign_row_number(location, &parsed);
            if matches!(parsed, ParsedRow::Claim(_)) {
                pipeline.queue_classes_and_pools();
            }
            pipeline.process_parsed_row(location, parsed).await?;
        }
        if pipeline.sheets.row_count() > 0
            || tables.scanned.iter().any(|file| !file.found.is_empty())
        {
            let outcome = pipeline.resolve_tables(&tables.scanned).await;
            outcome.inspect_err(|_| pipeline.progress.end())?;
        }
        pipeline.queue_classes_and_pools();
        Ok(pipeline)
    }

    /// The next step that is known without reading on. At first, those create the pools of the tables.
    pub(crate) fn next_ready(&mut self) -> Option<ImportStep> {
        self.ready_steps.pop_front()
    }

    /// Counts a row that follows all others.
    pub(crate) fn next_row(&mut self, at: &Location) -> RowRef {
        self.assign_row_number(RowRef::of(at), &ParsedRow::Claim(Map::new()))
    }

    /// The next step, if there is one.
    pub async fn next(&mut self) -> Result<Option<ImportStep>, CliError> {
        loop {
            if let Some(step) = self.ready_steps.pop_front() {
                return Ok(Some(step));
            }
            if let Some((location, parsed)) = self.deferred_claim.take() {
                self.process_parsed_row(location, parsed).await?;
            } else if let Some((location, parsed)) = self.streams.next().await? {
                let location = self.assign_row_number(location, &parsed);
                if matches!(parsed, ParsedRow::Claim(_)) && self.has_new_classes_or_pools() {
                    self.queue_classes_and_pools();
                    self.deferred_claim = Some((location, parsed));
                } else {
                    self.process_parsed_row(location, parsed).await?;
                }
            } else if self.has_new_classes_or_pools() {
                self.queue_classes_and_pools();
            } else if self.table_row < self.sheets.row_count() {
                self.process_next_table_row().await?;
            } else {
                return Ok(None);
            }
        }
    }

    /// Whether the cluster records exported pools and claims as they were. That needs state version 5 and the role `operator`.
    pub(crate) async fn cluster_accepts_exports(&mut self) -> Result<bool, CliError> {
        if let Some(accepts) = self.accepts_exports {
            return Ok(accepts);
        }
        let probe = ClaimCreate {
            name: Some("probe".to_owned()),
            pool: Some(PoolRef {
                tenant: None,
                name: "no-such-pool".to_owned(),
            }),
            cidr: Some("192.0.2.0/32".to_owned()),
            exported: Some(ExportedStatus {
                phase: Phase::Allocated,
                ends_at: None,
            }),
            ..ClaimCreate::default()
        };
        let accepts = match self
            .context
            .client
            .with_dry_run()
            .claim_create(self.tenant, &probe)
            .await
        {
            Ok(_) => true,
            Err(client::Error::Refused(problem)) => problem.status == 404,
            Err(error) => return Err(error.into()),
        };
        if !accepts {
            self.progress.note("an exact import needs state version 5 and the role operator: released blocks are skipped, and the policies of the pools apply");
        }
        Ok(*self.accepts_exports.insert(accepts))
    }

    /// Adapts a request to the cluster's state version. `compare` sends no requests.
    async fn fit_marks(&self, fields: &mut Map<String, Value>) -> Result<(), CliError> {
        if !self.import.accepts_text {
            self.marks
                .fit_request(&self.context.client, self.tenant, fields)
                .await?;
        }
        Ok(())
    }

    /// Reloads the pools when they are next needed, because some were created.
    pub(crate) fn invalidate_pools(&mut self) {
        self.spaces.invalidate();
    }

    /// A pool was not created: its claims go to the pool around it.
    pub(crate) fn forget_refused_pool(&mut self, name: &str) {
        self.spaces.pools.remove_pending_pool(name);
    }

    fn assign_row_number(&mut self, mut location: RowRef, parsed: &ParsedRow) -> RowRef {
        location.row = self.sheets.row_count() + self.streamed_rows;
        self.streamed_rows += usize::from(!matches!(parsed, ParsedRow::Remark(_)));
        self.show_progress();
        location
    }

    fn show_progress(&self) {
        let rows = self.streamed_rows + self.table_row;
        if rows % PROGRESS_INTERVAL_ROWS == 1 {
            self.progress.set_status(counted(rows, "row"));
        }
    }

    async fn process_parsed_row(
        &mut self,
        mut location: RowRef,
        mut parsed: ParsedRow,
    ) -> Result<(), CliError> {
        if let ParsedRow::Claim(fields) | ParsedRow::Pool(fields) = &mut parsed
            && let Some(resource) = fields.remove(TERRAFORM_ROW_FIELD)
        {
            match serde_json::from_value(resource) {
                Ok(resource) => location.terraform = Some(resource),
                Err(error) => parsed = ParsedRow::Invalid(error.to_string()),
            }
        }
        if let ParsedRow::Claim(fields) | ParsedRow::Pool(fields) = &mut parsed {
            let tenant = fields.remove(EXPORTED_FROM);
            location.exported_from = tenant.and_then(|it| Some(it.as_str()?.to_owned()));
        }
        let step = match parsed {
            ParsedRow::Claim(fields) => self.build_claim_step(location, fields).await?,
            ParsedRow::Pool(fields) => return self.process_native_pool(location, fields).await,
            ParsedRow::Class(fields) => {
                let location = named_row_ref(location, &fields);
                match class_requests::validate_class_request(fields, self.tenant) {
                    Ok(class) => {
                        self.new_classes.push((location, class));
                        return Ok(());
                    }
                    Err(problem) => ImportStep::refused(location, &problem),
                }
            }
            ParsedRow::Slice(_) => ImportStep::invalid(
                location,
                "a SliceIpam needs a file without other claims".to_owned(),
            ),
            ParsedRow::Tenant(_) => ImportStep::skipped(location, "it is the tenant itself"),
            ParsedRow::Remark(text) => ImportStep::Note(format!("{}: {text}", location.file)),
            ParsedRow::Skipped(reason) | ParsedRow::OfOtherKind(reason) => {
                ImportStep::skipped(location, reason)
            }
            ParsedRow::Invalid(detail) => ImportStep::invalid(location, detail),
        };
        self.ready_steps.push_back(step);
        Ok(())
    }

    /// Adds a pool to the new ones, and returns whether its fields are valid.
    fn validate_and_add_pool(&mut self, location: RowRef, fields: Map<String, Value>) -> bool {
        let location = named_row_ref(location, &fields);
        let checked = NewPool::new(&location, fields, self.tenant);
        let is_valid = checked.is_ok();
        match checked {
            Ok(pool) => self.new_pools.push(pool),
            Err(problem) => {
                self.spaces.pools.remove_pending_pool(&location.name);
                self.ready_steps
                    .push_back(ImportStep::refused(location, &problem));
            }
        }
        is_valid
    }

    async fn process_native_pool(
        &mut self,
        location: RowRef,
        mut fields: Map<String, Value>,
    ) -> Result<(), CliError> {
        self.fit_marks(&mut fields).await?;
        let is_valid = self.validate_and_add_pool(location, fields);
        let Some(new) = self.new_pools.last().filter(|_| is_valid) else {
            return Ok(());
        };
        let PoolCreate {
            space,
            parent,
            gateway,
            ..
        } = &new.pool;
        let stated = space.as_deref().and_then(|space| Name::new(space).ok());
        let of_parent = parent
            .as_ref()
            .and_then(|it| self.spaces.space_of_pool(&it.name));
        let space = stated.unwrap_or_else(|| of_parent.unwrap_or(&self.import.space).clone());
        self.spaces.load(&space).await?;
        let gateway = gateway.as_deref().and_then(|it| it.parse().ok());
        for block in new.blocks() {
            let usable_of = new.pool.usable_only.then_some(block);
            let mut pending = PoolBlock::pending(&new.pool.name, usable_of, gateway);
            let resolved = new
                .location
                .networks
                .iter()
                .find(|it| it.cidr.0 == block && it.subnet.0 != block);
            pending.subnet = resolved
                .map(|it| it.subnet.0)
                .or_else(|| new.pool.subnet.as_ref()?.parse().ok());
            self.spaces.pools.add_pending_pool(&space, block, pending);
            self.spaces.pools.add_pool_row(&space, block, &new.pool);
        }
        Ok(())
    }

    /// Whether classes or pools have yet to be queued as steps.
    fn has_new_classes_or_pools(&self) -> bool {
        !self.new_classes.is_empty() || !self.new_pools.is_empty()
    }

    fn queue_classes_and_pools(&mut self) {
        let classes = std::mem::take(&mut self.new_classes);
        self.ready_steps
            .extend(class_requests::class_creation_steps(classes));
        let pools =
            pool_requests::sort_parents_first(std::mem::take(&mut self.new_pools)).into_iter();
        self.ready_steps.extend(pools.map(|new| ImportStep::Pool {
            location: new.location,
            pool: Box::new(new.pool),
        }));
    }

    /// Finds the pool of a claim, and checks its fields.
    pub(crate) async fn build_claim_step(
        &mut self,
        location: RowRef,
        mut fields: Map<String, Value>,
    ) -> Result<ImportStep, CliError> {
        set_default_claim_name(&mut fields);
        let mut location = named_row_ref(location, &fields);
        fields.remove("formerly");
        location.is_of_other_tenant = fields.remove(OTHER_TENANT_ROW_FIELD).is_some();
        location.generation = fields
            .remove("generation")
            .and_then(|value| value.as_u64().or_else(|| value.as_str()?.parse().ok()));
        let found = self.spaces.resolve_row_placement(&mut fields).await?;
        if let Some(remark) = found.remark {
            self.ready_steps
                .push_back(ImportStep::Note(format!("{}: {remark}", location.at())));
        }
        location.suggested_space = found.suggested_space;
        let (space, block) = (found.space, location.cidr.parse::<Prefix>().ok());
        location.space = Some(space.clone());
        let names_holder = !location.is_unnamed()
            || location.generation.is_some()
            || ["owner", "router", "inDhcpRange"]
                .iter()
                .any(|field| fields.contains_key(*field));
        if !location.is_from_sheet && !names_holder && block.is_some_and(Prefix::is_single) {
            location.kind = RowKind::FixedHost;
        }
        // A gateway may be in another network of the files than `--pool`.
        let is_elsewhere = |name: &str| {
            let pool = block.and_then(|block| self.spaces.pools.pool_for_block(&space, block));
            location.is_implied && pool.is_some_and(|(_, pool)| pool.name != name)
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
                Some(&pools.innermost_pool_containing(&space, block)?.1.name)
            });
            let Some(name) = name else {
                let network = block.map(|block| pools.suggested_network(&space, block));
                let command = network
                    .map(|it| pool_create_command(it, &space))
                    .unwrap_or_default();
                let detail =
                    format!("no pool of space {space} has this block; create one with '{command}'");
                return Ok(ImportStep::Refused {
                    location,
                    code: "pool_not_found".to_owned(),
                    detail,
                    exit_code: 4,
                });
            };
            fields.insert("pool".to_owned(), name.into());
        }
        let pool = fields
            .get("pool")
            .and_then(|pool| PoolRef::deserialize(pool).ok());
        location.pool = pool.as_ref().map(ToString::to_string).unwrap_or_default();
        if let Some(Value::String(detail)) = fields.remove(UNREADABLE_ROW_FIELD) {
            return Ok(ImportStep::invalid(location, detail));
        }
        if let Some(status) = fields.get("exported") {
            let is_own_block = pool.is_some_and(|it| it.tenant.is_none());
            if !is_own_block || !self.cluster_accepts_exports().await? {
                if status["phase"] == "Released" {
                    return Ok(ImportStep::skipped(location, "it was released"));
                }
                fields.remove("exported");
            }
        }
        if !fields.contains_key("exported") {
            for mark in marks::exported_claim_marks(&fields) {
                fields.remove(mark);
            }
        }
        self.fit_marks(&mut fields).await?;
        Ok(match validate_claim(fields, self.tenant) {
            Ok((claim, bytes)) => ImportStep::Claim {
                location,
                claim: Box::new(claim),
                bytes,
            },
            Err(problem) => ImportStep::refused(location, &problem),
        })
    }
}

fn named_row_ref(location: RowRef, fields: &Map<String, Value>) -> RowRef {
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
        former_name: of("formerly"),
        false_fields: fields
            .iter()
            .filter(|(_, value)| **value == false)
            .map(|(field, _)| field.clone())
            .collect(),
        ..location
    }
}

fn pool_create_command(network: Prefix, space: &Name) -> String {
    let command = format!(
        "ipamctl pool create {} --cidr {network}",
        default_pool_name(network)
    );
    match space.as_str() {
        "default" => command,
        space => format!("{command} --space {space}"),
    }
}

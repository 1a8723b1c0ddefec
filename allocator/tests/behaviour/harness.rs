//! The harness of the allocator's tests: applies commands to a state, verifies it after each one, and provides query
//! helpers.

use crate::prelude::*;

/// The revision of [`StateHarness::new`]: one for each activation, and one for the tenant.
pub(crate) const TENANT_REVISION: u64 = (rules::NEWEST - rules::FIRST) as u64 + 1;

/// An empty state at this version. Each activation has taken a revision, and no time has passed.
pub(crate) fn empty_state(version: u32) -> State {
    let mut state = State::new();
    for version in rules::FIRST + 1..=version {
        let answer = state.command_apply(&envelope(Command::ActivateVersion { version }));
        answer.result.unwrap();
    }
    state
}

/// A state under test.
pub(crate) struct StateHarness {
    pub(crate) state: State,
    pub(crate) index: u64,
    /// Time that has passed between commands.
    pub(crate) skipped_ms: u64,
}

impl StateHarness {
    /// A state with the tenant, at the newest version.
    pub(crate) fn new() -> Self {
        Self::at_version(rules::NEWEST)
    }

    /// A state with the tenant, for a test of an older rule.
    pub(crate) fn at_version(version: u32) -> Self {
        let mut harness = Self::without_tenant(version);
        harness.ok(tenant_spec(TENANT));
        harness
    }

    /// An empty state at this version.
    pub(crate) fn without_tenant(version: u32) -> Self {
        Self {
            state: empty_state(version),
            index: 0,
            skipped_ms: 0,
        }
    }

    /// Applies a command in its own entry, and checks the properties of all commands: its dry run has the same result
    /// and changes nothing, a rejection changes nothing, at most one revision is added (except by a non-atomic batch),
    /// and the state is consistent.
    pub(crate) fn apply_and_verify(&mut self, request: impl Into<TestCommand>) -> Answer {
        let envelope = envelope(request);
        let parts = matches!(envelope.command, Command::Batch { atomic: false, .. });
        let stamp = Stamp {
            clock_term: 1,
            clock_node: 1,
            mono_ms: self.index * 10 + self.skipped_ms,
            wall_ms: Some(1_000_000 + self.index),
        };
        self.index += 1;
        self.state.entry_begin(
            Position {
                term: 1,
                node: 1,
                index: self.index,
            },
            &stamp,
        );
        let (digest, revision) = (self.state.digest(), self.state.revision());
        let dry = self.state.dry_run(&envelope);
        assert_eq!(
            (self.state.digest(), self.state.revision()),
            (digest, revision),
            "a dry run changes nothing"
        );
        let answer = self.state.command_apply(&envelope);
        assert_eq!(dry, answer, "a dry run has the exact answer");
        if answer.result.is_err() {
            assert_eq!(self.state.digest(), digest, "a refusal changes nothing");
        }
        assert_eq!(answer.revision, self.state.revision());
        assert!(parts || answer.revision <= revision + 1);
        assert_eq!(
            answer.revision == revision,
            self.state.digest() == digest,
            "a change has a revision"
        );
        self.state.entry_end();
        if let Err(failure) = self.state.verify_with_pool_statuses() {
            panic!("{failure}");
        }
        answer
    }

    /// Applies several commands in one entry, and so at the same time.
    pub(crate) fn apply_in_one_entry(&mut self, commands: Vec<Command>) -> Vec<Outcome> {
        self.index += 1;
        let at = Position {
            term: 1,
            node: 1,
            index: self.index,
        };
        let mono_ms = self.index * 10 + self.skipped_ms;
        let answers = self.state.apply(at, &log_entry(mono_ms, commands));
        self.state.verify_with_pool_statuses().unwrap();
        let outcomes = answers.into_iter().map(|answer| answer.result.unwrap());
        outcomes.collect()
    }

    pub(crate) fn ok(&mut self, request: impl Into<TestCommand>) -> Outcome {
        let answer = self.apply_and_verify(request);
        answer
            .result
            .unwrap_or_else(|rejection| panic!("refused: {rejection:?}"))
    }

    pub(crate) fn expect_rejection(&mut self, request: impl Into<TestCommand>) -> Rejection {
        match self.apply_and_verify(request).result {
            Ok(outcome) => panic!("accepted: {outcome:?}"),
            Err(rejection) => rejection,
        }
    }

    /// Asserts that a command is rejected with this line, or with one that begins with this word.
    #[track_caller]
    pub(crate) fn assert_rejected(&mut self, request: impl Into<TestCommand>, expected: &str) {
        let line = format_rejection(&self.expect_rejection(request));
        assert!(
            line == expected || line.split(' ').next() == Some(expected),
            "{line}, not {expected}"
        );
    }

    /// Asserts that a command is treated as a retry.
    #[track_caller]
    pub(crate) fn assert_treated_as_retry(&mut self, request: impl Into<TestCommand>) {
        let outcome = self.ok(request);
        let repeated = matches!(
            outcome,
            Outcome::ClaimRepeated(_) | Outcome::PoolRepeated(_) | Outcome::TenantRepeated(_)
        );
        assert!(repeated, "{outcome:?}");
    }

    /// Lets time pass: the next command comes that much later.
    pub(crate) fn advance_time(&mut self, ms: u64) {
        self.skipped_ms += ms;
    }

    /// Processes due leases and grace periods.
    pub(crate) fn expire(&mut self) -> Swept {
        match self.ok(Command::Expire { holds_max: 1_000 }) {
            Outcome::Expired(swept) => swept,
            other => panic!("not expired: {other:?}"),
        }
    }

    /// Creates a pool.
    pub(crate) fn create_pool(&mut self, spec: PoolSpec) -> PoolView {
        match self.ok(spec) {
            Outcome::PoolCreated(view) => *view,
            other => panic!("not created: {other:?}"),
        }
    }

    /// Edits a pool.
    pub(crate) fn edit_pool(&mut self, pool: &str, changes: Vec<PoolChange>) -> PoolView {
        match self.ok(pool_edit_command(pool, changes)) {
            Outcome::PoolEdited(view) => *view,
            other => panic!("not edited: {other:?}"),
        }
    }

    /// Creates a claim.
    pub(crate) fn claim(&mut self, spec: ClaimSpec) -> ClaimView {
        match self.ok(spec) {
            Outcome::ClaimCreated(view) => *view,
            other => panic!("not created: {other:?}"),
        }
    }

    /// Creates a claim, and returns its block.
    pub(crate) fn claim_block(&mut self, text: &str, pool: &str, wanted: &str) -> String {
        self.claim(claim_request(text, pool, wanted))
            .block
            .to_string()
    }

    pub(crate) fn release(&mut self, text: &str) -> ClaimView {
        match self.ok(release_request(text, None)) {
            Outcome::ClaimReleased(view) => *view,
            other => panic!("not released: {other:?}"),
        }
    }

    /// The claim's current view.
    pub(crate) fn claim_view(&self, text: &str) -> ClaimView {
        self.state.claim(&name(TENANT), &name(text)).unwrap()
    }

    /// The allocations in a tenant's pools, and its allocations in other tenants' pools.
    pub(crate) fn allocations(
        &self,
        tenant: &str,
        filter: &AllocationFilter,
    ) -> Vec<AllocationView> {
        self.allocations_paged(1_000, tenant, filter)
    }

    /// The same list, read in pages of a limited size.
    pub(crate) fn allocations_paged(
        &self,
        limit: usize,
        tenant: &str,
        filter: &AllocationFilter,
    ) -> Vec<AllocationView> {
        let state = &self.state;
        all_pages(|after| {
            state
                .lists()
                .allocations(&name(tenant), filter, after, limit)
                .unwrap()
        })
    }

    /// The reservations of the pool `p`, with their reasons.
    pub(crate) fn reserved_blocks(&self) -> String {
        let filter = AllocationFilter {
            purpose: Some(Purpose::Reservation),
            ..AllocationFilter::default()
        };
        let items = self.allocations(TENANT, &filter);
        let sizes = items.iter().map(|item| item.cidr.size().as_u128().unwrap());
        let reserved = self.pool_view("p").capacity.reserved;
        assert_eq!(reserved, Count::new(sizes.sum()));
        let lines = items
            .iter()
            .map(|item| format!("{} {}", item.cidr, item.reason.as_deref().unwrap()));
        lines.collect::<Vec<_>>().join("|")
    }

    /// Names of claims.
    pub(crate) fn claim_names(&self, filter: &ClaimFilter) -> String {
        let page = self
            .state
            .lists()
            .claims(&name(TENANT), filter, None, 1_000)
            .unwrap();
        assert_eq!(page.next, None);
        let names = page.items.iter().map(|claim| claim.spec.name.as_str());
        names.collect::<Vec<_>>().join(" ")
    }

    /// Names of pools.
    pub(crate) fn pool_names(&self, filter: &PoolFilter) -> String {
        let page = self
            .state
            .lists()
            .pools(&name(TENANT), filter, None, 1_000)
            .unwrap();
        let names = page.items.iter().map(|pool| pool.spec.name.as_str());
        names.collect::<Vec<_>>().join(" ")
    }

    /// The kinds of all events but the first `skipped`.
    pub(crate) fn event_kinds_after(&self, skipped: usize) -> Vec<EventKind> {
        let events = self.state.events(None, 100).unwrap().items;
        let kinds = events.iter().skip(skipped).map(|event| event.kind);
        kinds.collect()
    }

    /// The pool's current view.
    pub(crate) fn pool_view(&self, pool: &str) -> PoolView {
        self.state.pool(&name(TENANT), &name(pool)).unwrap()
    }
}

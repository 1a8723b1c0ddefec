//! Tests of correcting wall time, and the timestamps in the history, after the system clocks were wrong.

use allocator::state::RestoreOptions;
use ipam_types::access::{Bearer, CredentialSpec, Grant, Role, TokenHash};
use ipam_types::command::{Entry, Position, Stamp};
use ipam_types::history::Moment;

use crate::prelude::*;

const TEST_START_WALL_MS: u64 = 1_790_000_000_000;
const DAY_MS: u64 = 86_400_000;
const YEAR_MS: i64 = 365 * 86_400_000;

/// A cluster with a pool of one address, whose hosts' clocks are off by `error_ms`.
struct SkewedClockCluster {
    state: State,
    true_ms: u64,
    error_ms: i64,
    term: u64,
    mono_ms: u64,
    /// Who took the address, and when.
    holders: Vec<(String, u64)>,
}

impl SkewedClockCluster {
    fn new(version: u32) -> Self {
        let mut cluster = Self {
            state: empty_state(version),
            true_ms: TEST_START_WALL_MS,
            error_ms: 0,
            term: 1,
            mono_ms: 0,
            holders: Vec::new(),
        };
        cluster.ok(tenant_spec(TENANT));
        cluster.ok(root_pool_spec("p", "10.0.0.0/32"));
        cluster.reassign_address();
        cluster
    }

    fn ok(&mut self, request: impl Into<TestCommand>) {
        let stamp = Stamp {
            clock_term: self.term,
            clock_node: 1,
            mono_ms: self.mono_ms,
            wall_ms: Some(self.true_ms.saturating_add_signed(self.error_ms)),
        };
        let at = Position {
            term: self.term,
            node: 1,
            index: 1,
        };
        let commands = vec![envelope(request)];
        let answers = self.state.apply(at, &Entry { stamp, commands });
        assert!(answers[0].result.is_ok(), "{answers:?}");
        self.state.verify().unwrap();
    }

    fn advance_time(&mut self, ms: u64) {
        self.true_ms += ms;
        self.mono_ms += ms;
        self.ok(Command::Tick);
    }

    fn simulate_outage(&mut self, ms: u64) {
        self.true_ms += ms;
        (self.term, self.mono_ms) = (self.term + 1, 0);
    }

    /// Ten seconds later the address goes to the next claim.
    fn reassign_address(&mut self) {
        self.advance_time(10_000);
        if let Some((last, _)) = self.holders.last().cloned() {
            self.ok(release_request(&last, None));
        }
        let next = format!("c{}", self.holders.len());
        self.ok(claim_request(&next, "p", "32"));
        self.holders.push((next, self.true_ms));
    }

    /// The clocks are off for two handovers, and right again for two more.
    fn run_with_temporary_clock_error(&mut self, error_ms: i64) {
        for error_ms in [error_ms, error_ms, 0, 0] {
            self.error_ms = error_ms;
            self.reassign_address();
        }
    }

    #[track_caller]
    fn assert_timestamps_correct(&self) {
        assert_eq!(self.state.clock().wall_ms(), self.true_ms);
        for (holder, since_ms) in &self.holders {
            let (tenant, space) = (name(TENANT), name("default"));
            let at = Moment::Time(*since_ms);
            let past = self
                .state
                .lookup_at(&tenant, &space, parse_cidr("10.0.0.0/32"), at);
            let claim = past.unwrap().lookup.claim.unwrap();
            assert_eq!(
                (claim.spec.name.as_str(), claim.allocated_at_ms),
                (&**holder, *since_ms)
            );
        }
    }
}

#[test]
fn wall_time_is_corrected_when_clocks_jump_back() {
    for error_ms in [YEAR_MS, 7_200_000, 300_000] {
        let mut cluster = SkewedClockCluster::new(rules::NEWEST);
        cluster.run_with_temporary_clock_error(error_ms);
        cluster.assert_timestamps_correct();
        cluster.run_with_temporary_clock_error(error_ms);
        cluster.assert_timestamps_correct();
        assert_eq!(cluster.state.time_corrections().len(), 2);
    }
}

#[test]
fn wall_time_ahead_under_version_3_is_corrected_after_upgrade() {
    let mut cluster = SkewedClockCluster::new(3);
    cluster.run_with_temporary_clock_error(YEAR_MS);
    assert!(cluster.state.clock().wall_ms() > cluster.true_ms + 300 * DAY_MS);
    cluster.simulate_outage(60_000);
    cluster.ok(Command::ActivateVersion { version: 4 });
    cluster.reassign_address();
    cluster.assert_timestamps_correct();
    let uncertain = cluster.state.uncertain_correction(cluster.holders[2].1);
    assert_eq!(uncertain.unwrap().uncertainty_ms(), Some(60_000));
}

#[test]
fn correction_knows_of_an_outage_that_the_leader_survived() {
    let mut cluster = SkewedClockCluster::new(rules::NEWEST);
    cluster.error_ms = YEAR_MS;
    cluster.reassign_address();
    cluster.reassign_address();
    cluster.true_ms += 60_000;
    cluster.run_with_temporary_clock_error(YEAR_MS);
    cluster.assert_timestamps_correct();
    let uncertain = cluster.state.uncertain_correction(cluster.holders[2].1);
    assert_eq!(uncertain.unwrap().uncertainty_ms(), Some(60_000));
}

#[test]
fn wall_time_ahead_in_backup_is_corrected_after_restore() {
    let mut cluster = SkewedClockCluster::new(3);
    cluster.run_with_temporary_clock_error(YEAR_MS);
    cluster.simulate_outage(3 * DAY_MS);
    cluster.state.restore(RestoreOptions {
        keep_tokens: false,
        random: 7,
        wall_ms: cluster.true_ms,
    });
    cluster.ok(Command::Form { cluster_id: 2 });
    cluster.assert_timestamps_correct();
    assert_eq!(
        cluster.state.restores()[0].backup_at_ms,
        cluster.holders[4].1
    );
}

#[test]
fn wall_clocks_that_are_behind_cause_no_timestamp_correction() {
    let mut cluster = SkewedClockCluster::new(rules::NEWEST);
    cluster.run_with_temporary_clock_error(-YEAR_MS);
    cluster.assert_timestamps_correct();
    assert_eq!(cluster.state.time_corrections(), []);
}

#[test]
fn ambiguous_clock_error_is_corrected_only_by_operator_command() {
    let mut cluster = SkewedClockCluster::new(rules::NEWEST);
    cluster.simulate_outage(100 * DAY_MS);
    cluster.run_with_temporary_clock_error(YEAR_MS);
    assert_eq!(cluster.state.clock().ahead_ms(), YEAR_MS.unsigned_abs());
    let digest = cluster.state.digest();
    cluster.state.dry_run(&envelope(Command::TimeCorrect));
    assert_eq!(cluster.state.digest(), digest);
    cluster.ok(Command::TimeCorrect);
    cluster.assert_timestamps_correct();
    let digest = cluster.state.digest();
    cluster.ok(Command::TimeCorrect);
    assert_eq!(cluster.state.digest(), digest, "a repeat changes nothing");
}

#[test]
fn small_backward_clock_step_is_slewed_and_timestamps_stay_distinct() {
    let mut cluster = SkewedClockCluster::new(rules::NEWEST);
    cluster.error_ms = -30_000;
    let before = cluster.state.clock().wall_ms();
    cluster.advance_time(10_000);
    assert_eq!(cluster.state.clock().wall_ms(), before + 5_000);
    for _ in 0..10 {
        cluster.advance_time(10_000);
    }
    assert_eq!(cluster.state.clock().wall_ms(), cluster.true_ms - 30_000);
}

#[test]
fn a_wrong_date_ends_no_lease_and_purges_no_token() {
    let token = |number: u8, ends_at_ms| {
        Command::CredentialCreate(Box::new(CredentialSpec {
            name: name(&format!("t{number}")),
            bearer: Bearer::Token(TokenHash([number; 32])),
            grants: vec![Grant::Role {
                role: Role::Admin,
                tenant: None,
            }],
            ends_at_ms,
        }))
    };
    let has = |cluster: &SkewedClockCluster| {
        cluster
            .state
            .credential_of(&Bearer::Token(TokenHash([1; 32])))
            .is_some()
    };
    let mut cluster = SkewedClockCluster::new(rules::NEWEST);
    cluster.ok(token(1, Some(TEST_START_WALL_MS + DAY_MS)));
    cluster.ok(root_pool_spec("q", "10.1.0.0/24"));
    let mut leased = claim_request("leased", "q", "32");
    leased.lifecycle.ttl_seconds = Some(3_600);
    cluster.ok(leased);
    let expires_at_ms = cluster.true_ms + 3_600_000;
    cluster.error_ms = YEAR_MS;
    cluster.ok(token(2, None));
    cluster.ok(Command::Expire { holds_max: 10 });
    cluster.error_ms = 0;
    cluster.advance_time(15_000);
    let leased = cluster.state.claim(&name(TENANT), &name("leased")).unwrap();
    assert_eq!(leased.expires_at_ms, Some(expires_at_ms));
    assert!(has(&cluster));
    cluster.advance_time(9 * DAY_MS);
    cluster.ok(token(3, None));
    assert!(!has(&cluster), "a token that has really expired is purged");
}

#[test]
fn history_reach_reports_shortfall_when_event_limit_cuts_retention() {
    let mut cluster = SkewedClockCluster::new(rules::NEWEST);
    assert_eq!(cluster.state.history_reach().since_ms, TEST_START_WALL_MS);
    let limit = |count| {
        Command::SettingsEdit(ipam_types::settings::SettingsEdit {
            events_max_count: ipam_types::settings::SettingChange::To(count),
            ..Default::default()
        })
    };
    cluster.ok(limit(1_000));
    for _ in 0..510 {
        cluster.reassign_address();
    }
    let reach = cluster.state.history_reach();
    assert_eq!(reach.since_ms, cluster.true_ms - 5_000_000);
    assert_eq!(reach.shortfall_ms, 7 * DAY_MS - 5_000_000);
    cluster.ok(limit(2_000));
    assert_eq!(cluster.state.history_reach().shortfall_ms, 0);
}

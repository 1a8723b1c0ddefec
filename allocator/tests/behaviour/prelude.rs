//! Imports and helpers shared by the allocator's tests, mainly builders for names, blocks and commands.

pub(crate) use allocator::{State, rules};
pub(crate) use ipam_types::{
    answer::*, cascade::*, command::*, count::*, edit::*, filter::*, history::*, lifecycle::*,
    name::*, network_config::*, owners::*, prefix::*, reconcile::*, settings::*, view::*, watch::*,
};

use ipam_types::access::PresentedCredential;

pub(crate) use crate::harness::{StateHarness, TENANT_REVISION, empty_state};
pub(crate) use crate::refusals::format_rejection;

/// A table with one row per line: the input, an arrow, and the expected result.
macro_rules! rows {
    ($($($given:expr),+ => $expected:expr),+ $(,)?) => { [$(($($given,)+ $expected)),+] };
}
pub(crate) use rows;

/// Returns `full` if `IPAM_TESTS_FULL` is 1, as in `.ci/long`, and a sixteenth of it otherwise.
pub(crate) fn scale_test_count(full: u32) -> u32 {
    let is_full = std::env::var_os("IPAM_TESTS_FULL").is_some_and(|value| value == "1");
    if is_full { full } else { full / 16 }
}

/// The configuration of a property test with up to `full` cases.
pub(crate) fn property_test_config(full: u32) -> proptest::test_runner::Config {
    proptest::test_runner::Config {
        cases: scale_test_count(full),
        failure_persistence: None,
        ..Default::default()
    }
}

/// The tenant that most tests use.
pub(crate) const TENANT: &str = "acme";

pub(crate) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(crate) fn parse_owner(text: &str) -> Owner {
    Owner::new(text).unwrap()
}

pub(crate) fn parse_cidr(text: &str) -> Prefix {
    text.parse()
        .unwrap_or_else(|error| panic!("{text}: {error}"))
}

pub(crate) fn address(text: &str) -> Address {
    text.parse().unwrap()
}

pub(crate) fn labels(pairs: &[(&str, &str)]) -> Labels {
    pairs
        .iter()
        .map(|(key, value)| (Box::from(*key), Box::from(*value)))
        .collect()
}

pub(crate) fn tenant_spec(text: &str) -> TenantSpec {
    TenantSpec {
        name: name(text),
        labels: Labels::new(),
        annotations: Labels::new(),
        description: Box::from(""),
        quota: Quota::default(),
    }
}

fn pool_spec(text: &str, source: PoolSource) -> PoolSpec {
    PoolSpec::new(name(TENANT), name(text), source)
}

/// A root pool of these CIDRs, divided by spaces.
pub(crate) fn root_pool_spec(text: &str, cidrs: &str) -> PoolSpec {
    let cidrs = cidrs
        .split_whitespace()
        .map(|cidr| PoolCidr {
            cidr: parse_cidr(cidr),
            subnet: None,
            gateway: None,
        })
        .collect();
    pool_spec(text, PoolSource::Root { space: None, cidrs })
}

/// A child pool of a length (`24`) or of a block (`10.0.0.0/24`).
pub(crate) fn child_pool_spec(text: &str, parent: &str, wanted: &str) -> PoolSpec {
    let wanted = match wanted.parse() {
        Ok(length) => ChildBlock::Length(length),
        Err(_) => ChildBlock::Cidr(parse_cidr(wanted)),
    };
    pool_spec(
        text,
        PoolSource::Child {
            parent: PoolRef {
                tenant: None,
                name: name(parent),
            },
            block: wanted,
        },
    )
}

pub(crate) fn with_prefix_lengths(
    mut spec: PoolSpec,
    min: Option<u8>,
    max: Option<u8>,
    default: Option<u8>,
) -> PoolSpec {
    (
        spec.min_prefix_length,
        spec.max_prefix_length,
        spec.default_prefix_length,
    ) = (min, max, default);
    spec
}

/// A grace period of this many seconds.
pub(crate) fn grace_lifecycle(seconds: u32) -> PoolLifecycle {
    PoolLifecycle {
        grace_seconds: Some(seconds),
        ..PoolLifecycle::default()
    }
}

pub(crate) fn with_lifecycle(mut spec: PoolSpec, lifecycle: PoolLifecycle) -> PoolSpec {
    spec.lifecycle = lifecycle;
    spec
}

/// A claim inside ranges: CIDRs, addresses or `first-last`, divided by spaces.
pub(crate) fn with_allowed_ranges(mut spec: ClaimSpec, ranges: &str) -> ClaimSpec {
    spec.within = ranges
        .split_whitespace()
        .map(|range| match range.split_once('-') {
            Some((first, last)) => Range {
                first: address(first),
                last: address(last),
            },
            None if range.contains('/') => Range::from(parse_cidr(range)),
            None => Range::from(Prefix::single(address(range))),
        })
        .collect();
    spec
}

pub(crate) fn with_gateway(mut spec: PoolSpec, rule: Gateway) -> PoolSpec {
    spec.gateway = Some(rule);
    spec
}

/// Excludes ranges: `10.0.0.0-10.0.0.9` or a single address.
pub(crate) fn with_exclusions(mut spec: PoolSpec, runs: &[(&str, &str)]) -> PoolSpec {
    spec.exclude = runs
        .iter()
        .map(|(run, reason)| {
            let (first, last) = run.split_once('-').unwrap_or((run, run));
            Exclusion {
                first: address(first),
                last: address(last),
                reason: Box::from(*reason),
                text: Box::from(*run),
                kind: ExclusionKind::Untyped,
            }
        })
        .collect();
    spec
}

/// A claim of the pool's default length, of a length (`28`), or of a block (`10.0.0.0/28`).
pub(crate) fn claim_request(text: &str, pool: &str, wanted: &str) -> ClaimSpec {
    let length = wanted.parse().ok();
    let cidr = if wanted.is_empty() || length.is_some() {
        None
    } else {
        Some(parse_cidr(wanted))
    };
    ClaimSpec {
        prefix_length: length,
        cidr,
        ..ClaimSpec::new(
            name(TENANT),
            name(text),
            PoolRef {
                tenant: None,
                name: name(pool),
            },
        )
    }
}

/// From a pool, `name` or `tenant/name`.
pub(crate) fn from_pool(text: &str) -> ClaimFrom {
    let (tenant, pool) = match text.split_once('/') {
        Some((tenant, pool)) => (Some(name(tenant)), pool),
        None => (None, text),
    };
    ClaimFrom::Pool(PoolRef {
        tenant,
        name: name(pool),
    })
}

pub(crate) fn release_request(text: &str, generation: Option<u64>) -> ClaimRelease {
    ClaimRelease {
        tenant: name(TENANT),
        name: name(text),
        generation,
    }
}

pub(crate) fn claim_operation(text: &str, pool: &str, wanted: &str) -> Operation {
    Operation::CreateClaim(Box::new(claim_request(text, pool, wanted)))
}

pub(crate) fn release_operation(text: &str, generation: Option<u64>) -> Operation {
    Operation::ReleaseClaim(release_request(text, generation))
}

pub(crate) fn batch_command(atomic: bool, operations: Vec<Operation>) -> Command {
    Command::Batch {
        tenant: name(TENANT),
        atomic,
        operations,
    }
}

pub(crate) fn pool_delete_command(text: &str) -> Command {
    Command::PoolDelete {
        tenant: name(TENANT),
        pool: name(text),
        if_revision: None,
    }
}

/// An edit of a pool.
pub(crate) fn pool_edit_command(text: &str, changes: Vec<PoolChange>) -> Command {
    Command::PoolEdit(Box::new(PoolEdit {
        tenant: name(TENANT),
        pool: name(text),
        if_revision: None,
        changes,
    }))
}

pub(crate) fn claim_edit_command(text: &str, changes: Vec<ClaimChange>) -> Command {
    Command::ClaimEdit(Box::new(ClaimEdit {
        tenant: name(TENANT),
        name: name(text),
        changes,
    }))
}

pub(crate) fn confirm_command(text: &str, key: Option<&str>, generation: Option<u64>) -> Command {
    Command::ClaimConfirm(ClaimConfirm {
        tenant: name(TENANT),
        name: name(text),
        owner: key.map(parse_owner),
        generation,
    })
}

pub(crate) fn renew_command(
    text: &str,
    key: Option<&str>,
    generation: Option<u64>,
    ttl: Option<u32>,
) -> Command {
    Command::ClaimRenew(ClaimRenew {
        tenant: name(TENANT),
        name: name(text),
        owner: key.map(parse_owner),
        generation,
        ttl_seconds: ttl,
    })
}

pub(crate) fn reclaim_command(cidr: &str, generation: u64) -> Command {
    Command::AllocationReclaim(AllocationReclaim {
        tenant: name(TENANT),
        space: name("default"),
        cidr: parse_cidr(cidr),
        generation,
    })
}

pub(crate) fn tenant_edit_command(changes: Vec<TenantChange>) -> Command {
    Command::TenantEdit(Box::new(TenantEdit {
        tenant: name(TENANT),
        changes,
    }))
}

/// Some labels get a value, or go.
pub(crate) fn labels_change(entries: &[(&str, Option<&str>)]) -> LabelsChange {
    let entry = |(key, value): &(&str, Option<&str>)| (Box::from(*key), value.map(Box::from));
    LabelsChange {
        clear: false,
        entries: entries.iter().map(entry).collect(),
    }
}

/// The blocks of a root pool as an edit.
pub(crate) fn cidrs_change(texts: &str) -> PoolChange {
    match root_pool_spec("p", texts).source {
        PoolSource::Root { cidrs, .. } => PoolChange::Cidrs(cidrs),
        PoolSource::Child { .. } => unreachable!("a root is made of CIDRs"),
    }
}

/// The exclusions of a pool as an edit.
pub(crate) fn exclusions_change(runs: &[(&str, &str)]) -> PoolChange {
    PoolChange::Exclude(with_exclusions(root_pool_spec("p", ""), runs).exclude)
}

impl From<PoolSpec> for TestCommand {
    fn from(spec: PoolSpec) -> Self {
        Self(Command::PoolCreate(Box::new(spec)), None)
    }
}

impl From<ClaimSpec> for TestCommand {
    fn from(spec: ClaimSpec) -> Self {
        Self(Command::ClaimCreate(Box::new(spec)), None)
    }
}

impl From<ClaimRelease> for TestCommand {
    fn from(spec: ClaimRelease) -> Self {
        Self(Command::ClaimRelease(spec), None)
    }
}

impl From<TenantSpec> for TestCommand {
    fn from(spec: TenantSpec) -> Self {
        Self(Command::TenantCreate(Box::new(spec)), None)
    }
}

impl From<Command> for TestCommand {
    fn from(command: Command) -> Self {
        Self(command, None)
    }
}

impl From<(PresentedCredential, Command)> for TestCommand {
    fn from((credential, command): (PresentedCredential, Command)) -> Self {
        Self(command, Some(credential))
    }
}

/// A command with its credential.
pub(crate) struct TestCommand(pub(crate) Command, pub(crate) Option<PresentedCredential>);

/// The envelope of a command.
pub(crate) fn envelope(given: impl Into<TestCommand>) -> Envelope {
    let TestCommand(command, credential) = given.into();
    Envelope {
        credential,
        actor: Box::from("tester"),
        source: Box::from("192.0.2.1"),
        command,
    }
}

/// All pages of a list.
pub(crate) fn all_pages<T, K>(mut page: impl FnMut(Option<&K>) -> Page<T, K>) -> Vec<T> {
    let (mut items, mut after) = (Vec::new(), None);
    loop {
        let next = page(after.as_ref());
        items.extend(next.items);
        after = next.next;
        if after.is_none() {
            return items;
        }
    }
}

/// An entry of commands.
pub(crate) fn log_entry(mono_ms: u64, commands: Vec<Command>) -> Entry {
    let stamp = Stamp {
        clock_term: 1,
        clock_node: 1,
        mono_ms,
        wall_ms: Some(1_000_000 + mono_ms),
    };
    Entry {
        stamp,
        commands: commands.into_iter().map(envelope).collect(),
    }
}

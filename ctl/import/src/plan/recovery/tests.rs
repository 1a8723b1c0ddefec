//! Tests the plan of a recovery, from facts and without a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use api::fields::PoolRef;
use api::scalar::{Hex128, Time};
use api::views::{Claim, ExportedStatus};
use ctl_servers::source::Location;
use ipam_types::prefix::Prefix;
use ipam_types::view::Phase;
use proptest::prelude::*;
use serde_json::json;

use super::{Restored, plan_recovery};
use crate::args::RecoverFlags;
use crate::facts::origin::{Authority, ExportOrigin, ExportStamp, Naming, TerraformResource};
use crate::facts::servers::{HostFact, HostSource, ServerFacts};
use crate::facts::{Item, Subject};
use crate::inventory::allocations::{Allocations, BlockUse, TakenBlock};
use crate::inventory::claims::{labelled_dns_name, labelled_macs};
use crate::plan::testing::{
    RESTORE_REVISION, TIME, block, claim, host, inventory, mac, options, origin, range,
};

const LOST: u128 = 1;
const RESTORED: u128 = 2;
const BACKUP_REVISION: u64 = 50;
const NAMES: [&str; 7] = ["a", "b", "c", "d.example.org", "e.example.org", "f", "g"];
const HOSTS: [u8; 9] = [2, 3, 4, 5, 6, 7, 8, 100, 101];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    /// With its cluster and revision.
    Export(u128, u64),
    /// An export without labels, with its revision.
    Allocations(u64),
    State,
    Table,
    /// Each row has four addresses.
    Ranges,
    Reservations,
    Zone,
    Leases,
    Scan,
}

/// A name, a host, the last byte of a MAC address, and a generation.
type Line = (&'static str, u8, Option<u8>, u64);

#[derive(Debug, Clone)]
struct File(String, Kind, Vec<Line>);

#[derive(Debug, Clone, PartialEq)]
struct Holder {
    name: String,
    dns_name: Option<String>,
    macs: Vec<String>,
    authority: Authority,
}

/// The tenant after the plan.
#[derive(Debug, PartialEq)]
struct Outcome {
    claims: BTreeMap<Prefix, Holder>,
    conflicts: usize,
    is_open: bool,
}

fn file(kind: Kind, lines: &[Line]) -> File {
    File(format!("{kind:?}"), kind, lines.to_vec())
}

fn add_facts(File(path, kind, lines): &File, items: &mut Vec<Item>, servers: &mut ServerFacts) {
    for &(name, number, hardware, generation) in lines {
        let mut origin = origin(path, Authority::Holder);
        let mut serve = |source, hardware: Option<u8>| {
            let fact = HostFact {
                mac: hardware.map(mac),
                ..HostFact::new(&Location::start_of(Path::new(path)), source, name)
            };
            servers.hosts.push((block(number).first(), fact));
        };
        match *kind {
            Kind::Reservations => serve(HostSource::Reservation, hardware),
            Kind::Zone => serve(HostSource::AddressRecord, None),
            Kind::Ranges => items.push(Item::Fact(range(&origin, name, number, number + 3))),
            Kind::Table => items.push(Item::Fact(host(&origin, name, number, hardware))),
            Kind::Leases | Kind::Scan => {
                (origin.authority, origin.is_dynamic) =
                    (Authority::Sighting, *kind == Kind::Leases);
                items.push(Item::Fact(host(
                    &origin,
                    if origin.is_dynamic { name } else { "" },
                    number,
                    hardware,
                )));
            }
            Kind::Export(..) | Kind::Allocations(_) | Kind::State => {
                let (kind, lacks_details) = match *kind {
                    Kind::Allocations(revision) => (Kind::Export(LOST, revision), true),
                    other => (other, false),
                };
                (origin.naming, origin.generation) = (Naming::Stated, Some(generation));
                if let Kind::Export(cluster, revision) = kind {
                    let stamp = Some(ExportStamp {
                        cluster: Some(Hex128(cluster)),
                        revision,
                        time: Time(0),
                        filtered: false,
                    });
                    origin.export = Some(Box::new(ExportOrigin {
                        tenant: Some("acme".to_owned()),
                        stamp,
                        lacks_details,
                    }));
                } else {
                    origin.terraform = Some(Box::new(TerraformResource {
                        vlan_ranges: None,
                        lineage: Some(path.clone()),
                        serial: Some(1),
                        created_at: None,
                        node_block: None,
                    }));
                }
                let mut fact = host(&origin, name, number, hardware);
                if let Subject::Host(host) = &mut fact.subject {
                    host.claim.pool = Some(PoolRef {
                        tenant: None,
                        name: "lan".to_owned(),
                    });
                    host.claim.exported = Some(ExportedStatus {
                        phase: Phase::Allocated,
                        ends_at: None,
                    });
                    if lacks_details {
                        host.claim.exported = None;
                        host.claim.labels.0.clear();
                    }
                }
                items.push(Item::Fact(fact));
            }
        }
    }
}

fn restored(backup: &[Line]) -> Restored {
    let claims: Vec<Claim> = backup.iter().map(|it| claim(it.0, it.1, it.2)).collect();
    let mut allocations = Allocations::default();
    for block in backup.iter().map(|it| block(it.1)) {
        let taken = TakenBlock {
            block,
            used_as: BlockUse::Own,
            is_child: false,
            awaits_reclaim: false,
            generation: 1,
            revision: 9,
            allocated_at: Time(0),
        };
        allocations
            .add_pool("lan".to_owned())
            .insert(block.first(), taken);
    }
    let restore = json!({
        "backupClusterId": Hex128(LOST), "backupRevision": BACKUP_REVISION, "backupGeneration": 1, "backupAt": TIME,
        "revision": RESTORE_REVISION, "restoredAt": TIME,
    });
    let recovery = json!({ "active": true, "restoreRevision": RESTORE_REVISION, "restore": restore, "clusterId": Hex128(RESTORED), "hosts": [] });
    Restored {
        recovery: serde_json::from_value(recovery).unwrap(),
        inventory: inventory(&claims),
        allocations,
    }
}

/// Applies the plan as a closed pool does: a claim replaces those of the backup that have its name or its addresses.
fn recover(backup: &[Line], files: &[File], release_unlisted: bool) -> Result<Outcome, String> {
    let (mut items, mut servers, mut restored) =
        (Vec::new(), ServerFacts::default(), restored(backup));
    for file in files {
        add_facts(file, &mut items, &mut servers);
    }
    let (flags, reports) = (
        RecoverFlags {
            release_unlisted,
            keep_closed: false,
        },
        restored.recovery.clone(),
    );
    let mut plan = plan_recovery(items, servers, &mut restored, &options(), flags)
        .map_err(|it| it.to_string())?;
    let mut claims = BTreeMap::new();
    let released: Vec<Prefix> = plan.report_unlisted().iter().map(|it| it.block).collect();
    for held in plan
        .inventory
        .claims
        .values()
        .filter(|it| !released.contains(&it.block))
    {
        claims.insert(
            held.block,
            Holder {
                name: held.name.clone(),
                dns_name: held.dns_name.clone(),
                macs: held.macs.clone(),
                authority: Authority::Holder,
            },
        );
    }
    let updates = plan
        .confirmations
        .iter()
        .filter(|it| it.exported.is_some())
        .map(|it| (it, false, Authority::Holder));
    let mut written = BTreeSet::new();
    for (claim, inherits, authority) in updates.chain(
        plan.claims
            .iter()
            .map(|it| (&it.claim, it.is_successor, it.location.origin.authority)),
    ) {
        let (name, block): (_, Prefix) = (
            claim.name.clone().unwrap(),
            claim.cidr.as_ref().unwrap().parse().unwrap(),
        );
        claims.retain(|other, it| {
            let stays = it.name != name && !other.overlaps(block);
            assert!(
                stays || !written.contains(&it.name),
                "{name} collides with no planned claim"
            );
            stays
        });
        let before = plan.inventory.claims.get(&name).filter(|_| inherits);
        let dns_name =
            labelled_dns_name(&claim.labels).or(before.and_then(|it| it.dns_name.clone()));
        let macs = Some(labelled_macs(&claim.labels))
            .filter(|it| !it.is_empty())
            .or(before.map(|it| it.macs.clone()));
        written.insert(name.clone());
        claims.insert(
            block,
            Holder {
                name,
                dns_name,
                macs: macs.unwrap_or_default(),
                authority,
            },
        );
    }
    let conflicts = plan.failed_count();
    Ok(Outcome {
        claims,
        conflicts,
        is_open: conflicts == 0 && plan.openings(&reports) == [("lan", None)],
    })
}

/// Checks the files in both orders, with `--release-unlisted`.
#[track_caller]
fn check(backup: &[Line], mut files: Vec<File>, expected: &str) {
    for _ in 0..2 {
        let outcome = recover(backup, &files, true).unwrap();
        let claims = outcome.claims.iter().map(|(block, it)| {
            let dns_name = it.dns_name.as_ref().map(|it| format!("dns:{it}"));
            let labels = dns_name
                .into_iter()
                .chain(it.macs.iter().map(|it| format!("mac:{}", &it[15..])));
            [block.first().to_string()[6..].to_owned(), it.name.clone()]
                .into_iter()
                .chain(labels)
                .collect::<Vec<_>>()
                .join(" ")
        });
        let state = match (outcome.conflicts, outcome.is_open) {
            (0, true) => "open",
            (0, false) => "closed",
            _ => "conflict",
        };
        assert_eq!(
            format!("{state}: {}", claims.collect::<Vec<_>>().join(", ")),
            expected
        );
        files.reverse();
    }
}

const A: Line = ("a", 2, None, 1);
const B: Line = ("b", 3, None, 2);
const CURRENT: Kind = Kind::Export(LOST, 60);

#[test]
fn only_a_newer_export_of_the_lost_cluster_opens_and_releases() {
    let export = |cluster, revision| vec![file(Kind::Export(cluster, revision), &[B])];
    check(&[A], export(LOST, 51), "open: .3 b");
    check(&[A], export(LOST, BACKUP_REVISION), "closed: .2 a");
    check(&[A], export(7, 51), "closed: .2 a, .3 b");
    for (files, reason) in [
        (export(LOST, 49), "older than the backup"),
        (
            export(RESTORED, RESTORE_REVISION),
            "of the restored cluster",
        ),
    ] {
        assert!(recover(&[A], &files, true).unwrap_err().contains(reason));
    }
    let older = file(Kind::Export(LOST, 49), &[A]);
    check(
        &[A],
        vec![older.clone(), file(Kind::Table, &[B])],
        "open: .2 a, .3 b",
    );
    check(&[A], vec![older, file(CURRENT, &[B])], "open: .3 b");
}

#[test]
fn sightings_and_fixed_hosts_open_only_a_pool_without_other_claims() {
    for kind in [Kind::Leases, Kind::Zone, Kind::Reservations] {
        check(&[A], vec![file(kind, &[B])], "closed: .2 a, .3 b");
    }
    check(&[A], vec![file(Kind::Leases, &[A, B])], "open: .2 a, .3 b");
    check(
        &[A],
        vec![file(Kind::Reservations, &[A, B])],
        "closed: .2 a, .3 b",
    );
}

#[test]
fn the_higher_generation_wins() {
    let (old, new, moved) = (("x", 5, None, 5), ("y", 5, None, 7), ("y", 6, None, 9));
    check(
        &[],
        vec![file(CURRENT, &[old]), file(Kind::State, &[new])],
        "open: .5 y",
    );
    check(
        &[],
        vec![file(CURRENT, &[new]), file(Kind::State, &[old])],
        "open: .5 y",
    );
    let later = |line| file(Kind::Export(LOST, 70), &[line]);
    check(
        &[],
        vec![
            file(CURRENT, &[old]),
            file(Kind::State, &[new]),
            later(moved),
        ],
        "open: .6 y",
    );
    check(
        &[],
        vec![file(CURRENT, &[old]), later(("x", 5, Some(1), 5))],
        "open: .5 x mac:01",
    );
}

#[test]
fn facts_about_one_address_add_up() {
    let (published, lease) = (
        file(Kind::Reservations, &[("b.example.org", 3, None, 0)]),
        file(Kind::Leases, &[("pc", 3, Some(1), 0)]),
    );
    check(
        &[],
        vec![published.clone(), lease.clone()],
        "open: .3 b.example.org dns:b.example.org mac:01",
    );
    check(
        &[],
        vec![published, lease, file(Kind::Table, &[B])],
        "open: .3 b dns:b.example.org mac:01",
    );
}

#[test]
fn a_table_settles_a_mac_address_but_not_another_table() {
    let till = ("till", 9, Some(7), 1);
    let (lease, table, export) = (
        file(Kind::Leases, &[("till", 9, Some(1), 0)]),
        file(Kind::Table, &[till]),
        file(CURRENT, &[till]),
    );
    check(
        &[till],
        vec![lease.clone(), export.clone()],
        "conflict: .9 till mac:07",
    );
    check(
        &[till],
        vec![lease, export, table.clone()],
        "open: .9 till mac:07",
    );
    check(
        &[],
        vec![
            table,
            File("other".to_owned(), Kind::Table, vec![("door", 9, None, 0)]),
        ],
        "conflict: ",
    );
}

#[test]
fn a_list_of_allocations_keeps_the_details_of_an_export() {
    let export = file(CURRENT, &[("x", 5, Some(1), 5)]);
    for (revision, line, expected) in [
        (60, ("x", 5, None, 5), ".5"),
        (70, ("x", 5, None, 5), ".5"),
        (70, ("x", 6, None, 6), ".6"),
    ] {
        check(
            &[],
            vec![export.clone(), file(Kind::Allocations(revision), &[line])],
            &format!("open: {expected} x mac:01"),
        );
    }
}

#[test]
fn a_state_decides_the_labels_of_its_generation() {
    let files = vec![
        file(CURRENT, &[("x", 5, Some(1), 5)]),
        file(Kind::State, &[("x", 5, Some(2), 5)]),
    ];
    check(&[], files, "open: .5 x mac:02");
}

#[test]
fn a_later_export_ends_what_it_lacks_only_if_it_is_said_to_be_complete() {
    let files = vec![file(CURRENT, &[A, B]), file(Kind::Export(LOST, 70), &[B])];
    assert_eq!(recover(&[], &files, false).unwrap().claims.len(), 2);
    check(&[], files, "open: .3 b");
}

/// Lines with different names and addresses.
fn lines() -> impl Strategy<Value = Vec<Line>> {
    let rest = prop::collection::vec((prop::option::of(1..4_u8), 2..9_u64), 0..4);
    (Just(NAMES).prop_shuffle(), Just(HOSTS).prop_shuffle(), rest).prop_map(
        |(names, hosts, rest)| {
            rest.into_iter()
                .enumerate()
                .map(|(at, it)| (names[at], hosts[at], it.0, it.1))
                .collect()
        },
    )
}

fn files(
    kinds: &'static [Kind],
    count: std::ops::Range<usize>,
) -> impl Strategy<Value = Vec<File>> {
    let one = (any::<u64>(), prop::sample::select(kinds), lines());
    prop::collection::vec(one, count).prop_map(|all| {
        all.into_iter()
            .enumerate()
            .map(|(at, (name, kind, lines))| {
                File(format!("{name}-{at}-{}", kinds.len()), kind, lines)
            })
            .collect()
    })
}

const KINDS: [Kind; 12] = [
    Kind::Zone,
    Kind::Leases,
    Kind::Scan,
    Kind::Reservations,
    Kind::Table,
    Kind::Ranges,
    Kind::State,
    CURRENT,
    Kind::Export(LOST, 70),
    Kind::Export(LOST, 40),
    Kind::Export(7, 60),
    Kind::Allocations(70),
];

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_order_of_the_files_gives_the_same_result(
        backup in lines(),
        (files, shuffled) in files(&KINDS, 2..7).prop_flat_map(|it| (Just(it.clone()), Just(it).prop_shuffle())),
        releases: bool,
    ) {
        prop_assert_eq!(recover(&backup, &files, releases), recover(&backup, &shuffled, releases));
    }

    #[test]
    fn a_poorer_list_of_the_same_holders_changes_no_claim(
        lines in lines(),
        richer in prop::sample::select(&[CURRENT, Kind::State, Kind::Table][..]),
        poorer in files(&[Kind::Allocations(60), Kind::Allocations(70), Kind::Table], 1..3),
        releases: bool,
    ) {
        let bare: Vec<Line> = lines.iter().map(|it| (it.0, it.1, None, it.3)).collect();
        let mut files = vec![file(richer, &lines)];
        let before = recover(&[], &files, releases);
        files.extend(poorer.into_iter().map(|it| File(it.0, it.1, bare.clone())));
        prop_assert_eq!(before, recover(&[], &files, releases));
    }

    #[test]
    fn a_file_of_sightings_removes_no_claim_name_or_mac_address(
        backup in lines(),
        files in files(&KINDS, 0..5),
        added in files(&KINDS[..3], 1..2),
        releases: bool,
    ) {
        if let Ok(before) = recover(&backup, &files, releases) {
            let after = recover(&backup, &[files.clone(), added.clone()].concat(), releases).unwrap();
            check_nothing_removed(&before, &after, &files, &added[0]);
        }
    }
}

/// A claim has one name and one MAC address, so a value may change if it is from a sighting that the new one contradicts.
fn check_nothing_removed(before: &Outcome, after: &Outcome, files: &[File], added: &File) {
    let sighted = files
        .iter()
        .filter(|it| KINDS[..3].contains(&it.1))
        .flat_map(|it| &it.2);
    for (at, old) in &before.claims {
        let new = after
            .claims
            .get(at)
            .unwrap_or_else(|| panic!("{at} keeps its claim"));
        let rival = added.2.iter().find(|it| block(it.1) == *at);
        let disputed: Vec<_> = sighted
            .clone()
            .filter(|it| block(it.1) == *at)
            .filter_map(|it| Some((it, rival?)))
            .collect();
        let has_other_name = disputed.iter().any(|(one, other)| one.0 != other.0);
        let is_conflict = !disputed.is_empty() && after.conflicts > 0;
        // Of two hosts that call themselves the same, one gets its address appended.
        let plain = |it: &Holder| it.name.replace(&format!("-{}", at.first()), "");
        let is_sighted_name_kept =
            has_other_name || old.name.starts_with("import-") || plain(old) == plain(new);
        assert!(
            old.name == new.name || (old.authority == Authority::Sighting && is_sighted_name_kept),
            "{old:?} {new:?}"
        );
        assert!(
            old.dns_name.is_none()
                || old.dns_name == new.dns_name
                || (has_other_name && new.dns_name.is_some())
                || is_conflict,
            "{old:?} {new:?}"
        );
        assert!(
            old.macs.is_empty() || old.macs == new.macs || is_conflict,
            "{old:?} {new:?}"
        );
    }
}

//! With random commands between its pages, a listing has each object exactly once that was in its list throughout. A
//! list of allocations also has every address whose block was replaced meanwhile.
//!
//! The model reads every list whole after each command, and follows the objects from one state to the next. The
//! environment variables of `commands` apply here too.

mod changes;

use std::cmp;
use std::collections::{BTreeMap, BTreeSet};

use allocator::state::Lists;
use allocator::{State, rules};
use chaos::fuzz::commands::{GUEST_TENANT, OWNER_TENANT, random_command, setup_commands};
use cluster_tests::quick_or_full;
use ipam_types::access::{Bearer, PresentedCredential, TokenHash};
use ipam_types::answer::Rejection;
use ipam_types::command::{Command, Entry, Envelope, Position, Stamp};
use ipam_types::filter::{AllocationFilter, ClaimFilter, PoolFilter};
use ipam_types::history::{HistoryFilter, HoldingView};
use ipam_types::listing::{Cursor, PageError};
use ipam_types::name::Name;
use ipam_types::prefix::{Family, Prefix};
use ipam_types::settings::{SettingChange, SettingsEdit};
use ipam_types::view::{AllocationView, ClaimView, Page, Phase, PoolView};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use crate::commands::seed_range;

const STEPS: u64 = 500;
const LISTINGS_AT_ONCE: usize = 12;
/// A history in which a part of a split gets the ID of a pool that had the same addresses in another tenant.
const SEED_WITH_REUSED_POOL_ID: u64 = 43;
/// A history in which a pool moves into a sibling, whose new block has the same key as the moved pool's block.
const SEED_WITH_EQUAL_KEYS: u64 = 3;
/// A history in which a child pool is merged into its parent, whose own block must keep its place.
const SEED_WITH_MERGED_CHILD: u64 = 10;

/// What a listing must have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Promise {
    Objects,
    /// Also the addresses of the blocks that were replaced.
    Addresses,
}

/// What identifies an item in one state.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Row {
    /// The tenant, the creation time and the name.
    Pool(Name, u64, Name),
    /// The generation.
    Claim(u64),
    /// The generation and the block.
    Block(u64, Prefix),
    /// The generation.
    Holding(u64),
}

/// Reads the next page of a listing with a limit. Returns its rows, and whether the listing has ended.
type Reader = Box<dyn FnMut(&State, usize) -> Result<(Vec<Row>, bool), PageError>>;

/// The choices that select a list and its filter.
#[derive(Debug, Clone)]
struct ListChoice {
    kind: u8,
    tenant: Option<Name>,
    pool: Option<Name>,
    within: Option<Prefix>,
}

/// A listing in progress. It knows each object by the row that the object had when it was created.
struct OpenListing {
    list: ListChoice,
    reader: Reader,
    throughout: BTreeSet<Row>,
    /// The addresses that were held throughout, each with the rows that have had them, the current row last.
    held: Vec<(Prefix, Vec<Row>)>,
    listed: Vec<Row>,
    /// The length of [`World::log`] when the listing began.
    log_start: usize,
}

#[derive(Default)]
struct World {
    state: State,
    entries: u64,
    /// The commands that have changed the state, for the report of a failure.
    log: Vec<Command>,
    /// The first row of each object that has had several.
    first_rows: BTreeMap<Row, Row>,
    /// The blocks that a change of the plan or a growth has made from addresses of each of these blocks.
    heirs: BTreeMap<Row, Vec<(Prefix, Row)>>,
}

#[test]
fn a_listing_has_each_lasting_object_once_whatever_changes_between_its_pages() {
    let seeds = seed_range(quick_or_full(3, 60)).chain([
        SEED_WITH_REUSED_POOL_ID,
        SEED_WITH_EQUAL_KEYS,
        SEED_WITH_MERGED_CHILD,
    ]);
    let counts =
        seeds.map(|seed| check_history(seed, World::random_reordering, Promise::Addresses));
    assert!(counts.sum::<usize>() > 0, "no listing had an object");
}

#[test]
fn a_listing_of_allocations_loses_no_address_to_splits_and_merges_between_its_pages() {
    let seeds = seed_range(quick_or_full(4, 60));
    let counts =
        seeds.map(|seed| check_history(seed, World::random_regrouping, Promise::Addresses));
    assert!(counts.sum::<usize>() > 0, "no listing had an object");
}

#[test]
fn a_listing_follows_claims_through_inserted_pools_and_other_spaces() {
    let seeds = seed_range(quick_or_full(3, 250));
    let counts = seeds.map(|seed| check_history(seed, World::random_nesting, Promise::Objects));
    assert!(counts.sum::<usize>() > 0, "no listing had an object");
}

/// Returns the number of objects that were checked. One history of six keeps few events, so that listings may expire.
fn check_history(
    seed: u64,
    change: fn(&World, &mut StdRng) -> Option<Command>,
    promise: Promise,
) -> usize {
    let (mut world, mut random) = (World::default(), StdRng::seed_from_u64(seed));
    let family = if seed % 4 == 3 {
        Family::IPv6
    } else {
        Family::IPv4
    };
    let versions =
        (rules::FIRST + 1..=rules::NEWEST).map(|version| Command::ActivateVersion { version });
    let retention = (seed % 6 == 2).then(|| {
        Command::SettingsEdit(SettingsEdit {
            events_max_age_seconds: SettingChange::To(60),
            ..SettingsEdit::default()
        })
    });
    for command in versions.chain(setup_commands(family)).chain(retention) {
        world.apply(command);
    }
    let (mut open, mut checked) = (Vec::<OpenListing>::new(), 0);
    for step in 0..STEPS {
        let command = if random.random_ratio(1, 2) {
            change(&world, &mut random)
        } else {
            random_command(&mut random, family, &world.state)
        };
        if let Some(command) = command {
            world.apply(command);
        }
        let is_new = open.len() < LISTINGS_AT_ONCE;
        open.extend(is_new.then(|| world.open_random_listing(&mut random)));
        open.retain_mut(|listing| {
            let present = world.whole_list(&listing.list);
            listing.throughout.retain(|row| present.contains(row));
            listing.held = world.follow_addresses(&listing.held, &present);
            if random.random_ratio(1, 2) {
                return true;
            }
            let context = format!("IPAM_SEED={seed}, step {step}, {:?}", listing.list);
            let (rows, is_done) = match (listing.reader)(&world.state, random.random_range(1..4)) {
                Ok(page) => page,
                Err(PageError::Rejected(_)) => return false,
                Err(error) => {
                    let is_compacted = world.state.history_reach().dropped.is_some();
                    assert!(
                        error == PageError::Expired && is_compacted,
                        "{context}: {error:?}"
                    );
                    return false;
                }
            };
            listing
                .listed
                .extend(rows.into_iter().map(|row| world.first_row(row)));
            for row in listing.throughout.iter().filter(|_| is_done) {
                let count = listing.listed.iter().filter(|it| *it == row).count();
                let (listed, log) = (&listing.listed, &world.log[listing.log_start..]);
                assert_eq!(count, 1, "{context}: {row:?} in {listed:?} after {log:?}");
                checked += 1;
            }
            let checks_addresses = is_done && promise == Promise::Addresses;
            for (addresses, rows) in listing.held.iter().filter(|_| checks_addresses) {
                let (listed, log) = (&listing.listed, &world.log[listing.log_start..]);
                // A listing may leave out a new allocation if it has another one of the same block.
                let has_same_block = |row: &Row| match (row, rows.last()) {
                    (Row::Block(_, block), Some(Row::Block(_, last))) => {
                        rows.len() > 1 && block == last
                    }
                    _ => false,
                };
                assert!(
                    listed
                        .iter()
                        .any(|row| rows.contains(row) || has_same_block(row)),
                    "{context}: {addresses} of {rows:?} in {listed:?} after {log:?}"
                );
            }
            !is_done
        });
    }
    world.state.verify().expect("the indexes are consistent");
    checked
}

impl World {
    fn apply(&mut self, command: Command) {
        let (claims, pools) = (self.all_claims(), self.all_pools());
        let replaces_blocks = matches!(command, Command::PlanChange(_) | Command::ClaimGrow(_));
        let blocks = replaces_blocks.then(|| self.all_blocks());
        let replaced = match &command {
            Command::ClaimRename(it) => Some(it.generation),
            Command::ClaimMove(it) => Some(it.generation),
            Command::ClaimHandover(it) => Some(it.generation),
            Command::ClaimGrow(it) => Some(it.generation),
            _ => None,
        };
        let revision = self.state.revision();
        self.entries += 1;
        let admin = self.state.credential_of(&Bearer::Token(TokenHash([1; 32])));
        let commands = vec![Envelope {
            credential: admin.map(|it| PresentedCredential::new(it.id)),
            ..Envelope::of_node(command.clone())
        }];
        let (index, mono_ms) = (self.entries, self.entries * 1_000);
        let stamp = Stamp {
            clock_term: 1,
            clock_node: 1,
            mono_ms,
            wall_ms: Some(mono_ms),
        };
        self.state.apply(
            Position {
                term: 1,
                node: 1,
                index,
            },
            &Entry { stamp, commands },
        );
        self.log
            .extend((self.state.revision() > revision).then_some(command));
        self.follow_claims(&claims, replaced);
        self.follow_pools(&pools);
        if let Some(blocks) = blocks {
            self.follow_blocks(&blocks);
        }
    }

    /// Links each block that has ended to the new blocks that have its addresses in the same pool.
    fn follow_blocks(&mut self, before: &[AllocationView]) {
        let after = self.all_blocks();
        let row = |it: &AllocationView| Row::Block(it.generation, it.cidr);
        let is_in =
            |all: &[AllocationView], one: &AllocationView| all.iter().any(|it| row(it) == row(one));
        for old in before.iter().filter(|it| !is_in(&after, it)) {
            let is_heir = |it: &&AllocationView| {
                (&it.tenant, &it.pool, it.purpose) == (&old.tenant, &old.pool, old.purpose)
                    && it.cidr.overlaps(old.cidr)
                    && !is_in(before, it)
            };
            let heirs = after.iter().filter(is_heir).map(|it| (it.cidr, row(it)));
            self.heirs.insert(self.first_row(row(old)), heirs.collect());
        }
    }

    /// The addresses of `held` that a row of `present` still has.
    fn follow_addresses(
        &self,
        held: &[(Prefix, Vec<Row>)],
        present: &BTreeSet<Row>,
    ) -> Vec<(Prefix, Vec<Row>)> {
        let mut kept = Vec::new();
        for (addresses, rows) in held {
            let last = rows.last().expect("a row");
            let own = [(*addresses, last.clone())];
            for (block, row) in self.heirs.get(last).map_or(&own[..], Vec::as_slice) {
                if present.contains(row) && block.overlaps(*addresses) {
                    let mut rows = rows.clone();
                    rows.extend((row != last).then(|| row.clone()));
                    kept.push((cmp::max_by_key(*block, *addresses, |it| it.length()), rows));
                }
            }
        }
        kept
    }

    fn all_blocks(&self) -> Vec<AllocationView> {
        let filter = AllocationFilter::default();
        self.state
            .lists()
            .allocations_everywhere(&filter, None, 2_000)
            .items
    }

    /// Links each new generation to the one that it continues, as a claim and as a block. `replaced` is the
    /// generation that the command has renamed, moved, handed over or grown.
    fn follow_claims(&mut self, before: &[ClaimView], replaced: Option<u64>) {
        let after = self.all_claims();
        let is_in = |all: &[ClaimView], claim: &ClaimView, is_same_phase: bool| {
            let mut same = all.iter().filter(|it| it.generation == claim.generation);
            same.any(|it| !is_same_phase || it.phase == claim.phase)
        };
        for new in after.iter().filter(|it| !is_in(before, it, false)) {
            for old in before.iter().filter(|it| !is_in(&after, it, true)) {
                let is_succession = replaced == Some(old.generation);
                if is_succession {
                    self.link(Row::Claim(old.generation), Row::Claim(new.generation));
                }
                if (is_succession || new.returned)
                    && (old.block, &old.pool) == (new.block, &new.pool)
                {
                    self.link(
                        Row::Block(old.generation, old.block),
                        Row::Block(new.generation, new.block),
                    );
                }
            }
        }
    }

    /// Links a renamed pool to its former name.
    fn follow_pools(&mut self, before: &[PoolView]) {
        for new in self.all_pools() {
            let is_same = |old: &&PoolView| {
                (&old.spec.tenant, old.created_at_ms, &old.cidrs)
                    == (&new.spec.tenant, new.created_at_ms, &new.cidrs)
                    && new.spec.alias(&old.spec.name).is_some()
            };
            if let Some(old) = before.iter().find(is_same) {
                self.link(pool_row(old), pool_row(&new));
            }
        }
    }

    fn link(&mut self, old: Row, new: Row) {
        self.first_rows.insert(new, self.first_row(old));
    }

    fn first_row(&self, row: Row) -> Row {
        self.first_rows.get(&row).cloned().unwrap_or(row)
    }

    fn all_claims(&self) -> Vec<ClaimView> {
        let filters = [None, Some(Phase::Released)].map(|phase| ClaimFilter {
            phase,
            ..ClaimFilter::default()
        });
        let pages = filters.map(|it| self.state.lists().claims_everywhere(&it, None, 2_000));
        pages.into_iter().flat_map(|page| page.items).collect()
    }

    fn all_pools(&self) -> Vec<PoolView> {
        let filter = PoolFilter::default();
        self.state
            .lists()
            .pools_everywhere(&filter, None, 2_000)
            .items
    }

    fn whole_list(&self, list: &ListChoice) -> BTreeSet<Row> {
        let (mut reader, mut all) = (list.reader(), BTreeSet::new());
        while let Ok((rows, is_done)) = reader(&self.state, 2_000) {
            all.extend(rows.into_iter().map(|row| self.first_row(row)));
            if is_done {
                break;
            }
        }
        all
    }

    fn open_random_listing(&self, random: &mut StdRng) -> OpenListing {
        let pools = self.all_pools();
        let tenant = *[None, Some(OWNER_TENANT), Some(GUEST_TENANT)]
            .choose(random)
            .expect("a choice");
        let mut pool = || pools.choose(random).filter(|_| random.random_ratio(1, 4));
        let (named, around) = (pool(), pool());
        let list = ListChoice {
            kind: random.random_range(0..6),
            tenant: tenant.and_then(|it| Name::new(it).ok()),
            pool: named.map(|it| it.spec.name.clone()),
            within: around.map(|it| it.cidrs[0].cidr),
        };
        let throughout = self.whole_list(&list);
        let held = throughout.iter().filter_map(|row| match row {
            Row::Block(_, block) => Some((*block, vec![row.clone()])),
            _ => None,
        });
        OpenListing {
            reader: list.reader(),
            held: held.collect(),
            throughout,
            listed: Vec::new(),
            log_start: self.log.len(),
            list,
        }
    }
}

impl ListChoice {
    fn reader(&self) -> Reader {
        let Self {
            kind,
            tenant,
            pool,
            within,
        } = self.clone();
        let pools = PoolFilter {
            parent: pool.clone(),
            within,
            ..PoolFilter::default()
        };
        let claims = ClaimFilter {
            pool: pool.clone(),
            within,
            ..ClaimFilter::default()
        };
        let blocks = AllocationFilter {
            pool: pool.clone(),
            within,
            ..AllocationFilter::default()
        };
        let history = HistoryFilter {
            tenant: tenant.clone(),
            pool,
            cidr: within,
            ..HistoryFilter::default()
        };
        let claim_row = |it: &ClaimView| Some(Row::Claim(it.generation));
        let pool_row = |it: &PoolView| Some(pool_row(it));
        // A pool's reservations have no generation by which the model could follow them.
        let block_row = |it: &AllocationView| {
            (it.claim.is_some() || it.child.is_some()).then_some(Row::Block(it.generation, it.cidr))
        };
        match (kind, tenant) {
            (0, None) => reader(pool_row, move |lists, after, limit| {
                Ok(lists.pools_everywhere(&pools, after, limit))
            }),
            (0, Some(tenant)) => reader(pool_row, move |lists, after, limit| {
                lists.pools(&tenant, &pools, after, limit)
            }),
            (1 | 2, None) => reader(claim_row, move |lists, after, limit| {
                Ok(lists.claims_everywhere(&claims, after, limit))
            }),
            (1, Some(tenant)) => reader(claim_row, move |lists, after, limit| {
                lists.claims(&tenant, &claims, after, limit)
            }),
            // The Kubernetes API's list of claims.
            (2, Some(tenant)) => reader(claim_row, move |lists, after, limit| {
                let page = lists.allocations_by_claim(&tenant, &|_| true, None, after, limit)?;
                let views = page.items.into_iter().map(|it| it.view);
                let items = views.filter(|it| it.phase != Phase::Released).collect();
                Ok(Page {
                    items,
                    next: page.next,
                })
            }),
            (3 | 4, None) => reader(block_row, move |lists, after, limit| {
                Ok(lists.allocations_everywhere(&blocks, after, limit))
            }),
            (3 | 4, Some(tenant)) => reader(block_row, move |lists, after, limit| {
                lists.allocations(&tenant, &blocks, after, limit)
            }),
            _ => reader(
                |it: &HoldingView| Some(Row::Holding(it.generation)),
                move |lists, after, limit| Ok(lists.history(&history, after, limit)),
            ),
        }
    }
}

fn reader<T: 'static, K: 'static>(
    row_of: fn(&T) -> Option<Row>,
    list: impl Fn(&Lists<'_>, Option<&K>, usize) -> Result<Page<T, K>, Rejection> + 'static,
) -> Reader {
    let mut cursor: Option<Cursor<K>> = None;
    Box::new(move |state, limit| {
        let page = state.page(cursor.as_ref(), |lists, after| list(lists, after, limit))?;
        cursor = page.next;
        Ok((
            page.items.iter().filter_map(row_of).collect(),
            cursor.is_none(),
        ))
    })
}

fn pool_row(pool: &PoolView) -> Row {
    Row::Pool(
        pool.spec.tenant.clone(),
        pool.created_at_ms,
        pool.spec.name.clone(),
    )
}

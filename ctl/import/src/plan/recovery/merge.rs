//! Merges the rows that several files have for the holder of one block.
//!
//! 1. A copy of a claim, from an export or a Terraform state, has ended if another file has a newer copy with the same
//!    name or addresses. Copies are ordered by generation, and then by the revision of their export.
//! 2. Rows that name the same holder are combined. If two rows contradict each other and neither is known to be newer,
//!    the operator decides.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use api::fields::ClaimTarget;
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL};
use api::requests::ClaimCreate;
use api::views::TenantRecovery;
use ctl_core::output::shown;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::evidence::is_released;
use super::exports::is_of_other_cluster;
use super::merge_pools::merge_pools;
use crate::inventory::claims::{Inventory, labelled_dns_name, labelled_macs, macs_differ};
use crate::inventory::pools::ImportPoolIndex;
use crate::plan::step::{ImportStep, RowRef, is_name_of_row};
use crate::text::sanitize_names::is_same_host;

/// Why a row is not applied by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The row is merged into another row, which has everything that is still true of it.
    Merged,
    /// The row's claim has ended. The text is the note that explains why.
    Ended(String),
    /// The row is merged into another row, and has replaced some of that row's values. The text is the warning about
    /// that.
    Overrides(String),
    Conflict(String),
}

struct HolderRow<'a> {
    location: &'a RowRef,
    claim: &'a mut ClaimCreate,
    verdict: &'a mut Option<Verdict>,
    /// The scope within which blocks can collide: the row's space, or the name of its pool if the space is unknown.
    domain: Result<&'a Name, String>,
    block: Prefix,
    /// The claim's generation. `None` if the row has none, or is from another cluster, whose generations are not
    /// comparable.
    generation: Option<u64>,
}

/// Merges the rows, and returns a verdict for each step, or `None` for a step that is applied by itself. `steps` must
/// have the claims that know the most first.
pub(super) fn merge_rows(
    steps: &mut [ImportStep],
    index: &ImportPoolIndex,
    inventory: &Inventory,
    recovery: &TenantRecovery,
) -> Vec<Option<Verdict>> {
    let merged = merge_pools(steps, inventory, recovery).into_iter();
    let mut verdicts: Vec<_> = merged.map(|it| it.then_some(Verdict::Merged)).collect();
    let rows = steps
        .iter_mut()
        .zip(&mut verdicts)
        .filter_map(|(step, verdict)| {
            let ImportStep::Claim {
                location, claim, ..
            } = step
            else {
                return None;
            };
            let (origin, block) = (&location.origin, location.cidr.parse().ok()?);
            if !origin.names_holder()
                || origin.is_implied
                || origin.is_of_other_tenant
                || claim.target == Some(ClaimTarget::ScopeRange)
            {
                return None;
            }
            let named = claim.pool.as_ref();
            let pool = named
                .and_then(|it| inventory.resolve_alias(it, block))
                .unwrap_or_else(|| shown(named));
            let space = inventory
                .pools()
                .get(&pool)
                .map(|it| &it.status.space)
                .or(index.space_of_pool(&pool));
            let generation = origin
                .generation
                .filter(|_| !is_of_other_cluster(origin, recovery));
            Some(HolderRow {
                location,
                claim,
                verdict,
                domain: space.ok_or(pool),
                block,
                generation,
            })
        });
    let mut rows: Vec<HolderRow<'_>> = rows.collect();
    if rows.iter().any(|it| it.file() != rows[0].file()) {
        end_older_copies(&mut rows);
        merge_holders(rows, inventory);
    }
    verdicts
}

fn end_older_copies(rows: &mut [HolderRow<'_>]) {
    let mut dated: Vec<usize> = (0..rows.len())
        .filter(|at| rows[*at].generation.is_some())
        .collect();
    // Sort so that each block comes before the blocks inside it.
    dated.sort_by_key(|at| (&rows[*at].domain, rows[*at].block));
    let (mut around, mut by_name, mut ended) = (
        Vec::new(),
        BTreeMap::<&str, Vec<usize>>::new(),
        BTreeMap::new(),
    );
    let mut heirs = Vec::new();
    for at in dated {
        let row = &rows[at];
        around.retain(|it: &usize| {
            rows[*it].domain == row.domain && rows[*it].block.contains(row.block)
        });
        let mut rivals = around.clone();
        around.push(at);
        // A released block no longer uses its name, so it does not compete with other rows of that name.
        if !is_released(row.claim) {
            let namesakes = by_name.entry(&row.location.name).or_default();
            rivals.extend(&*namesakes);
            namesakes.push(at);
        }
        for (old, new) in rivals.into_iter().flat_map(|it| [(it, at), (at, it)]) {
            if rows[new].is_newer_than(&rows[old]) {
                if rows[new].location.origin.lacks_details()
                    && rows[new].location.name == rows[old].location.name
                {
                    heirs.push((new, old));
                }
                ended.insert(old, rows[old].verdict_after(&rows[new]));
            }
        }
    }
    // An export of allocations takes its labels, annotations and description from an older copy. Sort those copies so
    // that the newest is applied last, and wins.
    heirs.retain(|(_, old)| !rows[*old].location.origin.lacks_details());
    heirs.sort_by_key(|(_, old)| {
        (
            rows[*old].generation,
            rows[*old].location.origin.stamp().map(|it| it.revision),
        )
    });
    for (new, old) in heirs {
        let ClaimCreate {
            labels,
            annotations,
            description,
            ..
        } = rows[old].claim.clone();
        let claim = &mut *rows[new].claim;
        (claim.labels, claim.annotations, claim.description) = (labels, annotations, description);
    }
    for (at, verdict) in ended {
        *rows[at].verdict = Some(verdict);
    }
}

fn merge_holders(mut rows: Vec<HolderRow<'_>>, inventory: &Inventory) {
    rows.retain(|it| it.verdict.is_none() && !is_released(it.claim));
    rows.sort_by(|one, other| (&one.domain, one.block).cmp(&(&other.domain, other.block)));
    for same in
        rows.chunk_by_mut(|one, other| (&one.domain, one.block) == (&other.domain, other.block))
    {
        // Among rows without a generation, put the row with the backup's name for the claim first, and unnamed rows
        // last. The first row's name wins.
        same.sort_by_key(|it| {
            it.is_undated().then(|| {
                (
                    inventory
                        .claims
                        .get(&it.location.name)
                        .is_none_or(|held| held.block != it.block),
                    it.location.is_unnamed(),
                )
            })
        });
        let [first, others @ ..] = same else { continue };
        for other in others {
            if other.file() == first.file() {
                continue;
            }
            if other.location.origin.terraform.is_some() {
                *other.verdict = first.take_settings_of(other);
                continue;
            }
            let verdict = match first.contradiction(other) {
                None => {
                    first.fill_from(other.claim);
                    Verdict::Merged
                }
                Some(what) => {
                    let (at, earlier) = (other.location.at(), first.location.at());
                    let conflict = Verdict::Conflict(format!(
                        "{at} contradicts {earlier}, which has {what} for {}; correct or remove one of them",
                        first.block
                    ));
                    if first.is_undated() {
                        *first.verdict = Some(conflict.clone());
                    }
                    conflict
                }
            };
            *other.verdict = Some(verdict);
        }
    }
}

impl HolderRow<'_> {
    fn file(&self) -> &str {
        &self.location.origin.source.file
    }

    fn is_undated(&self) -> bool {
        self.location.origin.generation.is_none()
    }

    /// Whether this row is a newer copy than `other`. Rows of the same file never are: they show one state, so their
    /// collision is a mistake.
    fn is_newer_than(&self, other: &Self) -> bool {
        let stamps = self
            .location
            .origin
            .stamp()
            .zip(other.location.origin.stamp());
        // Within a generation, only details such as labels change. So a later revision counts only if this row has
        // those details.
        let stamps = stamps.filter(|_| !self.location.origin.lacks_details());
        let by_revision = stamps.map_or(Ordering::Equal, |(own, other)| {
            own.revision.cmp(&other.revision)
        });
        self.file() != other.file()
            && self
                .generation
                .cmp(&other.generation)
                .then(by_revision)
                .is_gt()
    }

    fn verdict_after(&self, newer: &Self) -> Verdict {
        let (old, new) = (self.location, newer.location);
        if is_released(self.claim)
            || ((&old.name, self.block) == (&new.name, newer.block) && !is_released(newer.claim))
        {
            return Verdict::Merged;
        }
        Verdict::Ended(format!(
            "{} at {} has ended, since {} is newer",
            old.name,
            self.block,
            new.at()
        ))
    }

    /// Describes a value of this row that `other`, a row for the same block, contradicts, such as "the owner x". `None`
    /// if the rows agree.
    fn contradiction(&self, other: &Self) -> Option<String> {
        let means = |row: &RowRef, name: &str| {
            let is_other_form = is_same_host(name, &row.name) || is_same_host(&row.name, name);
            is_name_of_row(row, name)
                || (row.origin.generation.is_none() && row.is_unnamed())
                || (row.origin.has_derived_name() && is_other_form)
        };
        let differing = |own: Option<String>, other: Option<String>| {
            own.filter(|it| other.is_some_and(|other| other != *it))
        };
        let (name, macs) = (&self.location.name, labelled_macs(&self.claim.labels));
        if !means(other.location, name) && !means(self.location, &other.location.name) {
            Some(format!("the name {name}"))
        } else if macs_differ(&macs, &labelled_macs(&other.claim.labels)) {
            Some(format!("the MAC address {}", macs.join(", ")))
        } else if let Some(owner) = differing(self.claim.owner.clone(), other.claim.owner.clone()) {
            Some(format!("the owner {owner}"))
        } else {
            differing(
                labelled_dns_name(&self.claim.labels),
                stated_dns_name(other.claim),
            )
            .map(|it| format!("the DNS name {it}"))
        }
    }

    /// Overrides this row's labels and description with those of a Terraform resource, and returns a warning if that
    /// changes any. It is unknown which are newer, but Terraform would restore its own values anyway.
    fn take_settings_of(&mut self, resource: &Self) -> Option<Verdict> {
        let (own, stated) = (&mut *self.claim, &*resource.claim);
        if own.name != stated.name || self.location.origin.terraform.is_some() {
            return None;
        }
        let before = own.clone();
        own.labels.0.extend(stated.labels.0.clone());
        if !stated.description.is_empty() {
            own.description.clone_from(&stated.description);
        }
        let (at, export) = (resource.location.at(), self.location.at());
        (*own != before).then(|| Verdict::Overrides(format!("warning: {at}: its labels or description differ from {export}; those of the state count")))
    }

    /// Fills the gaps in this row's claim from another row. A full copy of a claim lacks nothing, so it gains only the
    /// MAC address and DNS name that a DNS or DHCP server needs.
    fn fill_from(&mut self, other: &ClaimCreate) {
        let (is_partial, claim) = (
            self.is_undated() || self.location.origin.lacks_details(),
            &mut *self.claim,
        );
        for (key, value) in &other.labels.0 {
            if is_partial
                || key == MAC_LABEL
                || (key == DNS_NAME_LABEL && stated_dns_name(other).is_some())
            {
                claim
                    .labels
                    .0
                    .entry(key.clone())
                    .or_insert_with(|| value.clone());
            }
        }
        if is_partial {
            claim.owner = claim.owner.take().or(other.owner.clone());
            claim.router |= other.router;
            claim.in_dhcp_range |= other.in_dhcp_range;
            if claim.description.is_empty() {
                claim.description.clone_from(&other.description);
            }
        }
    }
}

/// The claim's DNS name, unless it equals the claim's name. A sheet derives the label `dns-name` from any name with a
/// domain, so such a label says nothing new.
pub(super) fn stated_dns_name(claim: &ClaimCreate) -> Option<String> {
    labelled_dns_name(&claim.labels).filter(|it| {
        claim
            .name
            .as_ref()
            .is_none_or(|name| !name.eq_ignore_ascii_case(it))
    })
}

//! Collects the lines of an archive that decide a lookup.
//!
//! A block has one holder at a time. So for each block key (see [`crate::block_key`]) only the last event up to the
//! queried moment and the first event after that moment matter, and memory does not grow with the number of events.

use std::collections::{BTreeMap, HashMap};

use ctl_core::failure::CliError;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use memchr::memmem::Finder;

use crate::block_key::AllocationKeyResolver;
use crate::line::{self, LineHeader};
use crate::pools::PoolEvents;
use crate::timeline::ArchiveScanCollector;

/// The memory limit for the lines that a lookup keeps.
const CACHE_BYTES_MAX: usize = 48 << 20;

/// An archive line that a lookup keeps as evidence. The buffer is reused when a later line replaces this line.
#[derive(Debug, Default)]
pub(crate) struct CachedLine {
    pub(crate) seq: u64,
    pub(crate) at_ms: u64,
    pub(crate) line: Vec<u8>,
}

/// The role of a line that a lookup keeps. For each block key and each run of consecutive records, the lookup keeps at
/// most one line of each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EvidenceKind {
    /// The last event up to the queried moment.
    LastBefore,
    /// The last event up to the queried moment that started an allocation.
    AllocationStart,
    /// The first event after the queried moment.
    FirstAfter,
    /// The first edit of a claim after the queried moment whose event lacks the values that the edit replaced.
    UnrecordedEdit,
    /// The first snapshot row for the block.
    Row,
}

const EVIDENCE_KINDS: [EvidenceKind; 5] = [
    EvidenceKind::UnrecordedEdit,
    EvidenceKind::LastBefore,
    EvidenceKind::AllocationStart,
    EvidenceKind::FirstAfter,
    EvidenceKind::Row,
];

pub(crate) struct LookupCollector<'a> {
    tenant_name: &'a Name,
    block: Prefix,
    /// Substring searchers that find the queried tenant in a line's `poolTenant` or `tenant` field.
    tenant: [Finder<'static>; 2],
    pub(crate) is_tenant_known: bool,
    pub(crate) keys: AllocationKeyResolver,
    pub(crate) pools: PoolEvents,
    /// A reused buffer for the block key of the current line.
    key: Vec<u8>,
    run: HashMap<Vec<u8>, [CachedLine; EVIDENCE_KINDS.len()]>,
    pub(crate) lines_by_key: BTreeMap<Vec<u8>, Vec<(EvidenceKind, CachedLine)>>,
    bytes: usize,
}

impl<'a> LookupCollector<'a> {
    pub(crate) fn new(tenant_name: &'a Name, block: Prefix) -> Self {
        let finder = |key| Finder::new(&format!("\"{key}\":\"{tenant_name}\"")).into_owned();
        Self {
            tenant_name,
            block,
            tenant: ["poolTenant", "tenant"].map(finder),
            is_tenant_known: false,
            keys: AllocationKeyResolver::default(),
            pools: PoolEvents::default(),
            key: Vec::new(),
            run: HashMap::new(),
            lines_by_key: BTreeMap::new(),
            bytes: 0,
        }
    }

    fn mentions_tenant(&self, text: &[u8]) -> bool {
        self.tenant.iter().any(|finder| finder.find(text).is_some())
    }
}

impl ArchiveScanCollector for LookupCollector<'_> {
    fn collect_line(
        &mut self,
        head: &LineHeader<'_>,
        line: &[u8],
        is_after: bool,
    ) -> Result<(), CliError> {
        self.is_tenant_known = self.is_tenant_known || self.mentions_tenant(line);
        if head.event.is_some_and(|it| it.is_of_pool) {
            self.pools.collect(line, is_after, self.block);
        }
        let Some((block, allocation)) = head.block else {
            self.keys.record_space_move(line, is_after, self.block);
            return Ok(());
        };
        if !block.overlaps(self.block) {
            return Ok(());
        }
        let damaged = || CliError::File(format!("record {} of the archive is damaged", head.seq));
        self.keys
            .write_allocation_key(head, &mut self.key)
            .ok_or_else(damaged)?;
        let identity = self.key.as_slice();
        if !self.run.contains_key(identity) {
            let [_, _, pool_tenant, _, tenant, _] =
                line::parse_allocation_identity(allocation).ok_or_else(damaged)?;
            if ![pool_tenant, tenant].contains(&self.tenant_name.as_str().as_bytes()) {
                return Ok(());
            }
            self.bytes += 2 * (identity.len() + size_of::<[CachedLine; EVIDENCE_KINDS.len()]>());
            self.run.insert(identity.to_vec(), Default::default());
        }
        let slots = self.run.get_mut(identity).expect("it was inserted");
        for (slot, kept) in EVIDENCE_KINDS.into_iter().zip(slots) {
            let takes = match (slot, head.event) {
                (EvidenceKind::LastBefore, Some(_)) => !is_after,
                (EvidenceKind::AllocationStart, Some(event)) => {
                    !is_after && event.starts_allocation
                }
                (EvidenceKind::FirstAfter, Some(_)) => is_after && kept.line.is_empty(),
                (EvidenceKind::UnrecordedEdit, Some(event)) => {
                    is_after
                        && event.edits_claim
                        && kept.line.is_empty()
                        && !line::has_object_field(line, b"\"replaced\":")
                }
                (EvidenceKind::Row, None) => kept.line.is_empty(),
                _ => false,
            };
            if takes {
                self.bytes -= kept.line.capacity();
                line.clone_into(&mut kept.line);
                self.bytes += kept.line.capacity();
                (kept.seq, kept.at_ms) = (head.seq, head.event.map_or(0, |event| event.at_ms));
            }
        }
        if self.bytes > CACHE_BYTES_MAX {
            let text = format!(
                "too many allocations overlap {}: ask for an address or a smaller block",
                self.block
            );
            return Err(CliError::Usage(text));
        }
        Ok(())
    }

    fn end_record_run(&mut self) {
        self.pools.end_run();
        #[expect(clippy::iter_over_hash_type, reason = "they go into an ordered map")]
        for (identity, slots) in self.run.drain() {
            let kept = EVIDENCE_KINDS
                .into_iter()
                .zip(slots)
                .filter(|(_, kept)| !kept.line.is_empty());
            self.lines_by_key.entry(identity).or_default().extend(kept);
        }
    }
}

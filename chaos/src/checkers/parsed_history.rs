//! The parsed form of a history that the checkers use: requests paired with responses, blocks parsed, and batches split
//! into their operations.
//!
//! The order of the lines is the real-time order: if a response precedes a request, it arrived before that request was
//! sent. Durations come from `at_us`.

use std::collections::BTreeMap;
use std::fmt;

use ipam_types::prefix::Prefix;

use super::verdict::EvidenceLine;
use crate::history::{AllocationChange, Listing};

/// A position in a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HistoryPosition {
    /// Counted from 1.
    pub(super) line: usize,
    pub(super) at_us: u64,
}

#[derive(Debug, Default)]
pub(super) struct ParsedHistory<'a> {
    pub(super) pools: BTreeMap<&'a str, ParsedPool>,
    /// In the order in which they were invoked.
    pub(super) operations: Vec<ParsedOperation<'a>>,
    /// By number of the watch; in the order of the lines.
    pub(super) watches: BTreeMap<u64, Vec<RecordedWatchItem<'a>>>,
    pub(super) listings: Vec<(HistoryPosition, &'a Listing)>,
    pub(super) digests: Vec<NodeDigest<'a>>,
    pub(super) lists: Vec<NodeClaimList<'a>>,
}

#[derive(Debug)]
pub(super) struct ParsedPool {
    pub(super) cidrs: Vec<Prefix>,
    pub(super) prefix_length: u8,
    pub(super) grace_us: u64,
}

/// A request and its outcome.
#[derive(Debug)]
pub(super) struct ParsedOperation<'a> {
    pub(super) id: u64,
    pub(super) invoked: HistoryPosition,
    pub(super) completion: RequestOutcome,
    /// One, or the operations of a batch in order.
    pub(super) sub_operations: Vec<SubOperation<'a>>,
    pub(super) is_batch: bool,
}

/// The outcome of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestOutcome {
    /// The state machine answered. Outside a batch, a rejection counts as an answer.
    Answered {
        at: HistoryPosition,
        /// The revision of the response.
        revision: u64,
    },
    /// The state machine rejected the whole batch.
    BatchRefused {
        at: HistoryPosition,
        /// The revision of the rejection.
        revision: u64,
    },
    /// It definitely had no effect.
    Failed,
    /// The outcome is unknown, and it may still take effect.
    Unknown,
}

/// A single operation and its response.
#[derive(Debug)]
pub(super) struct SubOperation<'a> {
    pub(super) request: ParsedRequest<'a>,
    /// `None` if there was no response, or the batch was rejected.
    pub(super) response: Option<ParsedResponse<'a>>,
}

/// A request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ParsedRequest<'a> {
    Claim {
        name: &'a str,
        pool: &'a str,
        cidr: Option<Prefix>,
        ttl_us: Option<u64>,
    },
    Release {
        name: &'a str,
        generation: u64,
    },
    Renew {
        name: &'a str,
        generation: u64,
        ttl_us: u64,
    },
    Get {
        name: &'a str,
        /// The minimum revision, for a local read.
        local: Option<u64>,
    },
    Lookup {
        block: Prefix,
        local: Option<u64>,
    },
}

/// A response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ParsedResponse<'a> {
    Holds {
        block: Prefix,
        generation: u64,
        new: bool,
    },
    Released {
        generation: u64,
    },
    Renewed {
        generation: u64,
    },
    Found {
        block: Prefix,
        generation: u64,
    },
    HeldBy {
        name: &'a str,
        generation: u64,
    },
    Nothing,
    Refused {
        code: &'a str,
    },
}

/// What a rejection implies about allocations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RejectionImplication {
    /// The name (or block) is not held.
    NotHeld,
    /// The name has a different generation than the requested one.
    OtherGeneration,
    /// The name holds something.
    NameInUse,
    /// Another allocation conflicts with the block.
    BlockConflict,
    /// Nothing that a history could contradict.
    Inconclusive,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct RecordedWatchItem<'a> {
    pub(super) at: HistoryPosition,
    pub(super) item: WatchItem<'a>,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum WatchItem<'a> {
    /// The watch starts or resumes after a revision.
    From(u64),
    Event {
        revision: u64,
        ordinal: u64,
        change: &'a AllocationChange,
        /// Its block, if that can be parsed.
        block: Option<Prefix>,
    },
    /// All events up to this revision have been delivered.
    Bookmark(u64),
}

/// A digest at the end.
#[derive(Debug, Clone, Copy)]
pub(super) struct NodeDigest<'a> {
    pub(super) at: HistoryPosition,
    pub(super) node: u64,
    pub(super) revision: u64,
    pub(super) index: u64,
    pub(super) digest: &'a str,
}

/// All claims, as a node lists them.
#[derive(Debug)]
pub(super) struct NodeClaimList<'a> {
    pub(super) at: HistoryPosition,
    pub(super) node: u64,
    pub(super) revision: u64,
    /// By name.
    pub(super) claims: BTreeMap<&'a str, (Prefix, u64)>,
}

impl<'a> ParsedHistory<'a> {
    /// Each single operation, with the request that it belongs to.
    pub(super) fn sub_operations(
        &self,
    ) -> impl Iterator<Item = (&ParsedOperation<'a>, &SubOperation<'a>)> {
        self.operations.iter().flat_map(|operation| {
            operation
                .sub_operations
                .iter()
                .map(move |part| (operation, part))
        })
    }

    pub(super) fn grace_us(&self, pool: Option<&str>) -> u64 {
        pool.and_then(|pool| self.pools.get(pool))
            .map_or(0, |pool| pool.grace_us)
    }
}

impl ParsedOperation<'_> {
    /// When it was answered by the state machine, and at which revision.
    pub(super) fn answer_position_and_revision(&self) -> Option<(HistoryPosition, u64)> {
        match self.completion {
            RequestOutcome::Answered { at, revision }
            | RequestOutcome::BatchRefused { at, revision } => Some((at, revision)),
            RequestOutcome::Failed | RequestOutcome::Unknown => None,
        }
    }

    pub(super) fn has_unknown_outcome(&self) -> bool {
        self.completion == RequestOutcome::Unknown
    }

    /// The minimum revision of a local read; `None` for a linearizable operation.
    pub(super) fn local_read_min_revision(&self) -> Option<u64> {
        match self.sub_operations.first().map(|part| part.request) {
            Some(ParsedRequest::Get { local, .. } | ParsedRequest::Lookup { local, .. }) => local,
            _ => None,
        }
    }

    /// Whether it requests the release of this generation.
    pub(super) fn requests_release_of(&self, generation: u64) -> bool {
        self.sub_operations.iter().any(
            |part| matches!(part.request, ParsedRequest::Release { generation: one, .. } if one == generation),
        )
    }

    /// Whether it certainly changed the state, by allocating a block or renewing a lease.
    pub(super) fn certainly_changed_state(&self) -> bool {
        self.sub_operations.iter().any(|part| {
            matches!(
                part.response,
                Some(ParsedResponse::Holds { new: true, .. } | ParsedResponse::Renewed { .. })
            )
        })
    }

    /// The lines of the request and the response.
    pub(super) fn evidence_lines(&self) -> Vec<EvidenceLine> {
        let lines = [
            Some(self.invoked),
            self.answer_position_and_revision().map(|(at, _)| at),
        ];
        let lines = lines.into_iter().flatten();
        lines.map(|at| at.evidence_for_operation(self.id)).collect()
    }

    /// Describes the request and the response, for a finding.
    pub(super) fn describe(&self) -> String {
        let parts: Vec<String> = self
            .sub_operations
            .iter()
            .map(SubOperation::describe)
            .collect();
        let what = match (self.is_batch, &parts[..]) {
            (false, [one]) => one.clone(),
            _ => format!("batch [{}]", parts.join("; ")),
        };
        let end = match self.completion {
            RequestOutcome::Answered { revision, .. } => format!(" at revision {revision}"),
            RequestOutcome::BatchRefused { revision, .. } => {
                format!(" refused at revision {revision}")
            }
            RequestOutcome::Failed => " which failed".to_owned(),
            RequestOutcome::Unknown => " whose outcome is unknown".to_owned(),
        };
        format!("operation {} ({what}{end})", self.id)
    }
}

impl SubOperation<'_> {
    fn describe(&self) -> String {
        match self.response {
            Some(shown) => format!("{} -> {shown}", self.request),
            None => self.request.to_string(),
        }
    }

    /// What its rejection implies; `None` if it was not rejected.
    pub(super) fn rejection_implication(&self) -> Option<RejectionImplication> {
        let Some(ParsedResponse::Refused { code }) = self.response else {
            return None;
        };
        Some(match (self.request, code) {
            (ParsedRequest::Claim { cidr: Some(_), .. }, "address_taken") => {
                RejectionImplication::BlockConflict
            }
            // An existing allocation is returned before capacity and policy are checked.
            (
                ParsedRequest::Claim { .. },
                "pool_exhausted" | "quota_exceeded" | "pool_draining",
            )
            | (
                ParsedRequest::Release { .. }
                | ParsedRequest::Renew { .. }
                | ParsedRequest::Get { .. },
                "claim_not_found",
            )
            | (ParsedRequest::Lookup { .. }, "allocation_not_found") => {
                RejectionImplication::NotHeld
            }
            (ParsedRequest::Claim { .. }, "claim_mismatch") => RejectionImplication::NameInUse,
            (ParsedRequest::Release { .. } | ParsedRequest::Renew { .. }, "generation_stale") => {
                RejectionImplication::OtherGeneration
            }
            _ => RejectionImplication::Inconclusive,
        })
    }
}

impl<'a> ParsedRequest<'a> {
    /// The claim's name that it is about.
    pub(super) fn claim_name(self) -> Option<&'a str> {
        match self {
            Self::Claim { name, .. }
            | Self::Release { name, .. }
            | Self::Renew { name, .. }
            | Self::Get { name, .. } => Some(name),
            Self::Lookup { .. } => None,
        }
    }
}

impl ParsedPool {
    /// Whether a claim without a CIDR may get this block.
    pub(super) fn fits_default_claim(&self, block: Prefix) -> bool {
        block.length() == self.prefix_length && self.contains(block)
    }

    pub(super) fn contains(&self, block: Prefix) -> bool {
        self.cidrs.iter().any(|cidr| cidr.contains(block))
    }

    pub(super) fn overlaps(&self, block: Prefix) -> bool {
        self.cidrs.iter().any(|cidr| cidr.overlaps(block))
    }
}

impl HistoryPosition {
    pub(super) fn evidence_line(self) -> EvidenceLine {
        EvidenceLine {
            line: self.line,
            at_us: self.at_us,
            id: None,
        }
    }

    pub(super) fn evidence_for_operation(self, id: u64) -> EvidenceLine {
        EvidenceLine {
            id: Some(id),
            ..self.evidence_line()
        }
    }
}

impl fmt::Display for ParsedRequest<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let read = |local: Option<u64>| match local {
            None => String::new(),
            Some(0) => " (local)".to_owned(),
            Some(least) => format!(" (local, of revision {least} or later)"),
        };
        match *self {
            Self::Claim {
                name, pool, cidr, ..
            } => match cidr {
                Some(cidr) => write!(f, "claim {name} exactly {cidr}"),
                None => write!(f, "claim {name} from {pool}"),
            },
            Self::Release { name, generation } => {
                write!(f, "release {name} generation {generation}")
            }
            Self::Renew {
                name, generation, ..
            } => write!(f, "renew {name} generation {generation}"),
            Self::Get { name, local } => write!(f, "get {name}{}", read(local)),
            Self::Lookup { block, local } => write!(f, "lookup {block}{}", read(local)),
        }
    }
}

impl fmt::Display for ParsedResponse<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Holds {
                block,
                generation,
                new,
            } => {
                let new = if new { " new" } else { "" };
                write!(f, "holds {block} generation {generation}{new}")
            }
            Self::Released { generation } => write!(f, "released generation {generation}"),
            Self::Renewed { generation } => write!(f, "renewed generation {generation}"),
            Self::Found { block, generation } => write!(f, "found {block} generation {generation}"),
            Self::HeldBy { name, generation } => {
                write!(f, "held by {name} generation {generation}")
            }
            Self::Nothing => f.write_str("nothing"),
            Self::Refused { code } => write!(f, "refused {code}"),
        }
    }
}

//! Parses the lines of a recorded history into a `ParsedHistory`, and reports the lines that violate the format.

use std::collections::BTreeMap;

use ipam_types::prefix::Prefix;

use super::allocation::{allocation_exists_after_event, is_ending_event};
use super::parsed_history::{
    HistoryPosition, NodeClaimList, NodeDigest, ParsedHistory, ParsedOperation, ParsedPool,
    ParsedRequest, ParsedResponse, RecordedWatchItem, RequestOutcome, SubOperation, WatchItem,
};
use super::verdict::Findings;
use crate::history::{
    AllocationChange, ClaimedBlock, ClientOp, Consistency, HistoryEvent, HistoryLine, PoolConfig,
    Reply,
};

/// The version of the format that is read.
const HISTORY_FORMAT_VERSION: u32 = 1;

impl<'a> ParsedHistory<'a> {
    /// Parses a history. Invalid lines are reported and skipped.
    pub(super) fn read(lines: &'a [HistoryLine], notes: &mut Findings) -> Self {
        notes.count_checked("lines", lines.len());
        let first = lines.first().map(|line| &line.what);
        if !matches!(
            first,
            Some(HistoryEvent::Run {
                format: HISTORY_FORMAT_VERSION,
                ..
            })
        ) {
            let message =
                format!("the first line is not a `run` of format {HISTORY_FORMAT_VERSION}");
            notes.report_violation(message, []);
        }
        let mut parser = HistoryParser {
            notes,
            history: Self::default(),
            operations_by_id: BTreeMap::new(),
        };
        for (line, number) in lines.iter().zip(1..) {
            let at = HistoryPosition {
                line: number,
                at_us: line.at_us,
            };
            parser.parse_line(at, &line.what);
        }
        let HistoryParser { notes, history, .. } = parser;
        notes.count_checked("operations", history.operations.len());
        history
    }
}

struct HistoryParser<'n, 'a> {
    notes: &'n mut Findings,
    history: ParsedHistory<'a>,
    /// Each operation's index by its id, and whether it has completed.
    operations_by_id: BTreeMap<u64, (usize, bool)>,
}

impl<'a> HistoryParser<'_, 'a> {
    fn parse_line(&mut self, at: HistoryPosition, what: &'a HistoryEvent) {
        match what {
            HistoryEvent::Run { pools, .. } => {
                for pool in pools {
                    self.add_pool(at, pool);
                }
            }
            HistoryEvent::Invoke { id, op, .. } => self.add_invocation(at, *id, op),
            HistoryEvent::Ok { id, reply } => self.add_response(at, *id, reply),
            HistoryEvent::Fail { id, .. } => {
                if let Some(index) = self.mark_request_completed(at, *id) {
                    self.history.operations[index].completion = RequestOutcome::Failed;
                }
            }
            HistoryEvent::Unknown { id, .. } => drop(self.mark_request_completed(at, *id)),
            HistoryEvent::Fault { .. }
            | HistoryEvent::Leader { .. }
            | HistoryEvent::Violation { .. } => {}
            HistoryEvent::Watching {
                watch,
                from_revision,
                ..
            } => self.add_watch_item(at, *watch, WatchItem::From(*from_revision)),
            HistoryEvent::Watched {
                watch,
                revision,
                change: None,
                ..
            } => self.add_watch_item(at, *watch, WatchItem::Bookmark(*revision)),
            HistoryEvent::Watched {
                watch,
                revision,
                ordinal,
                change: Some(change),
            } => self.add_watch_event(at, *watch, (*revision, *ordinal), change),
            HistoryEvent::Listed(listing) => self.history.listings.push((at, listing)),
            HistoryEvent::Digest {
                node,
                revision,
                index,
                digest,
            } => self.history.digests.push(NodeDigest {
                at,
                node: *node,
                revision: *revision,
                index: *index,
                digest,
            }),
            HistoryEvent::Claims {
                node,
                revision,
                claims,
            } => self.add_claim_list(at, *node, *revision, claims),
        }
    }

    fn add_pool(&mut self, at: HistoryPosition, fact: &'a PoolConfig) {
        let cidrs = fact.cidrs.iter();
        let cidrs = cidrs
            .filter_map(|cidr| self.parse_block(at, cidr))
            .collect();
        let pool = ParsedPool {
            cidrs,
            prefix_length: fact.prefix_length,
            grace_us: fact.grace_ms.saturating_mul(1_000),
        };
        self.history.pools.insert(&fact.name, pool);
    }

    fn add_invocation(&mut self, at: HistoryPosition, id: u64, op: &'a ClientOp) {
        let (is_batch, requests) = match op {
            ClientOp::Batch { operations } => (true, self.parse_requests(at, operations)),
            one => (false, self.parse_requests(at, std::slice::from_ref(one))),
        };
        let Some(requests) = requests else {
            return;
        };
        let parts = requests.into_iter().map(|request| SubOperation {
            request,
            response: None,
        });
        let index = self.history.operations.len();
        if self.operations_by_id.insert(id, (index, false)).is_some() {
            self.report_malformed(at, format!("two operations have the id {id}"));
        }
        self.history.operations.push(ParsedOperation {
            id,
            invoked: at,
            completion: RequestOutcome::Unknown,
            sub_operations: parts.collect(),
            is_batch,
        });
    }

    fn parse_requests(
        &mut self,
        at: HistoryPosition,
        ops: &'a [ClientOp],
    ) -> Option<Vec<ParsedRequest<'a>>> {
        let requests = ops.iter().map(|op| self.parse_request(at, op)).collect();
        if ops.is_empty() {
            self.report_malformed(at, "a batch has no operations".to_owned());
        }
        requests
    }

    fn parse_request(
        &mut self,
        at: HistoryPosition,
        op: &'a ClientOp,
    ) -> Option<ParsedRequest<'a>> {
        Some(match op {
            ClientOp::Claim {
                name,
                pool,
                cidr,
                ttl_ms,
            } => {
                if !self.history.pools.contains_key(pool.as_str()) {
                    self.report_malformed(
                        at,
                        format!("a claim is from {pool}, which `run` does not name"),
                    );
                }
                let cidr = match cidr {
                    None => None,
                    Some(cidr) => Some(self.parse_block(at, cidr)?),
                };
                ParsedRequest::Claim {
                    name,
                    pool,
                    cidr,
                    ttl_us: ttl_ms.map(|ms| ms.saturating_mul(1_000)),
                }
            }
            ClientOp::Release { name, generation } => ParsedRequest::Release {
                name,
                generation: *generation,
            },
            ClientOp::Renew {
                name,
                generation,
                ttl_ms,
            } => ParsedRequest::Renew {
                name,
                generation: *generation,
                ttl_us: ttl_ms.saturating_mul(1_000),
            },
            ClientOp::Get { name, consistency } => ParsedRequest::Get {
                name,
                local: local_read_min_revision(*consistency),
            },
            ClientOp::Lookup { block, consistency } => ParsedRequest::Lookup {
                block: self.parse_block(at, block)?,
                local: local_read_min_revision(*consistency),
            },
            ClientOp::Batch { .. } => {
                self.report_malformed(at, "a batch is inside a batch".to_owned());
                return None;
            }
        })
    }

    /// The request that a response belongs to, if it had none before.
    fn mark_request_completed(&mut self, at: HistoryPosition, id: u64) -> Option<usize> {
        match self.operations_by_id.get_mut(&id) {
            None => {
                self.report_malformed(at, format!("a response to {id} has no request"));
                None
            }
            Some((index, answered)) => {
                let (index, before) = (*index, std::mem::replace(answered, true));
                let operation = &self.history.operations[index];
                if before {
                    self.report_malformed(at, format!("operation {id} was answered before"));
                    return None;
                }
                if at.at_us < operation.invoked.at_us {
                    let message = format!("operation {id} was answered before it was asked");
                    self.report_malformed(at, message);
                }
                Some(index)
            }
        }
    }

    fn add_response(&mut self, at: HistoryPosition, id: u64, reply: &'a Reply) {
        let Some(index) = self.mark_request_completed(at, id) else {
            return;
        };
        let revision = reply.revision();
        let is_batch = self.history.operations[index].is_batch;
        let replies = match reply {
            Reply::Refused { .. } if is_batch => {
                self.history.operations[index].completion =
                    RequestOutcome::BatchRefused { at, revision };
                return;
            }
            Reply::Batch { replies, .. } if is_batch => &replies[..],
            one if !is_batch => std::slice::from_ref(one),
            _ => &[],
        };
        let shown: Option<Vec<ParsedResponse<'a>>> = replies
            .iter()
            .map(|reply| self.parse_response(at, reply))
            .collect();
        let operation = &self.history.operations[index];
        let answers = shown.unwrap_or_default();
        let fits = answers.len() == operation.sub_operations.len()
            && operation
                .sub_operations
                .iter()
                .zip(&answers)
                .all(|(part, shown)| response_kind_fits_request(part.request, *shown, is_batch));
        if !fits {
            let message = format!("the response to operation {id} does not match its request");
            self.report_malformed(at, message);
            return;
        }
        let operation = &mut self.history.operations[index];
        operation.completion = RequestOutcome::Answered { at, revision };
        for (part, shown) in operation.sub_operations.iter_mut().zip(answers) {
            part.response = Some(shown);
        }
    }

    fn parse_response(
        &mut self,
        at: HistoryPosition,
        reply: &'a Reply,
    ) -> Option<ParsedResponse<'a>> {
        Some(match reply {
            Reply::Holds {
                block,
                generation,
                new,
                ..
            } => ParsedResponse::Holds {
                block: self.parse_block(at, block)?,
                generation: *generation,
                new: *new,
            },
            Reply::Released { generation, .. } => ParsedResponse::Released {
                generation: *generation,
            },
            Reply::Renewed { generation, .. } => ParsedResponse::Renewed {
                generation: *generation,
            },
            Reply::Found {
                block, generation, ..
            } => ParsedResponse::Found {
                block: self.parse_block(at, block)?,
                generation: *generation,
            },
            Reply::HeldBy {
                name, generation, ..
            } => ParsedResponse::HeldBy {
                name,
                generation: *generation,
            },
            Reply::Nothing { .. } => ParsedResponse::Nothing,
            Reply::Refused { code, .. } => ParsedResponse::Refused { code },
            Reply::Batch { .. } => return None,
        })
    }

    fn add_watch_event(
        &mut self,
        at: HistoryPosition,
        watch: u64,
        (revision, ordinal): (u64, u64),
        change: &'a AllocationChange,
    ) {
        // Pool and tenant events have no block.
        let concerns_a_block = allocation_exists_after_event(&change.kind)
            || is_ending_event(&change.kind)
            || change.kind == "reclaimed";
        let block = if concerns_a_block {
            self.parse_block(at, &change.block)
        } else {
            None
        };
        let event = WatchItem::Event {
            revision,
            ordinal,
            change,
            block,
        };
        self.add_watch_item(at, watch, event);
    }

    fn add_watch_item(&mut self, at: HistoryPosition, watch: u64, item: WatchItem<'a>) {
        let reported = self.history.watches.entry(watch).or_default();
        let begins = matches!(item, WatchItem::From(_));
        let is_first = reported.is_empty();
        reported.push(RecordedWatchItem { at, item });
        if is_first && !begins {
            self.report_malformed(at, format!("watch {watch} has an event before it begins"));
        }
    }

    fn add_claim_list(
        &mut self,
        at: HistoryPosition,
        node: u64,
        revision: u64,
        claims: &'a [ClaimedBlock],
    ) {
        let mut held = BTreeMap::new();
        for claim in claims {
            let Some(block) = self.parse_block(at, &claim.block) else {
                continue;
            };
            let before = held.insert(claim.name.as_str(), (block, claim.generation));
            if before.is_some() {
                self.report_malformed(at, format!("node {node} lists {} twice", claim.name));
            }
        }
        self.history.lists.push(NodeClaimList {
            at,
            node,
            revision,
            claims: held,
        });
    }

    fn parse_block(&mut self, at: HistoryPosition, text: &str) -> Option<Prefix> {
        let parsed = text.parse();
        if parsed.is_err() {
            self.report_malformed(at, format!("{text} is not a block"));
        }
        parsed.ok()
    }

    fn report_malformed(&mut self, at: HistoryPosition, message: String) {
        self.notes.report_violation(message, [at.evidence_line()]);
    }
}

fn local_read_min_revision(consistency: Consistency) -> Option<u64> {
    match consistency {
        Consistency::Linearizable => None,
        Consistency::Local { min_revision } => Some(min_revision),
    }
}

/// Whether the response is of a kind that fits the request. Operations inside a batch are not rejected individually.
fn response_kind_fits_request(
    request: ParsedRequest<'_>,
    shown: ParsedResponse<'_>,
    in_batch: bool,
) -> bool {
    match (request, shown) {
        (_, ParsedResponse::Refused { .. }) => !in_batch,
        (ParsedRequest::Claim { .. }, ParsedResponse::Holds { .. })
        | (ParsedRequest::Get { .. }, ParsedResponse::Found { .. } | ParsedResponse::Nothing)
        | (ParsedRequest::Lookup { .. }, ParsedResponse::HeldBy { .. } | ParsedResponse::Nothing) => {
            true
        }
        (
            ParsedRequest::Release { generation, .. },
            ParsedResponse::Released {
                generation: reported,
            },
        )
        | (
            ParsedRequest::Renew { generation, .. },
            ParsedResponse::Renewed {
                generation: reported,
            },
        ) => generation == reported,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::parse_history_notation;

    fn history_parse_errors(text: &str) -> Vec<String> {
        let lines = parse_history_notation(text);
        let mut notes = Findings::new("well_formed", "");
        ParsedHistory::read(&lines, &mut notes);
        notes.messages().into_iter().map(str::to_owned).collect()
    }

    #[test]
    fn requests_are_paired_with_responses() {
        let lines = parse_history_notation(
            "0-9 claim a p ttl=5 => holds 10.0.0.1/32 7 new @3\n\
             1-2 release b 4 => failed\n\
             3-4 batch claim c p ; release d 5 => holds 10.0.0.2/32 8 new ; released 5 @4\n\
             5-6 batch claim c p ; release d 5 => refused address_taken @4\n\
             7- get a local=3",
        );
        let mut notes = Findings::new("well_formed", "");
        let history = ParsedHistory::read(&lines, &mut notes);
        assert_eq!(notes.messages(), [] as [&str; 0]);
        let describe: Vec<String> = history
            .operations
            .iter()
            .map(ParsedOperation::describe)
            .collect();
        assert_eq!(
            describe,
            [
                "operation 0 (claim a from p -> holds 10.0.0.1/32 generation 7 new at revision 3)",
                "operation 1 (release b generation 4 which failed)",
                "operation 2 (batch [claim c from p -> holds 10.0.0.2/32 generation 8 new; \
                 release d generation 5 -> released generation 5] at revision 4)",
                "operation 3 (batch [claim c from p; release d generation 5] refused at revision 4)",
                "operation 4 (get a (local, of revision 3 or later) whose outcome is unknown)",
            ]
        );
    }

    #[test]
    fn malformed_history_is_reported() {
        for (text, expected) in [
            (
                "0-1 get a => holds 10.0.0.1/32 7 new @3",
                "the response to operation 0 does not match its request",
            ),
            (
                "0-1 release a 4 => released 5 @3",
                "the response to operation 0 does not match its request",
            ),
            (
                "0-1 claim a q => refused pool_not_found @1",
                "a claim is from q, which `run` does not name",
            ),
            (
                "0-1 claim a p cidr=10.0.0.1/24 => refused address_taken @1",
                "10.0.0.1/24 is not a block",
            ),
            (
                "5 watched 1 3 bookmark",
                "watch 1 has an event before it begins",
            ),
            (
                "5 claims 1 @3 a=10.0.0.1/32#1 a=10.0.0.2/32#2",
                "node 1 lists a twice",
            ),
        ] {
            assert_eq!(
                history_parse_errors(text).first().map(String::as_str),
                Some(expected),
                "{text}"
            );
        }
    }

    #[test]
    fn unmatched_and_duplicate_responses_are_reported() {
        let mut lines = parse_history_notation("0-1 get a => nothing @3");
        lines.extend_from_within(2..3);
        lines.push(HistoryLine {
            at_us: 9,
            what: HistoryEvent::Fail {
                id: 99,
                code: String::new(),
            },
        });
        let mut notes = Findings::new("well_formed", "");
        ParsedHistory::read(&lines, &mut notes);
        assert_eq!(
            notes.messages(),
            [
                "operation 0 was answered before",
                "a response to 99 has no request"
            ]
        );
        let mut notes = Findings::new("well_formed", "");
        ParsedHistory::read(&lines[1..], &mut notes);
        assert_eq!(
            notes.messages()[0],
            "the first line is not a `run` of format 1"
        );
    }
}

//! An index of a correct history, in which a mutation finds its place and makes a changed copy.

use std::collections::{BTreeMap, BTreeSet};

use chaos::history::{ClientOp, Consistency, HistoryEvent, HistoryLine, Reply};

/// An index of a correct history.
pub(crate) struct ValidHistoryIndex<'a> {
    pub(super) lines: &'a [HistoryLine],
    pub(super) ops: BTreeMap<u64, &'a ClientOp>,
    /// Acknowledged new allocations.
    pub(super) granted: Vec<GrantedClaim>,
    /// Generations for which a release or renewal was requested.
    pub(super) released_or_renewed: BTreeSet<u64>,
    pub(super) revision: u64,
    pub(super) generation: u64,
}

#[derive(Clone)]
pub(super) struct GrantedClaim {
    /// The line of the response.
    pub(super) index: usize,
    pub(super) id: u64,
    pub(super) name: String,
    pub(super) block: String,
    pub(super) generation: u64,
    pub(super) ttl_ms: Option<u64>,
    pub(super) in_batch: bool,
}

impl<'a> ValidHistoryIndex<'a> {
    pub(crate) fn from_history(lines: &'a [HistoryLine]) -> Self {
        let mut history = Self {
            lines,
            ops: BTreeMap::new(),
            granted: Vec::new(),
            released_or_renewed: BTreeSet::new(),
            revision: 0,
            generation: 0,
        };
        for (index, line) in lines.iter().enumerate() {
            match &line.what {
                HistoryEvent::Invoke { id, op, .. } => {
                    history.ops.insert(*id, op);
                    for op in flatten_batch(op) {
                        if let ClientOp::Release { generation, .. }
                        | ClientOp::Renew { generation, .. } = op
                        {
                            history.released_or_renewed.insert(*generation);
                        }
                    }
                }
                HistoryEvent::Ok { id, reply } => history.index_reply(index, *id, reply),
                HistoryEvent::Claims {
                    revision, claims, ..
                } => {
                    history.revision = history.revision.max(*revision);
                    for held in claims {
                        history.generation = history.generation.max(held.generation);
                    }
                }
                _ => {}
            }
        }
        history
    }

    fn index_reply(&mut self, index: usize, id: u64, reply: &Reply) {
        self.revision = self.revision.max(reply.revision());
        let op = self.ops[&id];
        let (in_batch, replies) = match reply {
            Reply::Batch { replies, .. } => (true, &replies[..]),
            one => (false, std::slice::from_ref(one)),
        };
        for (op, reply) in flatten_batch(op).iter().zip(replies) {
            if let (
                ClientOp::Claim { name, ttl_ms, .. },
                Reply::Holds {
                    block,
                    generation,
                    new: true,
                    ..
                },
            ) = (op, reply)
            {
                self.generation = self.generation.max(*generation);
                self.granted.push(GrantedClaim {
                    index,
                    id,
                    name: name.clone(),
                    block: block.clone(),
                    generation: *generation,
                    ttl_ms: *ttl_ms,
                    in_batch,
                });
            }
        }
    }

    /// The allocations that cannot have been released or expired.
    pub(super) fn permanent_allocations(&self) -> Vec<&GrantedClaim> {
        let granted = self.granted.iter();
        let permanent = granted.filter(|one| {
            one.ttl_ms.is_none() && !self.released_or_renewed.contains(&one.generation)
        });
        permanent.collect()
    }

    /// Acknowledged releases: name, generation and line of the response.
    pub(super) fn acknowledged_releases(&self) -> Vec<(&'a str, u64, usize)> {
        let answers = self.lines.iter().enumerate();
        let released = answers.filter_map(|(index, line)| match &line.what {
            HistoryEvent::Ok {
                id,
                reply: Reply::Released { generation, .. },
            } => match self.ops[id] {
                ClientOp::Release { name, .. } => Some((name.as_str(), *generation, index)),
                _ => None,
            },
            _ => None,
        });
        released.collect()
    }

    /// The history with a request and its response inserted after a line.
    pub(super) fn with_inserted_request(
        &self,
        after: usize,
        op: ClientOp,
        reply: Reply,
    ) -> Vec<HistoryLine> {
        let mut lines = self.lines.to_vec();
        let at_us = lines[after].at_us;
        let id = 1_000_000;
        let invoke = HistoryEvent::Invoke {
            id,
            client: id,
            node: 1,
            op,
        };
        let both = [invoke, HistoryEvent::Ok { id, reply }];
        let both = both.map(|what| HistoryLine { at_us, what });
        let rest = lines.split_off(after + 1);
        lines.extend(both);
        lines.extend(rest);
        lines
    }

    /// The highest revision in any response up to a line.
    pub(super) fn highest_revision_up_to_line(&self, after: usize) -> u64 {
        let shown = self.lines[..=after].iter().map(|line| match &line.what {
            HistoryEvent::Ok { reply, .. } => reply.revision(),
            HistoryEvent::Watched { revision, .. } => *revision,
            _ => 0,
        });
        shown.max().unwrap_or(0)
    }

    /// The history with each list changed.
    pub(super) fn with_changed_claim_lists(
        &self,
        change: impl Fn(&mut Vec<chaos::history::ClaimedBlock>),
    ) -> Vec<HistoryLine> {
        let mut lines = self.lines.to_vec();
        for line in &mut lines {
            if let HistoryEvent::Claims { claims, .. } = &mut line.what {
                change(claims);
            }
        }
        lines
    }

    pub(super) fn with_changed_line(
        &self,
        index: usize,
        change: impl FnOnce(&mut HistoryEvent),
    ) -> Vec<HistoryLine> {
        let mut lines = self.lines.to_vec();
        change(&mut lines[index].what);
        lines
    }

    /// The indexes of the matching lines.
    pub(super) fn matching_line_indexes(&self, is: impl Fn(&HistoryEvent) -> bool) -> Vec<usize> {
        let lines = self.lines.iter().enumerate();
        let indexes = lines.filter(|(_, line)| is(&line.what));
        indexes.map(|(index, _)| index).collect()
    }

    pub(super) fn last_response_index(&self) -> usize {
        let answers = self.matching_line_indexes(|what| matches!(what, HistoryEvent::Ok { .. }));
        answers.last().copied().unwrap_or(0)
    }

    pub(super) fn local_read_min_revision(&self, id: u64) -> Option<u64> {
        match self.ops.get(&id)? {
            ClientOp::Get {
                consistency: Consistency::Local { min_revision },
                ..
            } => Some(*min_revision),
            _ => None,
        }
    }
}

pub(super) fn flatten_batch(op: &ClientOp) -> &[ClientOp] {
    match op {
        ClientOp::Batch { operations } => operations,
        one => std::slice::from_ref(one),
    }
}

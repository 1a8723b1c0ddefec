//! Extracts the faults from a history as time intervals, and notes whether each one affected the leader.

use crate::history::{FaultStage, HistoryEvent, HistoryLine};

/// A fault, from its beginning to its end; one that happens at an instant has both at once.
#[derive(Debug, Clone)]
pub(super) struct FaultInterval {
    pub(super) kind: String,
    pub(super) nodes: Vec<u64>,
    pub(super) from_us: u64,
    pub(super) to_us: u64,
    /// Whether it affected the node that was leader when it began.
    pub(super) hits_leader: bool,
    /// False if no node noticed the fault, which then does not count as injected.
    pub(super) had_effect: bool,
}

impl FaultInterval {
    /// The kind and the nodes, such as `kill-quorum of 1, 3`.
    pub(super) fn label(&self) -> String {
        let nodes: Vec<String> = self.nodes.iter().map(u64::to_string).collect();
        let noun = if nodes.len() == 1 { "node" } else { "nodes" };
        format!("{} of {noun} {}", self.kind, nodes.join(", "))
    }
}

/// The greatest number of these faults that were active together.
pub(super) fn most_faults_at_once(faults: &[FaultInterval]) -> usize {
    let active_with = |(index, fault): (usize, &FaultInterval)| {
        let earlier = faults[..index].iter();
        1 + earlier.filter(|other| other.to_us > fault.from_us).count()
    };
    faults
        .iter()
        .enumerate()
        .map(active_with)
        .max()
        .unwrap_or(0)
}

/// All faults, by their beginnings. One that does not end lasts to the end of the run.
pub(super) fn extract_faults(lines: &[HistoryLine], end_us: u64) -> Vec<FaultInterval> {
    let mut faults: Vec<FaultInterval> = Vec::new();
    let mut open: Vec<usize> = Vec::new();
    let mut leader: Option<u64> = None;
    for line in lines {
        if let HistoryEvent::Leader { node, .. } = &line.what {
            leader = Some(*node);
        }
        let HistoryEvent::Fault {
            kind,
            nodes,
            stage,
            no_effect,
        } = &line.what
        else {
            continue;
        };
        if *stage == FaultStage::Ends {
            // The one of the same nodes, if there is one: several of a kind may be under way.
            let is_it =
                |index: &usize| faults[*index].kind == *kind && faults[*index].nodes == *nodes;
            let same_kind = |index: &usize| faults[*index].kind == *kind;
            let ends = open
                .iter()
                .position(is_it)
                .or_else(|| open.iter().position(same_kind));
            if let Some(ends) = ends {
                let index = open.remove(ends);
                faults[index].to_us = line.at_us;
                faults[index].had_effect = !no_effect;
            }
            continue;
        }
        let lasts = *stage == FaultStage::Begins;
        if lasts {
            open.push(faults.len());
        }
        faults.push(FaultInterval {
            kind: kind.clone(),
            nodes: nodes.clone(),
            from_us: line.at_us,
            to_us: if lasts { end_us } else { line.at_us },
            hits_leader: leader.is_some_and(|leader| nodes.contains(&leader)),
            had_effect: !no_effect,
        });
    }
    faults
}

#[cfg(test)]
mod tests {
    use crate::report::stats::HistoryStats;

    #[test]
    fn fault_lines_are_paired_and_a_fault_without_effect_is_not_counted() {
        let text = r#"{"at_us":1,"event":"leader","node":1,"term":1}
{"at_us":5,"event":"fault","kind":"partition","nodes":[1],"stage":"begins"}
{"at_us":6,"event":"fault","kind":"partition","nodes":[2],"stage":"begins"}
{"at_us":7,"event":"leader","node":2,"term":2}
{"at_us":8,"event":"fault","kind":"partition","nodes":[1],"stage":"ends"}
{"at_us":9,"event":"fault","kind":"kill","nodes":[2,3],"stage":"happens"}
{"at_us":9,"event":"leader","node":1,"term":3}
{"at_us":9,"event":"fault","kind":"full-disk","nodes":[3],"stage":"begins"}
{"at_us":15,"event":"fault","kind":"full-disk","nodes":[3],"stage":"ends","no_effect":true}
{"at_us":20,"event":"leader","node":2,"term":2}
"#;
        let lines =
            crate::history::read_history(text.as_bytes()).expect("the constant is a history");
        let HistoryStats {
            faults,
            faults_without_effect,
            ..
        } = HistoryStats::from_history(&lines);
        assert_eq!(faults_without_effect, 1);
        assert_eq!(super::most_faults_at_once(&faults), 2);
        let rows: Vec<(&str, u64, u64, bool)> = faults
            .iter()
            .map(|one| (one.kind.as_str(), one.from_us, one.to_us, one.hits_leader))
            .collect();
        assert_eq!(
            rows,
            [
                ("partition", 5, 8, true),
                ("partition", 6, 20, false),
                ("kill", 9, 9, true),
            ]
        );
    }
}

//! Measures write unavailability after each fault that affected the leader.
//!
//! The outage is the longest gap between two consecutive acknowledged writes, looking no further than the next fault or
//! [`FAULT_ATTRIBUTION_WINDOW_US`]. Overlapping faults share one outage, because the history does not show which caused it.

use super::faults::FaultInterval;
use super::units::percentile;

/// Later gaps are not attributed to the fault.
const FAULT_ATTRIBUTION_WINDOW_US: u64 = 20_000_000;

/// The `kind` of an outage after overlapping faults.
pub(super) const OVERLAPPING_FAULTS: &str = "(overlapping faults)";

/// The outage after one fault, or after overlapping ones.
#[derive(Debug, Clone)]
pub(super) struct WriteOutage {
    pub(super) kind: String,
    /// The last acknowledged write before, and the first after, or the end of the fault's time.
    pub(super) from_us: u64,
    pub(super) to_us: u64,
}

impl WriteOutage {
    pub(super) fn length_us(&self) -> u64 {
        self.to_us - self.from_us
    }
}

/// `writes` are the times at which writes were acknowledged, in order; nothing was asked after `last_us`.
pub(super) fn find_write_outages(
    faults: &[FaultInterval],
    writes: &[u64],
    last_us: u64,
) -> Vec<WriteOutage> {
    let mut outages = Vec::new();
    let mut rest = faults;
    while let [hit, ..] = rest {
        let mut healed_us = hit.to_us;
        let overlapping = rest[1..].iter().take_while(|later| {
            let overlaps = later.from_us <= healed_us;
            healed_us = healed_us.max(later.to_us);
            overlaps
        });
        let (together, later) = rest.split_at(1 + overlapping.count());
        rest = later;
        if !together.iter().any(|fault| fault.hits_leader) {
            continue;
        }
        let kind = if together.len() == 1 {
            &hit.kind
        } else {
            OVERLAPPING_FAULTS
        };
        let next_us = later.first().map(|fault| fault.from_us);
        let end_us = next_us
            .unwrap_or(u64::MAX)
            .min(hit.from_us.saturating_add(FAULT_ATTRIBUTION_WINDOW_US))
            .min(last_us);
        // From the last write before the fault to the end of its window. Later gaps belong to the next fault.
        let first = writes
            .partition_point(|us| *us <= hit.from_us)
            .saturating_sub(1);
        let last = writes.partition_point(|us| *us < end_us);
        let mut stops = writes.get(first..last).unwrap_or_default().to_vec();
        stops.push(end_us);
        let gaps = stops.windows(2).map(|pair| (pair[0], pair[1]));
        let longest = gaps.max_by_key(|(from, to)| to.saturating_sub(*from));
        if let Some((from_us, to_us)) = longest.filter(|(from, to)| from <= to) {
            outages.push(WriteOutage {
                kind: kind.to_owned(),
                from_us,
                to_us,
            });
        }
    }
    outages
}

/// The median and the maximum; `None` if there are no outages.
pub(super) fn median_and_max_length_us<'o>(
    outages: impl Iterator<Item = &'o WriteOutage>,
) -> Option<(u64, u64)> {
    let mut lengths: Vec<u64> = outages.map(WriteOutage::length_us).collect();
    lengths.sort_unstable();
    Some((percentile(&lengths, 50)?, *lengths.last()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_kill_fault(from_us: u64, hits_leader: bool) -> FaultInterval {
        FaultInterval {
            kind: "kill".to_owned(),
            nodes: vec![1],
            from_us,
            to_us: from_us,
            hits_leader,
            had_effect: true,
        }
    }

    #[test]
    fn outage_is_longest_gap_between_writes_after_fault() {
        let writes = [100, 200, 300, 900, 1_000, 1_050, 2_000, 2_010];
        let gaps = |faults: &[FaultInterval]| -> Vec<(u64, u64)> {
            let outages = find_write_outages(faults, &writes, 2_500);
            outages.iter().map(|one| (one.from_us, one.to_us)).collect()
        };
        assert_eq!(gaps(&[sample_kill_fault(310, true)]), [(1_050, 2_000)]);
        assert_eq!(
            gaps(&[sample_kill_fault(310, true), sample_kill_fault(1_020, true)]),
            [(300, 900), (1_050, 2_000)]
        );
        assert_eq!(
            gaps(&[
                sample_kill_fault(310, true),
                sample_kill_fault(1_060, false)
            ]),
            [(300, 900)],
            "another fault has begun"
        );
        let long = FaultInterval {
            to_us: 1_500,
            ..sample_kill_fault(310, true)
        };
        let shared = find_write_outages(&[long, sample_kill_fault(1_060, true)], &writes, 2_500);
        let shared: Vec<_> = shared
            .iter()
            .map(|one| (one.kind.as_str(), one.from_us, one.to_us))
            .collect();
        assert_eq!(shared, [(OVERLAPPING_FAULTS, 1_050, 2_000)]);
        assert_eq!(gaps(&[sample_kill_fault(310, false)]), []);
        assert_eq!(
            gaps(&[sample_kill_fault(2_005, true)]),
            [(2_010, 2_500)],
            "nothing came back"
        );
        assert_eq!(gaps(&[sample_kill_fault(50, true)]), [(1_050, 2_000)]);
        let all = find_write_outages(
            &[sample_kill_fault(310, true), sample_kill_fault(1_020, true)],
            &writes,
            2_500,
        );
        assert_eq!(median_and_max_length_us(all.iter()), Some((600, 950)));
        assert_eq!(median_and_max_length_us([].iter()), None);
    }
}

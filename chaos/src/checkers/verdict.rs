//! The result of checking a history: the violations, the undecided searches, and how much each checker examined.

use std::fmt;

/// Maximum number of findings that a checker reports in full. The rest are counted.
const FINDINGS_MAX: u64 = 20;

/// The name of the count of operations that a checker could not check.
const UNCHECKED_COUNT_LABEL: &str = "not judged";

/// The result of all checkers for one history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verdict {
    /// The violations and undecided searches, in checker order.
    pub findings: Vec<Finding>,
    /// What each checker examined.
    pub checkers: Vec<CheckerSummary>,
}

/// A violation, or an undecided search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The checker that found it.
    pub checker: &'static str,
    /// Whether it is certain.
    pub kind: FindingKind,
    /// The description, as a sentence.
    pub message: String,
    /// The lines that prove it.
    pub proof: Vec<EvidenceLine>,
}

/// Whether a finding is certain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FindingKind {
    /// The history violates a guarantee.
    Violation,
    /// A search exceeded its work limit. This does not count as success.
    Undecided,
}

/// A line of the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EvidenceLine {
    /// Counted from 1.
    pub line: usize,
    /// Its time.
    pub at_us: u64,
    /// The operation that it belongs to.
    pub id: Option<u64>,
}

/// What one checker examined. If that is nothing, its success proves nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckerSummary {
    /// Its name, that of its file.
    pub checker: &'static str,
    /// The guarantee that it checks.
    pub guarantee: &'static str,
    /// The number of examined items of each kind.
    pub counts: Vec<(&'static str, u64)>,
    /// The number of violations, including those not reported in full.
    pub wrong: u64,
    /// The number of undecided searches.
    pub undecided: u64,
}

impl Verdict {
    /// Nothing is wrong, and nothing was left undecided.
    pub fn is_ok(&self) -> bool {
        self.checkers
            .iter()
            .all(|checker| checker.wrong == 0 && checker.undecided == 0)
    }

    /// The number of operations that could not be checked.
    pub fn unchecked_count(&self) -> u64 {
        let checkers = self.checkers.iter();
        checkers
            .map(|one| self.count(one.checker, UNCHECKED_COUNT_LABEL))
            .sum()
    }

    /// The checkers that found something wrong.
    pub fn failed_checkers(&self) -> Vec<&'static str> {
        let failed_checkers = self.checkers.iter().filter(|checker| checker.wrong > 0);
        failed_checkers.map(|checker| checker.checker).collect()
    }

    /// A checker's count with this name, or 0.
    pub fn count(&self, checker: &str, what: &str) -> u64 {
        let examined = self.checkers.iter().find(|one| one.checker == checker);
        let counts = examined.map_or(&[][..], |one| &one.counts);
        counts
            .iter()
            .find(|(name, _)| *name == what)
            .map_or(0, |(_, count)| *count)
    }

    pub(super) fn add(&mut self, notes: Findings) {
        self.findings.extend(notes.findings);
        self.checkers.push(notes.examined);
    }
}

impl CheckerSummary {
    /// Whether the history had nothing for this checker to examine.
    pub fn is_empty(&self) -> bool {
        self.counts.iter().all(|(_, count)| *count == 0)
    }
}

impl fmt::Display for Finding {
    /// The sentence, then the lines.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            FindingKind::Violation => "",
            FindingKind::Undecided => "UNDECIDED: ",
        };
        write!(f, "{}: {kind}{}", self.checker, self.message)?;
        for (index, proof) in self.proof.iter().enumerate() {
            let before = if index == 0 { " [" } else { ", " };
            write!(f, "{before}{proof}")?;
        }
        if self.proof.is_empty() {
            Ok(())
        } else {
            f.write_str("]")
        }
    }
}

impl fmt::Display for EvidenceLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, micros) = (self.at_us / 1_000_000, self.at_us % 1_000_000);
        write!(f, "line {} at {seconds}.{micros:06} s", self.line)?;
        match self.id {
            Some(id) => write!(f, " (operation {id})"),
            None => Ok(()),
        }
    }
}

/// Collects a checker's findings and counts.
#[derive(Debug)]
pub(super) struct Findings {
    findings: Vec<Finding>,
    examined: CheckerSummary,
}

impl Findings {
    pub(super) fn new(checker: &'static str, guarantee: &'static str) -> Self {
        Self {
            findings: Vec::new(),
            examined: CheckerSummary {
                checker,
                guarantee,
                counts: Vec::new(),
                wrong: 0,
                undecided: 0,
            },
        }
    }

    /// Adds to a count of examined items. A count of 0 is reported too.
    pub(super) fn count_checked(&mut self, what: &'static str, count: usize) {
        let count = u64::try_from(count).unwrap_or(u64::MAX);
        let counts = &mut self.examined.counts;
        match counts.iter_mut().find(|(name, _)| *name == what) {
            Some((_, sum)) => *sum = sum.saturating_add(count),
            None => counts.push((what, count)),
        }
    }

    /// Counts operations that could not be checked, because the evidence is missing or the work limit was reached.
    pub(super) fn count_unchecked(&mut self, count: usize) {
        self.count_checked(UNCHECKED_COUNT_LABEL, count);
    }

    pub(super) fn report_violation(
        &mut self,
        message: String,
        proof: impl IntoIterator<Item = EvidenceLine>,
    ) {
        self.examined.wrong += 1;
        if self.examined.wrong <= FINDINGS_MAX {
            self.add_finding(FindingKind::Violation, message, proof);
        }
    }

    pub(super) fn report_undecided(
        &mut self,
        message: String,
        proof: impl IntoIterator<Item = EvidenceLine>,
    ) {
        self.examined.undecided += 1;
        if self.examined.undecided <= FINDINGS_MAX {
            self.add_finding(FindingKind::Undecided, message, proof);
        }
    }

    fn add_finding(
        &mut self,
        kind: FindingKind,
        message: String,
        proof: impl IntoIterator<Item = EvidenceLine>,
    ) {
        let mut proof: Vec<EvidenceLine> = proof.into_iter().collect();
        proof.sort_unstable();
        proof.dedup();
        self.findings.push(Finding {
            checker: self.examined.checker,
            kind,
            message,
            proof,
        });
    }

    /// The findings so far, for tests.
    #[cfg(test)]
    pub(super) fn messages(&self) -> Vec<&str> {
        let messages = self.findings.iter().map(|finding| finding.message.as_str());
        messages.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_evidence_line(line: usize) -> EvidenceLine {
        EvidenceLine {
            line,
            at_us: 1_500_000,
            id: (line == 2).then_some(7),
        }
    }

    #[test]
    fn finding_lists_its_lines_sorted_without_duplicates() {
        let mut notes = Findings::new("tests", "a promise");
        notes.report_violation(
            "it is so".to_owned(),
            [
                sample_evidence_line(3),
                sample_evidence_line(2),
                sample_evidence_line(3),
            ],
        );
        assert_eq!(
            notes.findings[0].to_string(),
            "tests: it is so [line 2 at 1.500000 s (operation 7), line 3 at 1.500000 s]"
        );
    }

    #[test]
    fn verdict_fails_if_undecided_and_counts_findings_over_the_limit() {
        let mut verdict = Verdict::default();
        let mut notes = Findings::new("gives_up", "a promise");
        notes.count_checked("things", 2);
        notes.count_checked("things", 3);
        assert!(verdict.is_ok());
        notes.report_undecided("too much".to_owned(), []);
        verdict.add(notes);
        assert!(!verdict.is_ok());
        assert_eq!(verdict.failed_checkers(), [] as [&str; 0]);
        assert_eq!(verdict.count("gives_up", "things"), 5);
        assert_eq!(verdict.count("gives_up", "others"), 0);
        assert!(!verdict.checkers[0].is_empty());

        let mut notes = Findings::new("accuses", "a promise");
        for _ in 0..100 {
            notes.report_violation(String::new(), []);
        }
        verdict.add(notes);
        assert_eq!(verdict.failed_checkers(), ["accuses"]);
        assert!(verdict.checkers[1].is_empty());
        assert_eq!(verdict.findings.len(), 21);
        assert_eq!(verdict.checkers[1].wrong, 100);
    }
}

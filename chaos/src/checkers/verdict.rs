//! The result of checking a history: the violations, the undecided searches, and how much each checker examined.

use std::fmt;

/// Maximum number of findings that a checker reports in full. The rest are counted.
const FINDINGS_MAX: u64 = 20;

/// The name of the count of operations that a checker could not check.
const NOT_JUDGED: &str = "not judged";

/// The result of all checkers for one history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verdict {
    /// What is wrong or undecided, in the order of the checkers.
    pub findings: Vec<Finding>,
    /// What each checker examined.
    pub checkers: Vec<Examined>,
}

/// A violation, or an undecided search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The checker that found it.
    pub checker: &'static str,
    /// Whether it is certain.
    pub kind: Kind,
    /// What is wrong, in a sentence.
    pub says: String,
    /// The lines that prove it.
    pub proof: Vec<Proof>,
}

/// Whether a finding is certain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The history violates a guarantee.
    Wrong,
    /// A search exceeded its work limit. This does not count as success.
    Undecided,
}

/// A line of the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Proof {
    /// Counted from 1.
    pub line: usize,
    /// Its time.
    pub at_us: u64,
    /// The operation that it belongs to.
    pub id: Option<u64>,
}

/// What one checker examined. If that is nothing, its success proves nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Examined {
    /// Its name, that of its file.
    pub checker: &'static str,
    /// The guarantee that it checks.
    pub promise: &'static str,
    /// How many of what.
    pub counts: Vec<(&'static str, u64)>,
    /// The number of violations, including those not reported in full.
    pub wrong: u64,
    /// What it left undecided.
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
    pub fn not_judged(&self) -> u64 {
        let checkers = self.checkers.iter();
        checkers
            .map(|one| self.count(one.checker, NOT_JUDGED))
            .sum()
    }

    /// The checkers that found something wrong.
    pub fn accusers(&self) -> Vec<&'static str> {
        let accusers = self.checkers.iter().filter(|checker| checker.wrong > 0);
        accusers.map(|checker| checker.checker).collect()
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

    pub(super) fn add(&mut self, notes: Notes) {
        self.findings.extend(notes.findings);
        self.checkers.push(notes.examined);
    }
}

impl Examined {
    /// Whether the history had nothing for this checker to examine.
    pub fn is_idle(&self) -> bool {
        self.counts.iter().all(|(_, count)| *count == 0)
    }
}

impl fmt::Display for Finding {
    /// The sentence, then the lines.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::Wrong => "",
            Kind::Undecided => "UNDECIDED: ",
        };
        write!(f, "{}: {kind}{}", self.checker, self.says)?;
        for (place, proof) in self.proof.iter().enumerate() {
            let before = if place == 0 { " [" } else { ", " };
            write!(f, "{before}{proof}")?;
        }
        if self.proof.is_empty() {
            Ok(())
        } else {
            f.write_str("]")
        }
    }
}

impl fmt::Display for Proof {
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
pub(super) struct Notes {
    findings: Vec<Finding>,
    examined: Examined,
}

impl Notes {
    pub(super) fn new(checker: &'static str, promise: &'static str) -> Self {
        Self {
            findings: Vec::new(),
            examined: Examined {
                checker,
                promise,
                counts: Vec::new(),
                wrong: 0,
                undecided: 0,
            },
        }
    }

    /// Adds to a count of examined items. A count of 0 is reported too.
    pub(super) fn looked_at(&mut self, what: &'static str, count: usize) {
        let count = u64::try_from(count).unwrap_or(u64::MAX);
        let counts = &mut self.examined.counts;
        match counts.iter_mut().find(|(name, _)| *name == what) {
            Some((_, sum)) => *sum = sum.saturating_add(count),
            None => counts.push((what, count)),
        }
    }

    /// Counts operations that could not be checked, because the evidence is missing or the work limit was reached.
    pub(super) fn not_judged(&mut self, count: usize) {
        self.looked_at(NOT_JUDGED, count);
    }

    pub(super) fn wrong(&mut self, says: String, proof: impl IntoIterator<Item = Proof>) {
        self.examined.wrong += 1;
        if self.examined.wrong <= FINDINGS_MAX {
            self.state(Kind::Wrong, says, proof);
        }
    }

    pub(super) fn undecided(&mut self, says: String, proof: impl IntoIterator<Item = Proof>) {
        self.examined.undecided += 1;
        if self.examined.undecided <= FINDINGS_MAX {
            self.state(Kind::Undecided, says, proof);
        }
    }

    fn state(&mut self, kind: Kind, says: String, proof: impl IntoIterator<Item = Proof>) {
        let mut proof: Vec<Proof> = proof.into_iter().collect();
        proof.sort_unstable();
        proof.dedup();
        self.findings.push(Finding {
            checker: self.examined.checker,
            kind,
            says,
            proof,
        });
    }

    /// The findings so far, for tests.
    #[cfg(test)]
    pub(super) fn sentences(&self) -> Vec<&str> {
        let sentences = self.findings.iter().map(|finding| finding.says.as_str());
        sentences.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proof(line: usize) -> Proof {
        Proof {
            line,
            at_us: 1_500_000,
            id: (line == 2).then_some(7),
        }
    }

    #[test]
    fn a_finding_names_its_lines_once_and_in_order() {
        let mut notes = Notes::new("tests", "a promise");
        notes.wrong("it is so".to_owned(), [proof(3), proof(2), proof(3)]);
        assert_eq!(
            notes.findings[0].to_string(),
            "tests: it is so [line 2 at 1.500000 s (operation 7), line 3 at 1.500000 s]"
        );
    }

    #[test]
    fn what_is_undecided_is_not_ok_and_what_is_too_much_is_counted() {
        let mut verdict = Verdict::default();
        let mut notes = Notes::new("gives_up", "a promise");
        notes.looked_at("things", 2);
        notes.looked_at("things", 3);
        assert!(verdict.is_ok());
        notes.undecided("too much".to_owned(), []);
        verdict.add(notes);
        assert!(!verdict.is_ok());
        assert_eq!(verdict.accusers(), [] as [&str; 0]);
        assert_eq!(verdict.count("gives_up", "things"), 5);
        assert_eq!(verdict.count("gives_up", "others"), 0);
        assert!(!verdict.checkers[0].is_idle());

        let mut notes = Notes::new("accuses", "a promise");
        for _ in 0..100 {
            notes.wrong(String::new(), []);
        }
        verdict.add(notes);
        assert_eq!(verdict.accusers(), ["accuses"]);
        assert!(verdict.checkers[1].is_idle());
        assert_eq!(verdict.findings.len(), 21);
        assert_eq!(verdict.checkers[1].wrong, 100);
    }
}

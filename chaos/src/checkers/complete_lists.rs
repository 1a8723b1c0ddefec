//! History checker: the pages of a listing have each object that existed throughout the listing exactly once.

use super::CheckInput;
use super::verdict::Findings;

pub(super) fn check_listings_are_complete(input: &CheckInput<'_>) -> Findings {
    let mut notes = Findings::new(
        "complete_lists",
        "a listing has each object that existed throughout exactly once",
    );
    for (at, listing) in &input.history.listings {
        notes.count_checked("listings", 1);
        notes.count_checked("objects", listing.throughout.len());
        for object in &listing.throughout {
            let count = listing.listed.iter().filter(|it| *it == object).count();
            if count != 1 {
                let list = &listing.list;
                let message = format!("the pages of {list} have the object {object} {count} times");
                notes.report_violation(message, [at.evidence_line()]);
            }
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn omitted_or_repeated_object_is_detected() {
        for bad in [
            ("1 listed a,b a,c", "the object b 0 times"),
            ("1 listed a,b a,b,a", "the object a 2 times"),
        ] {
            assert_checker_detects(check_listings_are_complete, "", bad, "1 listed a,b b,c,a,c");
        }
    }
}

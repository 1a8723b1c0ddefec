//! Finds the static entries that an edit of claims or pools has made outdated.
//!
//! A static entry is a record or setting in a file that the operator maintains. It has an `Effect`, such as the host
//! that an address belongs to. Each run compares the effects in the served files with the effects in the new files. An
//! entry that was added or removed is the operator's own edit. If an entry stayed and its effect changed,
//! `Effect::objection` judges the change. After an objection, the baseline file keeps the earlier effect, so later runs
//! repeat the warning.

mod baseline;
mod effect;
mod reference;
mod review;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use self::baseline::Baseline;
pub(crate) use self::effect::{Effect, NameRole, StaticEffect};
pub(crate) use self::reference::{
    Reference, ServedHosts, Subject, pool_servers, resolve_references,
};
pub(crate) use self::review::Review;
use crate::differences::changes;
use crate::inventory::Inventory;
use crate::warning::{Severity, Warning, Warnings};

/// Compares the `effects` of the static entries with the baseline, and returns the run's warnings and notes. `others`
/// has the warnings that need no comparison. A warning is accepted if it contains one of the texts in `accept`.
pub(crate) fn review<'a>(
    baseline: Option<&'a Baseline>,
    effects: &[StaticEffect],
    others: Warnings,
    accept: &'a [String],
    inventory: &Inventory,
) -> Review<'a> {
    let before: BTreeMap<&String, &Effect> = match baseline {
        Some(baseline) => baseline.effects.iter().collect(),
        None => effects
            .iter()
            .filter_map(|it| Some((&it.key, it.served.as_ref()?)))
            .collect(),
    };
    let after = effects.iter().map(|it| (&it.key, &it.effect)).collect();
    let objections: BTreeMap<&String, String> = changes(&before, &after)
        .filter_map(|(key, old, new)| Some((*key, new?.objection(old?, inventory)?)))
        .collect();

    let mut review = Review::new(baseline, accept);
    let (mut defects, mut lasting) = (Vec::new(), BTreeSet::new());
    // Group the effects by static entry. One warning for each entry is enough, since the remedy is the same.
    for group in effects.chunk_by(|one, next| (&one.at, &one.entry) == (&next.at, &next.entry)) {
        let warning = |severity, text: &str| Warning {
            severity,
            at: group[0].at.clone(),
            text: format!("{}: {text}", group[0].entry),
        };
        let defect = group
            .iter()
            .find_map(|it| it.effect.defect())
            .map(|(severity, text)| warning(severity, &text));
        match group
            .iter()
            .find_map(|it| objections.get(&it.key))
            .map(|text| warning(group[0].severity, text))
        {
            Some(objection) if review.is_chosen(&objection) => {
                review.baseline.accepted.extend(defect.map(|it| it.text));
                review.accepted.push(objection);
            }
            Some(objection) if objection.severity == Severity::Note => review.notes.push(objection),
            Some(objection) => {
                lasting.extend(
                    group
                        .iter()
                        .map(|it| &it.key)
                        .filter(|it| objections.contains_key(it)),
                );
                review.warnings.0.push(objection);
            }
            None => defects.extend(defect),
        }
    }
    for (key, effect) in after {
        let effect = if lasting.contains(key) {
            before[key]
        } else {
            effect
        };
        review.baseline.effects.insert(key.clone(), effect.clone());
    }
    let mut seen = BTreeSet::new();
    let stateless = defects.into_iter().chain(others.0);
    for warning in stateless.filter(|it| seen.insert(it.to_string())) {
        review.report(warning);
    }
    review
}

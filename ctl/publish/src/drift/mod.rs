//! Finds the static entries that an edit has left behind.
//!
//! A static entry has an `Effect`, such as the host that an address belongs to. Each run compares the effects that are served
//! with those that will be. An entry that came or went is the operator's own edit. An entry that stayed, and whose effect
//! changed, is judged by `Effect::objection`. The baseline then keeps the earlier effect, so the warning lasts.

mod baseline;
mod effect;
mod reference;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use self::baseline::Baseline;
pub(crate) use self::effect::{Effect, NameRole, StaticEffect};
pub(crate) use self::reference::{
    Reference, ServedHosts, Subject, pool_servers, resolve_references,
};
use crate::differences::changes;
use crate::inventory::Inventory;
use crate::warning::{Warning, Warnings};

/// The result of a comparison.
#[derive(Debug, Default)]
pub(crate) struct Review {
    pub(crate) warnings: Warnings,
    /// The warnings that `--accept` matches.
    pub(crate) accepted: Vec<Warning>,
    /// For the next run.
    pub(crate) baseline: Baseline,
}

/// `others` has the warnings that need no comparison. A warning is accepted if it contains one of the texts in `accept`.
pub(crate) fn review(
    baseline: Option<&Baseline>,
    effects: &[StaticEffect],
    others: Warnings,
    accept: &[String],
    inventory: &Inventory,
) -> Review {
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

    let is_chosen = |warning: &Warning| accept.iter().any(|it| warning.to_string().contains(it));
    let (mut review, mut defects, mut lasting) = (Review::default(), Vec::new(), BTreeSet::new());
    // One warning for each entry is enough, since the remedy is the same.
    for group in effects.chunk_by(|one, next| (&one.at, &one.entry) == (&next.at, &next.entry)) {
        let warning = |text: &String| Warning {
            at: group[0].at.clone(),
            text: format!("{}: {text}", group[0].entry),
        };
        let defect = group
            .iter()
            .find_map(|it| it.effect.defect())
            .as_ref()
            .map(warning);
        match group
            .iter()
            .find_map(|it| objections.get(&it.key))
            .map(warning)
        {
            Some(objection) if is_chosen(&objection) => {
                review.baseline.accepted.extend(defect.map(|it| it.text));
                review.accepted.push(objection);
            }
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
    for warning in defects
        .into_iter()
        .chain(others.0)
        .filter(|it| seen.insert(it.to_string()))
    {
        if is_chosen(&warning) {
            review.baseline.accepted.insert(warning.text.clone());
            review.accepted.push(warning);
        } else if baseline.is_some_and(|it| it.accepted.contains(&warning.text)) {
            review.baseline.accepted.insert(warning.text);
        } else {
            review.warnings.0.push(warning);
        }
    }
    review
}

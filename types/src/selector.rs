//! Kubernetes-style label selectors, which filter lists and watches and choose the pool for a claim.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::name::{Labels, Name};
use super::prefix::Family;

/// Requirements on labels, all of which must hold.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelSelector {
    /// The requirements. An empty list matches everything.
    pub requirements: Vec<LabelRequirement>,
}

/// One requirement on labels.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LabelRequirement {
    /// The label exists and has one of the values.
    In(Box<str>, Vec<Box<str>>),
    /// The label is absent or has none of the values.
    NotIn(Box<str>, Vec<Box<str>>),
    /// The label exists.
    Exists(Box<str>),
    /// The label is absent.
    Absent(Box<str>),
}

/// Selects the pools that may serve a claim. The matching pools are tried in order of priority, then of name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolSelector {
    /// The tenant whose shared pools are candidates. Default: the claim's own tenant.
    pub tenant: Option<Name>,
    /// If set, only pools of this address family match.
    pub family: Option<Family>,
    /// The label requirements, sorted so that equivalent selectors compare equal.
    pub labels: LabelSelector,
}

impl LabelRequirement {
    /// The total size of the requirement's key and values, in bytes.
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::In(key, values) | Self::NotIn(key, values) => values
                .iter()
                .fold(key.len(), |sum, value| sum.saturating_add(value.len())),
            Self::Exists(key) | Self::Absent(key) => key.len(),
        }
    }
}

impl LabelSelector {
    /// Whether the labels, looked up by `value_of`, meet every requirement.
    pub fn matches<'a>(&self, value_of: impl Fn(&str) -> Option<&'a str>) -> bool {
        self.requirements
            .iter()
            .all(|requirement| match requirement {
                LabelRequirement::In(key, values) => {
                    value_of(key).is_some_and(|value| values.iter().any(|one| **one == *value))
                }
                LabelRequirement::NotIn(key, values) => {
                    value_of(key).is_none_or(|value| values.iter().all(|one| **one != *value))
                }
                LabelRequirement::Exists(key) => value_of(key).is_some(),
                LabelRequirement::Absent(key) => value_of(key).is_none(),
            })
    }

    /// Whether the labels meet every requirement.
    pub fn matches_labels(&self, labels: &Labels) -> bool {
        self.matches(|key| labels.get(key).map(|value| &**value))
    }
}

impl PoolSelector {
    /// Whether a pool with this family and these labels matches. The tenant is not checked.
    pub fn matches(&self, family: Family, labels: &Labels) -> bool {
        self.family.is_none_or(|stated| stated == family) && self.labels.matches_labels(labels)
    }

    /// The total size of the selector's strings, in bytes.
    pub fn size_bytes(&self) -> usize {
        let tenant = self.tenant.as_ref().map_or(0, |name| name.as_str().len());
        let requirements = self
            .labels
            .requirements
            .iter()
            .map(LabelRequirement::size_bytes);
        requirements.fold(tenant, usize::saturating_add)
    }
}

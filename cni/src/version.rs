//! The supported versions of the CNI specification.

use std::fmt;

use crate::failure::{Code, Failure};

/// A supported CNI version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Version {
    V0_1_0,
    V0_2_0,
    V0_3_0,
    V0_3_1,
    V0_4_0,
    V1_0_0,
    V1_1_0,
}

/// All supported versions, oldest first.
pub(crate) const ALL: &[(Version, &str)] = &[
    (Version::V0_1_0, "0.1.0"),
    (Version::V0_2_0, "0.2.0"),
    (Version::V0_3_0, "0.3.0"),
    (Version::V0_3_1, "0.3.1"),
    (Version::V0_4_0, "0.4.0"),
    (Version::V1_0_0, "1.0.0"),
    (Version::V1_1_0, "1.1.0"),
];

/// The newest supported version.
pub(crate) const NEWEST: &str = "1.1.0";

impl Version {
    /// Parses `cniVersion`. An empty value means 0.1.0.
    pub(crate) fn parse(text: &str) -> Result<Self, Failure> {
        let text = if text.is_empty() { "0.1.0" } else { text };
        let known = ALL.iter().find(|(_, name)| *name == text);
        known.map(|(version, _)| *version).ok_or_else(|| {
            let details = format!(
                "config is {text:?}, plugin supports [{}]",
                names().join(" ")
            );
            Failure::new(Code::Version, "incompatible CNI versions").with(details)
        })
    }
}

/// The names of all supported versions.
pub(crate) fn names() -> Vec<&'static str> {
    ALL.iter().map(|(_, name)| *name).collect()
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = ALL.iter().find(|(version, _)| version == self);
        f.write_str(name.map_or(NEWEST, |(_, name)| name))
    }
}

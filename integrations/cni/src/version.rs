//! The supported versions of the CNI specification.

use std::fmt;

use crate::failure::{CniError, CniErrorCode};

/// A supported CNI version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CniVersion {
    V0_1_0,
    V0_2_0,
    V0_3_0,
    V0_3_1,
    V0_4_0,
    V1_0_0,
    V1_1_0,
}

/// All supported versions, oldest first.
pub(crate) const SUPPORTED_VERSIONS: &[(CniVersion, &str)] = &[
    (CniVersion::V0_1_0, "0.1.0"),
    (CniVersion::V0_2_0, "0.2.0"),
    (CniVersion::V0_3_0, "0.3.0"),
    (CniVersion::V0_3_1, "0.3.1"),
    (CniVersion::V0_4_0, "0.4.0"),
    (CniVersion::V1_0_0, "1.0.0"),
    (CniVersion::V1_1_0, "1.1.0"),
];

/// The newest supported version.
pub(crate) const NEWEST_CNI_VERSION: &str = "1.1.0";

impl CniVersion {
    /// Parses `cniVersion`. An empty value means 0.1.0.
    pub(crate) fn parse(text: &str) -> Result<Self, CniError> {
        let text = if text.is_empty() { "0.1.0" } else { text };
        let known = SUPPORTED_VERSIONS.iter().find(|(_, name)| *name == text);
        known.map(|(version, _)| *version).ok_or_else(|| {
            let details = format!(
                "config is {text:?}, plugin supports [{}]",
                supported_version_names().join(" ")
            );
            CniError::new(CniErrorCode::Version, "incompatible CNI versions").with_details(details)
        })
    }
}

/// The names of all supported versions.
pub(crate) fn supported_version_names() -> Vec<&'static str> {
    SUPPORTED_VERSIONS.iter().map(|(_, name)| *name).collect()
}

impl fmt::Display for CniVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = SUPPORTED_VERSIONS
            .iter()
            .find(|(version, _)| version == self);
        f.write_str(name.map_or(NEWEST_CNI_VERSION, |(_, name)| name))
    }
}

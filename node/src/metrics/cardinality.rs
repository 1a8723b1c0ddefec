//! The limit on the number of series.

/// Maximum pools that have series of their own.
pub(super) const POOLS_WITH_OWN_SERIES_MAX: usize = 1_000;
/// The label of the remaining pools.
pub(super) const OTHER_POOLS_LABEL: &str = "other";

//! The limit on the number of series.

/// Maximum pools that have series of their own.
pub(super) const POOLS_WITH_OWN_SERIES_MAX: usize = 1_000;
/// The value of the labels `tenant` and `pool` for the sum of all pools that have no series of their own.
pub(super) const OTHER_POOLS_LABEL: &str = "other";

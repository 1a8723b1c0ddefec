//! Shows the status of a recovery, and ends it. The files of `cluster recover FILE` are applied by
//! `ctl_import::recover`.

mod decision;
pub(super) mod open_pool;
pub(super) mod status;

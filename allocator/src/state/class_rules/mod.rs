//! The rules that classes impose on pools and claims. The commands on classes are in `classes`.

pub(super) mod claims;
pub(super) mod lookup;
pub(super) mod names;
pub(super) mod offers;

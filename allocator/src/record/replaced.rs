//! The history record of values that a change has replaced. It is retained as long as the events of that change.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use crate::types::Name;

use super::{Allocation, Pool, PoolId};

/// An old version of a record, as it was until `revision`. The ids in it are those of that time, and may have been
/// reused since.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replaced {
    /// The revision that replaced or removed the record.
    pub(crate) revision: u64,
    /// The serial number of the record's tenant, which is never reused.
    pub(crate) tenant_serial: u64,
    pub(crate) record: ReplacedRecord,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReplacedRecord {
    /// The allocation of a claim before an edit.
    Claim(Allocation),
    /// A pool before an edit, a change of the plan or its deletion.
    Pool(PoolId, Box<Pool>),
    /// A reservation that a pool has given up, with the pool's tenant and space.
    Reservation(Name, Name, Allocation),
}

impl Replaced {
    pub(crate) fn allocation(&self) -> Option<&Allocation> {
        match &self.record {
            ReplacedRecord::Claim(allocation) | ReplacedRecord::Reservation(.., allocation) => {
                Some(allocation)
            }
            ReplacedRecord::Pool(..) => None,
        }
    }

    pub(crate) fn pool(&self) -> Option<(PoolId, &Pool)> {
        match &self.record {
            ReplacedRecord::Pool(id, pool) => Some((*id, pool)),
            ReplacedRecord::Claim(_) | ReplacedRecord::Reservation(..) => None,
        }
    }
}

//! The history record of an allocation that has ended. It is written once and retained as long as the event of its end.

use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::types::{Address, EndReason, FreedBy, Name, Phase, Prefix};

use super::{Allocation, Claim, Extras, Holder, InternedStringId, Lifecycle, RequestedClaimFields};

/// The final state of an allocation. It is self-contained, because its pool and tenant may be deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EndedAllocation {
    pub(crate) block: Prefix,
    /// Length of the on-link prefix around the block.
    pub(crate) subnet_length: u8,
    pub(crate) gateway: Option<Address>,
    pub(crate) returned: bool,
    pub(crate) generation: u64,
    /// The revision at which the allocation was released or expired.
    pub(crate) revision: u64,
    /// The revision at which the block became free or was reallocated. It is later than `revision` if there was a grace
    /// period.
    pub(crate) gone: u64,
    /// Why the allocation ended.
    pub(crate) reason: EndReason,
    pub(crate) freed: Option<FreedBy>,
    pub(crate) allocated_at_ms: u64,
    /// The wall time at which the allocation ended.
    pub(crate) until_ms: u64,
    /// The serial number of the holder's tenant, which is never reused.
    pub(crate) tenant_serial: u64,
    pub(crate) tenant: InternedStringId,
    /// The name of the tenant that owned the pool. It differs from `tenant` if the pool was shared.
    pub(crate) pool_tenant: InternedStringId,
    pub(crate) pool: InternedStringId,
    pub(crate) space: InternedStringId,
    pub(crate) holder: EndedHolder,
}

/// The claim or child pool that held an allocation that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum EndedHolder {
    Claim {
        asked: RequestedClaimFields,
        name: Name,
        extras: Option<Arc<Extras>>,
        lifecycle: Option<Arc<Lifecycle>>,
    },
    Child {
        name: Name,
        /// Owner and labels of the pool as last edited.
        extras: Option<Arc<Extras>>,
    },
}

impl EndedAllocation {
    /// The holder's name.
    pub(crate) fn holder_name(&self) -> &Name {
        match &self.holder {
            EndedHolder::Claim { name, .. } | EndedHolder::Child { name, .. } => name,
        }
    }

    /// Rebuilds the allocation's last state as an `Allocation`. The pool and tenant ids in the result are placeholders
    /// that refer to no record.
    pub(crate) fn to_allocation(&self) -> Allocation {
        const NO_ID: u32 = u32::MAX;
        Allocation {
            block: self.block,
            phase: Phase::Released,
            returned: self.returned,
            pool: NO_ID,
            generation: self.generation,
            revision: self.revision,
            allocated_at_ms: self.allocated_at_ms,
            holder: match self.holder.clone() {
                EndedHolder::Claim {
                    asked,
                    name,
                    extras,
                    lifecycle,
                } => Holder::Claim(Claim {
                    tenant: NO_ID,
                    asked,
                    name,
                    extras,
                    lifecycle,
                }),
                EndedHolder::Child { .. } => Holder::Child { pool: NO_ID },
            },
        }
    }

    pub(crate) fn subnet_and_gateway(&self) -> (Prefix, Option<Address>) {
        let subnet = Prefix::around(self.block.first(), self.subnet_length);
        (subnet.unwrap_or(self.block), self.gateway)
    }

    /// The ids of the interned strings that this record refers to.
    pub(crate) fn interned_string_ids(&self) -> [InternedStringId; 4] {
        [self.tenant, self.pool_tenant, self.pool, self.space]
    }

    /// The holder's owner, labels and other optional fields.
    pub(crate) fn optional_fields(&self) -> Option<&Extras> {
        match &self.holder {
            EndedHolder::Claim { extras, .. } | EndedHolder::Child { extras, .. } => {
                extras.as_deref()
            }
        }
    }

    /// Whether this is the record of a range claim, which held a whole carved pool. The block's history is in the
    /// records of that pool instead.
    pub(crate) fn is_range_claim(&self) -> bool {
        self.optional_fields().is_some_and(Extras::is_range_claim)
    }

    /// The claim's optional lifecycle fields.
    pub(crate) fn lifecycle(&self) -> Option<&Lifecycle> {
        match &self.holder {
            EndedHolder::Claim { lifecycle, .. } => lifecycle.as_deref(),
            EndedHolder::Child { .. } => None,
        }
    }

    /// The generation with which the claim began, or with which it last moved.
    pub(crate) fn origin_generation(&self) -> u64 {
        (self.lifecycle().and_then(Lifecycle::origin_generation)).unwrap_or(self.generation)
    }

    /// The bytes that this record counts against the history's byte limit. It is a constant plus the size of the
    /// record's strings, and so is the same on every platform.
    pub(crate) fn history_size_bytes(&self) -> u64 {
        let extras = self.optional_fields().map_or(0, Extras::size_bytes);
        let lifecycle = if self.lifecycle().is_some() { 128 } else { 0 };
        let texts = self.holder_name().as_str().len().saturating_add(extras);
        u64::try_from(texts)
            .unwrap_or(u64::MAX)
            .saturating_add(160)
            .saturating_add(lifecycle)
    }
}

//! The consistency check of VLAN IDs.

use alloc::format;
use alloc::string::String;

use crate::state::store::Store;
use crate::state::store::index::vlans::VlanIndex;
use crate::types::{VlanChoice, vlan_id_in_text};

use super::{VerifyFailure, check_invariant};

/// Checks that a pool's VLAN label and parameter repeat its field `vlan` (invariant 25). Also checks the index of VLANs
/// (invariant 7).
pub(super) fn verify_vlans(store: &Store) -> Result<(), VerifyFailure> {
    let mut index = VlanIndex::default();
    for (id, pool) in store.tables().pools.iter() {
        index.add_pool(store.tables(), id, pool);
        let spec = &pool.spec;
        let copies = [spec.own_vlan(), spec.vlan_label().and_then(vlan_id_in_text)];
        let agrees = copies
            .iter()
            .all(|copy| copy.map(VlanChoice::Id) == spec.vlan.id);
        check_invariant(spec.vlan.id.is_none() || agrees, 25, || {
            format!("the VLAN of pool {}", spec.name)
        })?;
    }
    check_invariant(index == store.index().vlans, 7, || {
        String::from("the index of VLANs")
    })
}

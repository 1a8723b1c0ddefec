//! The index of credentials (tokens and bindings): by name, by bearer and by expiry time.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::record::{Credential, CredentialId};
use crate::state::store::tables::InconsistencyReason;
use crate::types::{Bearer, CredentialKind, Name};

/// The credentials by name, bearer, serial number and expiry time.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct CredentialIndex {
    pub(crate) names: BTreeMap<(CredentialKind, Name), CredentialId>,
    pub(crate) bearers: BTreeMap<Bearer, CredentialId>,
    pub(crate) serials: BTreeMap<u64, CredentialId>,
    /// The credentials that expire, as (expiry wall time, id), earliest first.
    pub(crate) by_expiry: BTreeSet<(u64, CredentialId)>,
}

impl CredentialIndex {
    pub(crate) fn add(
        &mut self,
        id: CredentialId,
        credential: &Credential,
    ) -> Result<(), InconsistencyReason> {
        let spec = &credential.spec;
        let name = (spec.bearer.kind(), spec.name.clone());
        let there = [
            self.names.insert(name, id),
            self.bearers.insert(spec.bearer.clone(), id),
            self.serials.insert(credential.serial, id),
        ];
        self.by_expiry.extend(spec.ends_at_ms.map(|end| (end, id)));
        if there == [None; 3] {
            Ok(())
        } else {
            Err("two credentials have the same name, bearer or serial number")
        }
    }

    pub(crate) fn remove(&mut self, id: CredentialId, credential: &Credential) {
        let spec = &credential.spec;
        let removed = [
            self.names.remove(&(spec.bearer.kind(), spec.name.clone())),
            self.bearers.remove(&spec.bearer),
            self.serials.remove(&credential.serial),
        ];
        assert!(removed == [Some(id); 3], "a pass is indexed");
        if let Some(end) = spec.ends_at_ms {
            self.by_expiry.remove(&(end, id));
        }
    }
}

//! The warning for a change that leaves the cluster without an administrator.

use allocator::access::{Deed, PassKind, PassSpec, PassView};
use raft_store::AppliedState;

/// Credentials that are read under one hold of the state's lock.
const STEP: usize = 100;

/// A warning, if `removed` is the last admin token, or the last admin credential of any kind.
pub(in crate::http) fn last_admin_warning(
    applied: &AppliedState,
    removed: &PassView,
    now_ms: u64,
) -> Option<String> {
    let is_admin = |spec: &PassSpec| {
        let mut grants = spec.grants.iter();
        grants.any(|grant| grant.covers(Deed::Administer, None))
            && spec.ends_at_ms.is_none_or(|end| end > now_ms)
    };
    let another = |kind| {
        let mut after = None;
        loop {
            let page = applied.read(|state| state.passes(kind, after.as_ref(), STEP));
            // After a dry run, `removed` is still there.
            let mut others = page.items.into_iter().filter(|pass| pass.id != removed.id);
            if let Some(pass) = others.find(|pass| is_admin(&pass.spec)) {
                return Some(pass.spec.name);
            }
            after = Some(page.next?);
        }
    };
    if !applied.is_closed() || !is_admin(&removed.spec) || another(PassKind::Token).is_some() {
        return None;
    }
    let left = match (another(PassKind::Binding), removed.spec.bearer.kind()) {
        (Some(_), PassKind::Binding) => return None,
        (Some(binding), PassKind::Token) => {
            format!(
                "this is the last admin token; only bindings such as {binding} can administer the cluster without it"
            )
        }
        (None, PassKind::Token) => {
            "this is the last admin token; nobody can administer the cluster without it".to_owned()
        }
        (None, PassKind::Binding) => {
            "this is the last admin binding, and there is no admin token".to_owned()
        }
    };
    Some(format!(
        "{left}. To get a new admin token, write one (`openssl rand -hex 32`) to the file new-admin-token in any node's data directory"
    ))
}

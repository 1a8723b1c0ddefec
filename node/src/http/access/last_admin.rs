//! Warns when a revocation or deletion removes the cluster's last admin credential.

use ipam_types::access::{CredentialKind, CredentialSpec, CredentialView, Permission};
use raft_store::AppliedState;

/// How many credentials are read each time the state's lock is taken.
const CREDENTIALS_PER_LOCK: usize = 100;

/// A warning, if `removed` is the last admin token, or the last admin credential of any kind.
pub(in crate::http) fn last_admin_warning(
    applied: &AppliedState,
    removed: &CredentialView,
    now_ms: u64,
) -> Option<String> {
    let is_admin = |spec: &CredentialSpec| {
        let mut grants = spec.grants.iter();
        grants.any(|grant| grant.covers(Permission::Administer, None))
            && spec.ends_at_ms.is_none_or(|end| end > now_ms)
    };
    let another = |kind| {
        let mut after = None;
        loop {
            let page =
                applied.read(|state| state.credentials(kind, after.as_ref(), CREDENTIALS_PER_LOCK));
            // Skip `removed`, because after a dry run it is still in the state.
            let mut others = page
                .items
                .into_iter()
                .filter(|credential| credential.id != removed.id);
            if let Some(credential) = others.find(|credential| is_admin(&credential.spec)) {
                return Some(credential.spec.name);
            }
            after = Some(page.next?);
        }
    };
    if !applied.has_access_control()
        || !is_admin(&removed.spec)
        || another(CredentialKind::Token).is_some()
    {
        return None;
    }
    let left = match (another(CredentialKind::Binding), removed.spec.bearer.kind()) {
        (Some(_), CredentialKind::Binding) => return None,
        (Some(binding), CredentialKind::Token) => {
            format!(
                "this is the last admin token; only bindings such as {binding} can administer the cluster without it"
            )
        }
        (None, CredentialKind::Token) => {
            "this is the last admin token; nobody can administer the cluster without it".to_owned()
        }
        (None, CredentialKind::Binding) => {
            "this is the last admin binding, and there is no admin token".to_owned()
        }
    };
    Some(format!(
        "{left}. To get a new admin token, write one (`openssl rand -hex 32`) to the file new-admin-token in any node's data directory"
    ))
}

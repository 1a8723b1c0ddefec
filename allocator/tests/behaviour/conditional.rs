//! Tests of optimistic concurrency: changes to tenants and claims that apply only at an expected revision.

use crate::prelude::*;

#[test]
fn a_change_is_made_only_of_what_was_seen() {
    let mut harness = Harness::newest();
    harness.pool(root("p", "10.0.0.0/24"));
    let seen = harness.claim(claim("web", "p", "")).revision;
    let guarded = |revision, change| Command::IfRevision { revision, change };
    let edit = |text: &str| {
        Conditional::ClaimEdit(Box::new(ClaimEdit {
            tenant: name(TENANT),
            name: name("web"),
            changes: vec![ClaimChange::Description(text.into())],
        }))
    };
    let Outcome::ClaimEdited(edited) = harness.ok(guarded(seen, edit("one"))) else {
        panic!("not edited")
    };
    for change in [
        edit("two"),
        Conditional::ClaimRelease(release("web", None)),
        Conditional::TenantDelete(name(TENANT)),
    ] {
        let refused = harness.refused(guarded(seen, change));
        assert!(
            matches!(refused, Rejection::RevisionMismatch { given, .. } if given == seen),
            "{refused:?}"
        );
    }
    harness.ok(guarded(
        edited.revision,
        Conditional::ClaimRelease(release("web", None)),
    ));
    // What is gone has no revision, and the answer is that to any release.
    let gone = harness.refused(guarded(
        seen,
        Conditional::ClaimRelease(release("web", None)),
    ));
    assert!(matches!(gone, Rejection::ClaimNotFound { .. }), "{gone:?}");

    let tenant = harness.state.tenant(&name(TENANT)).unwrap().revision;
    let described = Conditional::TenantEdit(Box::new(TenantEdit {
        tenant: name(TENANT),
        changes: vec![TenantChange::Description("one".into())],
    }));
    harness.ok(guarded(tenant, described.clone()));
    harness.refused(guarded(tenant, described));
}

//! Tests of optimistic concurrency: changes to tenants and claims that apply only at an expected revision.

use crate::prelude::*;

#[test]
fn conditional_change_applies_only_at_expected_revision() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    let seen = harness.claim(claim_request("web", "p", "")).revision;
    let if_revision = |revision, change| Command::IfRevision { revision, change };
    let edit = |text: &str| {
        Conditional::ClaimEdit(Box::new(ClaimEdit {
            tenant: name(TENANT),
            name: name("web"),
            changes: vec![ClaimChange::Description(text.into())],
        }))
    };
    let Outcome::ClaimEdited(edited) = harness.ok(if_revision(seen, edit("one"))) else {
        panic!("not edited")
    };
    for change in [
        edit("two"),
        Conditional::ClaimRelease(release_request("web", None)),
        Conditional::TenantDelete(name(TENANT)),
    ] {
        let refused = harness.expect_rejection(if_revision(seen, change));
        assert!(
            matches!(refused, Rejection::RevisionMismatch { given, .. } if given == seen),
            "{refused:?}"
        );
    }
    harness.ok(if_revision(
        edited.revision,
        Conditional::ClaimRelease(release_request("web", None)),
    ));
    // A released claim has no revision, so the result is that of a repeated release.
    let gone = harness.expect_rejection(if_revision(
        seen,
        Conditional::ClaimRelease(release_request("web", None)),
    ));
    assert!(matches!(gone, Rejection::ClaimNotFound { .. }), "{gone:?}");

    let tenant = harness.state.tenant(&name(TENANT)).unwrap().revision;
    let described = Conditional::TenantEdit(Box::new(TenantEdit {
        tenant: name(TENANT),
        changes: vec![TenantChange::Description("one".into())],
    }));
    harness.ok(if_revision(tenant, described.clone()));
    harness.expect_rejection(if_revision(tenant, described));
}

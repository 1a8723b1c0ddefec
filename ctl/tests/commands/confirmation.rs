//! Tests that destructive commands need confirmation and refuse empty selectors.

use super::mock_node::MockNode;
use super::{run_as_acme, run_ipamctl_with_arguments};

#[tokio::test]
async fn empty_selector_is_rejected() {
    let node = MockNode::start([]).await;
    // For comparison, a non-empty selector gets as far as the prompt.
    let found = run_as_acme(&node, "claim release -l app --yes").await;
    assert_eq!(
        (found.code, node.requests().len()),
        (4, 1),
        "{}",
        found.stderr
    );
    // `-l "$UNSET"` would match everything.
    for words in [
        ["claim", "release", "-l", "", "--yes"].as_slice(),
        &["claim", "release", "-l", " ", "--yes"],
        &["claim", "release", "--selector=", "--dry-run"],
        &["claim", "edit", "-l", "", "--label", "a=b", "--yes"],
        &["apply", "-f", "a.yaml", "--prune", "-l", "", "--yes"],
        &["plan", "-f", "a.yaml", "--prune", "-l", " "],
    ] {
        let words = [&["--tenant", "acme"], words].concat();
        let outcome = run_ipamctl_with_arguments(&node.url, &words, &[]).await;
        assert_eq!(outcome.code, 2, "{words:?}: {}", outcome.stderr);
        outcome.assert_stderr("everything");
    }
    assert_eq!(node.requests().len(), 1, "{:?}", node.requests());
}

#[tokio::test]
async fn claim_release_requires_confirmation() {
    let node = MockNode::start([]).await;
    for line in [
        "claim release a",
        "claim release a b",
        "claim release a --generation 7",
    ] {
        let outcome = run_as_acme(&node, line).await;
        assert_eq!(outcome.code, 2, "{line}: {}", outcome.stderr);
        outcome.assert_stderr("--yes");
    }
    assert!(node.requests().is_empty(), "{:?}", node.requests());
}

#[tokio::test]
async fn granting_all_tenant_role_warns_that_tenant_flag_does_not_limit_it() {
    let node = MockNode::start([]).await;
    for command in [
        "token create t",
        "binding create b --issuer front-proxy --group g",
    ] {
        let outcome = run_as_acme(&node, &format!("{command} --role operator")).await;
        outcome.assert_stderr("holds in all tenants, because --tenant does not limit it; for one tenant, use --role operator@acme");
        let outcome = run_as_acme(&node, &format!("{command} --role operator@acme")).await;
        assert!(!outcome.stderr.contains("warning"), "{}", outcome.stderr);
    }
}

//! Cascading pool deletes whose first response is lost.

use api::Problem;
use api::problem::Code;
use client::Error;
use serde_json::json;

use super::node::{MockNode, MockResponse};
use super::{new_test_client, parse_name};

fn rejection_response(code: Code) -> MockResponse {
    MockResponse::Problem(Problem::new(code, "it is so"))
}

fn pool_deleted_response() -> MockResponse {
    MockResponse::Answer(
        200,
        json!({ "released": 4, "remaining": 0, "newer": 0, "deleted": true, "revision": 9 }),
    )
}

/// Summarizes the result of a cascade.
async fn run_scripted_cascade(
    script: Vec<MockResponse>,
    if_revision: Option<u64>,
) -> (String, usize) {
    let node = MockNode::start(script).await;
    let answer = new_test_client(&[&node.url])
        .pool_cascade(&parse_name("acme"), &parse_name("p"), 7, None, if_revision)
        .await;
    let summary = match answer {
        Ok(answer) => format!("deleted {}", answer.body.deleted),
        Err(Error::OutcomeUnknown { problem, .. }) => {
            format!(
                "unknown {}",
                problem.map_or_else(String::new, |one| one.code)
            )
        }
        Err(Error::Refused(problem)) => problem.code,
        Err(other) => panic!("{other}"),
    };
    (summary, node.request_lines().len())
}

#[tokio::test]
async fn cascade_retried_after_lost_response_is_not_reported_as_refused() {
    let lost = MockResponse::Problem(Problem::outcome_unknown());
    let table = [
        (vec![pool_deleted_response()], "deleted true", 1),
        (
            vec![lost.clone(), pool_deleted_response()],
            "deleted true",
            2,
        ),
        // The retry sees the effect of the first attempt.
        (
            vec![lost.clone(), rejection_response(Code::PoolNotFound)],
            "deleted true",
            2,
        ),
        (
            vec![MockResponse::Close, rejection_response(Code::PoolNotFound)],
            "deleted true",
            2,
        ),
        (
            vec![lost.clone(), rejection_response(Code::RevisionMismatch)],
            "unknown revision_mismatch",
            2,
        ),
        // A refusal that the first attempt cannot have caused is reported as usual.
        (
            vec![lost, rejection_response(Code::TenantNotFound)],
            "tenant_not_found",
            2,
        ),
        // So is a refusal of the first attempt, or after attempts that were certainly not applied.
        (
            vec![rejection_response(Code::PoolNotFound)],
            "pool_not_found",
            1,
        ),
        (
            vec![rejection_response(Code::RevisionMismatch)],
            "revision_mismatch",
            1,
        ),
        (
            vec![
                MockResponse::Problem(Problem::no_leader()),
                rejection_response(Code::PoolNotFound),
            ],
            "pool_not_found",
            2,
        ),
    ];
    for (script, expected, attempts) in table {
        let case = format!("{script:?}");
        let (summary, requests) = run_scripted_cascade(script, Some(4)).await;
        assert_eq!((summary.as_str(), requests), (expected, attempts), "{case}");
    }
}

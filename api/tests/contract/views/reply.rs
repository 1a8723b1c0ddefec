//! Tests of the status and body of responses to writes.

use api::problem::Viewer;
use api::reply::Reply;
use ipam_types::answer::{Answer, Outcome, Rejection};

use super::samples::{
    parse_name, sample_allocation, sample_claim, sample_root_pool, sample_tenant,
};

#[test]
fn outcome_has_its_http_status_and_rejection_is_a_problem() {
    let acme = parse_name("acme");
    let viewer = Viewer::Tenant(&acme);
    let answer = |result| Answer {
        revision: 9,
        swept: ipam_types::answer::Swept::default(),
        result,
    };
    let status = |outcome| Reply::of(&answer(Ok(outcome)), viewer).unwrap().status;
    assert_eq!(
        status(Outcome::TenantCreated(Box::new(sample_tenant()))),
        201
    );
    assert_eq!(
        status(Outcome::TenantRepeated(Box::new(sample_tenant()))),
        200
    );
    assert_eq!(
        status(Outcome::TenantDeleted(Box::new(sample_tenant()))),
        200
    );
    assert_eq!(
        status(Outcome::PoolCreated(Box::new(sample_root_pool()))),
        201
    );
    assert_eq!(
        status(Outcome::PoolRepeated(Box::new(sample_root_pool()))),
        200
    );
    assert_eq!(
        status(Outcome::PoolDeleted(Box::new(sample_root_pool()))),
        200
    );
    assert_eq!(status(Outcome::ClaimCreated(Box::new(sample_claim()))), 201);
    assert_eq!(
        status(Outcome::ClaimRepeated(Box::new(sample_claim()))),
        200
    );
    assert_eq!(
        status(Outcome::ClaimReleased(Box::new(sample_claim()))),
        200
    );
    assert_eq!(
        status(Outcome::ClaimAlreadyReleased(Box::new(sample_claim()))),
        200
    );
    assert_eq!(
        status(Outcome::ClaimConfirmed(Box::new(sample_claim()))),
        200
    );
    assert_eq!(status(Outcome::ClaimRenewed(Box::new(sample_claim()))), 200);
    let reclaimed = answer(Ok(Outcome::AllocationReclaimed(Box::new(
        sample_allocation(),
    ))));
    let reclaimed = Reply::of(&reclaimed, viewer).unwrap();
    let shown = serde_json::to_value(&reclaimed.body).unwrap();
    assert_eq!((reclaimed.status, &shown["claim"]), (200, &"web-1".into()));
    let advanced = answer(Ok(Outcome::ClockAdvanced { advanced_ms: 7 }));
    let advanced = Reply::of(&advanced, viewer).unwrap();
    let shown = serde_json::to_value(&advanced.body).unwrap();
    assert_eq!(shown["clockAdvancedMs"], 7);
    let refused = answer(Err(Rejection::TenantNotFound {
        tenant: parse_name("acme"),
    }));
    let problem = Reply::of(&refused, viewer).unwrap_err();
    assert_eq!((problem.status, problem.revision), (404, Some(9)));
}

#[test]
fn batch_reply_has_a_result_for_each_operation() {
    let acme = parse_name("acme");
    let results = vec![
        Ok(Outcome::ClaimCreated(Box::new(sample_claim()))),
        Err(Rejection::TenantNotFound {
            tenant: parse_name("acme"),
        }),
    ];
    let answer = Answer {
        revision: 9,
        swept: ipam_types::answer::Swept::default(),
        result: Ok(Outcome::Batch(results)),
    };
    let reply = Reply::of(&answer, Viewer::Tenant(&acme)).unwrap();
    let shown = serde_json::to_value(&reply.body).unwrap();
    assert_eq!(reply.status, 200);
    assert_eq!(
        (
            &shown["results"][0]["status"],
            &shown["results"][1]["status"]
        ),
        (&201.into(), &404.into())
    );
    assert_eq!(
        shown["results"][0]["body"]["status"]["allocatedCIDR"],
        "10.0.1.5/32"
    );
    assert_eq!(shown["results"][1]["problem"]["code"], "tenant_not_found");

    let refused = Rejection::BatchRefused {
        failed_index: 1,
        reasons: vec![
            Rejection::NotApplied,
            Rejection::GenerationStale {
                given: 3,
                current: Some(5),
            },
        ],
    };
    let problem = Reply::of(
        &Answer {
            swept: ipam_types::answer::Swept::default(),
            revision: 9,
            result: Err(refused),
        },
        Viewer::Tenant(&acme),
    )
    .unwrap_err();
    assert_eq!(
        (
            problem.status,
            problem.code.as_str(),
            &problem.facts["failedIndex"]
        ),
        (412, "generation_stale", &1.into())
    );
    assert_eq!(problem.facts["results"][0]["status"], 424);
    assert_eq!(problem.facts["results"][1]["problem"]["current"], 5);
}

//! Lists of several pages.

use api::Problem;
use api::problem::Code;
use client::{Filter, Pager};
use serde_json::json;

use super::new_test_client;
use super::node::{MockNode, MockResponse, tenant_json};

fn page(names: &[&str], token: Option<&str>) -> MockResponse {
    let items: Vec<_> = names.iter().copied().map(tenant_json).collect();
    let body = json!({ "items": items, "nextPageToken": token, "revision": 9 });
    MockResponse::Answer(200, body)
}

#[tokio::test]
async fn pager_keeps_its_filter_and_continues_after_an_empty_page() {
    let (first, empty) = (page(&["a", "b"], Some("x")), page(&[], Some("y")));
    let node = MockNode::start([first, empty, page(&["c"], None)]).await;
    let client = new_test_client(&[&node.url]);
    // Spawning it checks that the future is `Send`.
    let listing = tokio::spawn(async move {
        let pager = Pager::new(Filter::new().by("labelSelector", "l"));
        pager
            .collect(async |it| client.tenant_list(&it).await)
            .await
    });
    let tenants = listing.await.unwrap().unwrap();
    let names: Vec<_> = tenants.iter().map(|it| it.name.as_str()).collect();
    assert_eq!(names, ["a", "b", "c"]);
    let expected = ["", "&pageToken=x", "&pageToken=y"]
        .map(|token| format!("GET /v1/tenants?labelSelector=l&limit=1000{token}"));
    assert_eq!(node.request_lines(), expected);
}

#[tokio::test]
async fn pager_repeats_a_failed_page_and_sends_nothing_after_the_last() {
    let refusal = MockResponse::Problem(Problem::new(Code::TenantNotFound, ""));
    let node = MockNode::start([page(&["a"], Some("y")), refusal, page(&[], None)]).await;
    let client = new_test_client(&[&node.url]);
    let mut pager = Pager::new(Filter::new().limit(1).page_token("x"));
    for expected in [
        (Some(true), false),
        (None, false),
        (Some(true), true),
        (Some(false), true),
    ] {
        let read = pager.next(|it| client.tenant_list(it)).await;
        let has_page = read.ok().map(|page| page.is_some());
        assert_eq!((has_page, pager.is_done()), expected);
        pager.set_limit(2);
    }
    let expected = [(1, "x"), (2, "y"), (2, "y")]
        .map(|(limit, token)| format!("GET /v1/tenants?limit={limit}&pageToken={token}"));
    assert_eq!(node.request_lines(), expected);
}

#[tokio::test]
async fn pager_collects_an_expired_listing_again_from_its_first_page() {
    let expired = MockResponse::Problem(Problem::listing_expired());
    let again = [page(&["b"], Some("y")), page(&["z"], None)];
    let node = MockNode::start([page(&["a"], Some("x")), expired].into_iter().chain(again)).await;
    let client = new_test_client(&[&node.url]);
    let list = async |it| client.tenant_list(&it).await;
    let tenants = Pager::new(Filter::new()).collect(list).await.unwrap();
    let names: Vec<_> = tenants.iter().map(|it| it.name.as_str()).collect();
    assert_eq!(names, ["b", "z"]);
    assert_eq!(node.request_lines()[2], "GET /v1/tenants?limit=1000");
}

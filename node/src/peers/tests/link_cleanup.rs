//! Tests that a newly requested link is kept even if its peer is not in the membership yet.

use std::time::Duration;

use tokio::time::sleep;

use super::*;

#[tokio::test(start_paused = true)]
async fn recently_requested_link_survives_a_stale_member_list() {
    let pair = start_client_and_server();
    // A member was added, but the cleanup still uses the old member list.
    let link = pair
        .links
        .get_or_create_link(&server_peer_target(), LinkKind::Raft);
    pair.links.close_links_to_non_members(|_| false);
    link.call(&append_request(1), short_deadline())
        .await
        .expect("the link works on");
    sleep(Duration::from_mins(1)).await;
    pair.links.close_links_to_non_members(|id| id == 1);
    link.call(&append_request(2), short_deadline())
        .await
        .expect("a member's link works on");
    pair.links.close_links_to_non_members(|_| false);
    link.call(&append_request(3), short_deadline())
        .await
        .expect_err("the link of a stranger ends");
}

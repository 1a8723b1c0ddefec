//! The tenant `acme-corp`: a fictional company's address plan, for exploring the web console.

use std::iter;
use std::net::SocketAddr;

use hyper::{Method, StatusCode};
use ipam_types::prefix::{Prefix, address_number, address_of_number};
use serde_json::{Value, json};

use super::client::{DemoError, DevClient, json_to_text, post_json};

/// The example company's tenant name. It sorts before `demo`, so the web console opens this tenant first.
pub(super) const COMPANY_TENANT: &str = "acme-corp";

/// Creates the tenant from `company.json`. An existing tenant is left as the user changed it.
///
/// The file has `pools`; `earlier` claims, which are released at once to give addresses a history;
/// `series` of similar claims; and single `claims`.
pub(super) async fn seed_company_tenant(
    client: &DevClient,
    address: SocketAddr,
) -> Result<(), DemoError> {
    let base = format!("/v1/tenants/{COMPANY_TENANT}");
    let url = client.url(address, &format!("{base}?consistency=linearizable"));
    if let Ok((StatusCode::OK, _)) = client
        .fetcher
        .send_with_token(Method::GET, &url, None)
        .await
    {
        return Ok(());
    }
    let plan: Value =
        serde_json::from_str(include_str!("company.json")).expect("company.json is valid JSON");
    let list = |key: &str| plan[key].as_array().into_iter().flatten();
    let tenant =
        json!({"name": COMPANY_TENANT, "description": "Example company, created by ipamd dev"});
    post_json(client, address, "/v1/tenants".to_owned(), tenant).await?;
    for pool in list("pools") {
        post_json(client, address, format!("{base}/pools"), pool.clone()).await?;
    }
    let create = |claim: &Value| json!({"createClaim": claim});
    let mut batches: Vec<Vec<Value>> = Vec::new();
    batches.extend(list("series").map(|series| {
        generate_demo_claim_series(series)
            .iter()
            .map(create)
            .collect()
    }));
    for claim in list("earlier") {
        batches.push(vec![create(claim)]);
        batches.push(vec![json!({"releaseClaim": {"name": claim["name"]}})]);
    }
    batches.push(list("claims").map(create).collect());
    for operations in batches {
        let batch = json!({"atomic": true, "operations": operations});
        post_json(client, address, format!("{base}/batch"), batch).await?;
    }
    Ok(())
}

/// Generates claims for about `percent` percent of the series' `count` consecutive blocks, starting at `first`. Every
/// run chooses the same blocks.
fn generate_demo_claim_series(series: &Value) -> Vec<Value> {
    let first: Prefix = json_to_text(&series["first"])
        .parse()
        .expect("a series starts at a CIDR");
    let number = |key: &str| series[key].as_u64().expect("a series has its numbers");
    let blocks = iter::successors(Some(first), |block| {
        let next = address_of_number(block.family(), address_number(block.last()) + 1)?;
        Prefix::around(next, block.length())
    });
    (1..=number("count"))
        .zip(blocks)
        // A cheap scramble, so that the gaps look irregular.
        .filter(|(index, _)| index.pow(3) * 7_919 % 1_009 % 100 < number("percent"))
        .map(|(index, block)| {
            let mut claim = series["claim"].clone();
            claim["name"] = format!("{}-{index}", json_to_text(&series["name"])).into();
            claim["cidr"] = block.to_string().into();
            claim
        })
        .collect()
}

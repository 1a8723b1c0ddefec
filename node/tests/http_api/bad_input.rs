//! HTTP tests that an invalid request gets an error naming the cause, and changes nothing.

use serde_json::json;

use crate::harness::{JSON_HEADERS, TestNode};

/// A request and its expected error.
struct BadRequestCase {
    method: &'static str,
    path: &'static str,
    body: Vec<u8>,
    status: u16,
    code: &'static str,
    /// The parameter or the first field that is named; empty for a document as a whole.
    field: &'static str,
    /// A part of the expected `allowed` text.
    allowed: &'static str,
}

fn bad_request_case(
    method: &'static str,
    path: &'static str,
    body: impl Into<Vec<u8>>,
    (status, code): (u16, &'static str),
    field: &'static str,
    allowed: &'static str,
) -> BadRequestCase {
    BadRequestCase {
        method,
        path,
        body: body.into(),
        status,
        code,
        field,
        allowed,
    }
}

const INVALID_JSON_ERROR: (u16, &str) = (400, "invalid_json");
const INVALID_PARAMETER_ERROR: (u16, &str) = (400, "invalid_parameter");
const INVALID_FIELD_ERROR: (u16, &str) = (422, "invalid_field");

const TENANTS_PATH: &str = "/v1/tenants";
const POOLS_PATH: &str = "/v1/tenants/acme/pools";
const CLAIMS_PATH: &str = "/v1/tenants/acme/claims";
const BATCH_PATH: &str = "/v1/tenants/acme/batch";

fn bad_body_cases() -> Vec<BadRequestCase> {
    let long = "x".repeat(254);
    vec![
        bad_request_case("POST", CLAIMS_PATH, "", INVALID_JSON_ERROR, "", ""),
        bad_request_case("POST", CLAIMS_PATH, "{", INVALID_JSON_ERROR, "", ""),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"name":"a","pool":"p"} x"#,
            INVALID_JSON_ERROR,
            "",
            "",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            b"{\"name\":\"\xff\"}".to_vec(),
            INVALID_JSON_ERROR,
            "",
            "",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            "[".repeat(1_000_000),
            INVALID_JSON_ERROR,
            "",
            "",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"a":"#.repeat(200_000),
            INVALID_JSON_ERROR,
            "",
            "",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            "[]",
            INVALID_FIELD_ERROR,
            "body",
            "an object",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            "{}",
            INVALID_FIELD_ERROR,
            "pool",
            "poolSelector",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":7}"#,
            INVALID_FIELD_ERROR,
            "pool",
            "",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","name":7}"#,
            INVALID_FIELD_ERROR,
            "name",
            "a string",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","nmae":"a"}"#,
            INVALID_FIELD_ERROR,
            "nmae",
            "name",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","name":""}"#,
            INVALID_FIELD_ERROR,
            "name",
            "1 to 253 bytes",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","name":"-a"}"#,
            INVALID_FIELD_ERROR,
            "name",
            "alphanumeric",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","name":"ä"}"#,
            INVALID_FIELD_ERROR,
            "name",
            "1 to 253 bytes",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","name":"a b"}"#,
            INVALID_FIELD_ERROR,
            "name",
            "1 to 253 bytes",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","name":"a/../b"}"#,
            INVALID_FIELD_ERROR,
            "name",
            "1 to 253 bytes",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","name":"a\u0000"}"#,
            INVALID_FIELD_ERROR,
            "name",
            "1 to 253 bytes",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            json!({"pool": "p", "name": long}).to_string(),
            INVALID_FIELD_ERROR,
            "name",
            "1 to 253",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","cidr":"10.0.0.1/24"}"#,
            INVALID_FIELD_ERROR,
            "cidr",
            "10.0.0.0/24",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","cidr":"10.0.0.0/33"}"#,
            INVALID_FIELD_ERROR,
            "cidr",
            "0 to 32",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","cidr":"10.0.0"}"#,
            INVALID_FIELD_ERROR,
            "cidr",
            "a CIDR",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","prefixLength":129}"#,
            INVALID_FIELD_ERROR,
            "prefixLength",
            "0 to 128",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","prefixLength":-1}"#,
            INVALID_FIELD_ERROR,
            "prefixLength",
            "whole number",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","prefixLength":"24"}"#,
            INVALID_FIELD_ERROR,
            "prefixLength",
            "whole number",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","prefixLength":24.5}"#,
            INVALID_FIELD_ERROR,
            "prefixLength",
            "whole number",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","family":"ipv4"}"#,
            INVALID_FIELD_ERROR,
            "family",
            "IPv4, IPv6",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","owner":"a//b"}"#,
            INVALID_FIELD_ERROR,
            "owner",
            "segments",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","labels":{"":"x"}}"#,
            INVALID_FIELD_ERROR,
            "labels",
            "1 to 63 bytes",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","prefixLength":25}"#,
            (422, "prefix_length_out_of_bounds"),
            "prefixLength",
            "",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","family":"IPv6"}"#,
            (422, "family_mismatch"),
            "family",
            "",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"p","cidr":"2001:db8::/64"}"#,
            (422, "family_mismatch"),
            "cidr",
            "",
        ),
        bad_request_case(
            "POST",
            CLAIMS_PATH,
            r#"{"pool":"nowhere"}"#,
            (404, "pool_not_found"),
            "",
            "",
        ),
        bad_request_case(
            "POST",
            "/v1/tenants/nobody/claims",
            r#"{"pool":"p"}"#,
            (404, "tenant_not_found"),
            "",
            "",
        ),
        bad_request_case(
            "POST",
            TENANTS_PATH,
            r#"{"name":"b","quota":{"pools":-1}}"#,
            INVALID_FIELD_ERROR,
            "quota.pools",
            "whole number",
        ),
        bad_request_case(
            "POST",
            TENANTS_PATH,
            r#"{"name":"b","quota":{"pool":1}}"#,
            INVALID_FIELD_ERROR,
            "quota.pool",
            "pools",
        ),
        bad_request_case(
            "POST",
            POOLS_PATH,
            r#"{"name":"q","cidrs":["10.1.0.1/16"]}"#,
            INVALID_FIELD_ERROR,
            "cidrs[0]",
            "10.1.0.0/16",
        ),
        bad_request_case(
            "POST",
            POOLS_PATH,
            r#"{"name":"q","cidrs":["10.1.0.0/16","nonsense"]}"#,
            INVALID_FIELD_ERROR,
            "cidrs[1]",
            "a CIDR",
        ),
        bad_request_case(
            "POST",
            POOLS_PATH,
            r#"{"name":"q","cidrs":["10.0.0.0/16"]}"#,
            (409, "cidr_overlap"),
            "",
            "",
        ),
        bad_request_case(
            "POST",
            POOLS_PATH,
            r#"{"name":"q","parent":"p","prefixLength":40}"#,
            (422, "prefix_length_out_of_bounds"),
            "prefixLength",
            "",
        ),
        bad_request_case(
            "POST",
            BATCH_PATH,
            r#"{"atomic":true,"operations":[]}"#,
            INVALID_FIELD_ERROR,
            "operations",
            "1 to 1000",
        ),
        bad_request_case(
            "POST",
            BATCH_PATH,
            r#"{"atomic":true,"operations":[{}]}"#,
            INVALID_FIELD_ERROR,
            "operations[0]",
            "exactly one",
        ),
        bad_request_case(
            "POST",
            BATCH_PATH,
            r#"{"atomic":true,"operations":[{"createClaim":{"pool":"p"}},{"createClaim":{"pool":"p","cidr":"x"}}]}"#,
            INVALID_FIELD_ERROR,
            "operations[1].createClaim.cidr",
            "a CIDR",
        ),
        bad_request_case(
            "POST",
            "/v1/cluster/members/4",
            r#"{"address":"nowhere"}"#,
            INVALID_FIELD_ERROR,
            "address",
            "host:port",
        ),
    ]
}

fn bad_path_and_query_cases() -> Vec<BadRequestCase> {
    vec![
        bad_request_case(
            "GET",
            "/v1/tenants/-x",
            "",
            INVALID_PARAMETER_ERROR,
            "tenant",
            "1 to 253 bytes",
        ),
        bad_request_case(
            "GET",
            "/v1/tenants/%FF",
            "",
            INVALID_PARAMETER_ERROR,
            "path",
            "UTF-8",
        ),
        bad_request_case(
            "GET",
            "/v1/tenants/a%20b",
            "",
            INVALID_PARAMETER_ERROR,
            "tenant",
            "1 to 253 bytes",
        ),
        bad_request_case(
            "GET",
            "/v1/tenants/acme/lookup/10.0.0.1%2F24",
            "",
            INVALID_PARAMETER_ERROR,
            "cidr",
            "10.0.0.0/24",
        ),
        bad_request_case(
            "GET",
            "/v1/tenants/acme/lookup/acme",
            "",
            INVALID_PARAMETER_ERROR,
            "cidr",
            "an address",
        ),
        bad_request_case(
            "GET",
            "/v1/tenants/acme/allocations/10.0.0.0/33",
            "",
            INVALID_PARAMETER_ERROR,
            "cidr",
            "0 to 32",
        ),
        bad_request_case(
            "GET",
            "/v1/tenants?limit=0",
            "",
            INVALID_PARAMETER_ERROR,
            "limit",
            "1 to 1000",
        ),
        bad_request_case(
            "GET",
            "/v1/tenants?limit=1001",
            "",
            INVALID_PARAMETER_ERROR,
            "limit",
            "1 to 1000",
        ),
        bad_request_case(
            "GET",
            "/v1/tenants?page=2",
            "",
            INVALID_PARAMETER_ERROR,
            "page",
            "pageToken",
        ),
        bad_request_case(
            "GET",
            "/v1/tenants?pageToken=zzz",
            "",
            INVALID_PARAMETER_ERROR,
            "pageToken",
            "",
        ),
        bad_request_case(
            "GET",
            "/v1/tenants?consistency=strong",
            "",
            INVALID_PARAMETER_ERROR,
            "consistency",
            "local, linearizable",
        ),
        bad_request_case(
            "POST",
            "/v1/tenants?dryRun=maybe",
            r#"{"name":"b"}"#,
            INVALID_PARAMETER_ERROR,
            "dryRun",
            "true, false",
        ),
        bad_request_case(
            "DELETE",
            "/v1/tenants/acme/claims/c?generation=x",
            "",
            INVALID_PARAMETER_ERROR,
            "generation",
            "whole number",
        ),
        bad_request_case(
            "GET",
            "/v1/cluster?x=1",
            "",
            INVALID_PARAMETER_ERROR,
            "x",
            "consistency",
        ),
        bad_request_case(
            "GET",
            "/livez?verbose",
            "",
            INVALID_PARAMETER_ERROR,
            "verbose",
            "no parameter",
        ),
        bad_request_case(
            "POST",
            "/v1/cluster/members/0",
            r#"{"address":"a:1"}"#,
            INVALID_PARAMETER_ERROR,
            "id",
            "whole number from 1",
        ),
        bad_request_case("GET", "/v1/nonsense", "", (404, "not_found"), "", ""),
        bad_request_case("GET", "/v1/tenants/", "", (404, "not_found"), "", ""),
        bad_request_case(
            "GET",
            "/v1/tenants/acme/pools/p/",
            "",
            (404, "not_found"),
            "",
            "",
        ),
        bad_request_case("GET", "/", "", (404, "not_found"), "", ""),
        bad_request_case(
            "PUT",
            "/v1/tenants/acme",
            "{}",
            (405, "method_not_allowed"),
            "",
            "",
        ),
        bad_request_case("POST", "/livez", "", (405, "method_not_allowed"), "", ""),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_request_gets_its_error_code_and_changes_nothing() {
    let node = TestNode::start().await;
    node.create_tenant_and_pool("acme").await;
    let kept = node
        .post(CLAIMS_PATH, &json!({"name": "kept", "pool": "p"}))
        .await;
    assert_eq!(kept.status, 201, "{kept:?}");
    let before = node.tenant_state("acme").await;
    for case in bad_body_cases()
        .into_iter()
        .chain(bad_path_and_query_cases())
    {
        let context = {
            let shown: Vec<u8> = case.body.iter().copied().take(100).collect();
            format!(
                "{} {} {}",
                case.method,
                case.path,
                String::from_utf8_lossy(&shown)
            )
        };
        let answer = node
            .send(case.method, case.path, JSON_HEADERS, case.body)
            .await;
        answer.assert_problem(case.status, case.code, &context);
        match case.code {
            "invalid_parameter" => {
                assert_eq!(
                    answer.body["parameter"], case.field,
                    "{context}: {answer:?}"
                );
                let allowed = answer.body["allowed"].as_str().unwrap();
                assert!(allowed.contains(case.allowed), "{context}: {answer:?}");
            }
            "invalid_field" => {
                let field = &answer.body["fields"][0];
                assert_eq!(field["field"], case.field, "{context}: {answer:?}");
                assert!(
                    field["allowed"].as_str().unwrap().contains(case.allowed),
                    "{context}: {answer:?}"
                );
            }
            "prefix_length_out_of_bounds" | "family_mismatch" => {
                assert_eq!(answer.body["field"], case.field, "{context}: {answer:?}");
            }
            _ => {}
        }
    }
    assert_eq!(node.tenant_state("acme").await, before);
}

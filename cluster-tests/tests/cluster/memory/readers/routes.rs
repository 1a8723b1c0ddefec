//! One request for each operation of the route table, and for each verb of each kind that the Kubernetes API announces.
//!
//! A new route is included by itself. The test fails if it needs a path parameter or a body that is not listed here.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::routes::{Operation, Values, operations};
use bytes::Bytes;
use cluster_tests::http::Connection;
use hyper::Method;
use serde_json::{Value, json};

use super::fill::{SeededNodeState, large_claim};

const KUBE_API_PREFIX: &str = "/kube/t";
/// A placeholder in paths.
const RETAINED_REVISION_PLACEHOLDER: &str = "RETAINED";

/// A request for the largest response of a route, which does not change the state.
#[derive(Debug, Clone)]
pub(super) struct RouteRequest {
    pub(super) name: String,
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) body: Bytes,
    /// The response never ends.
    pub(super) is_watch: bool,
    /// It must succeed when it is alone. Other dry runs may be refused by the state, with a short response.
    pub(super) must_succeed: bool,
}

pub(super) async fn all_routes(
    address: SocketAddr,
    info: &SeededNodeState,
) -> Result<Vec<RouteRequest>> {
    let mut routes = Vec::new();
    for operation in operations() {
        routes.push(route_for_operation(operation, info)?);
    }
    // These writes change nothing when they are repeated, and their responses are built by the state machine.
    for name in ["pool_edit", "claim_create", "claim_confirm"] {
        let route = routes
            .iter()
            .find(|route| route.name == name)
            .context(name)?;
        routes.push(RouteRequest {
            name: format!("{name} applied"),
            path: route.path.replace("dryRun=true", ""),
            ..route.clone()
        });
    }
    routes.push(new_get_route("console", "/ui/map/map.js".to_owned()));
    routes.push(new_get_route(
        "kube discovery",
        format!("{KUBE_API_PREFIX}/openapi/v3"),
    ));
    let mut connection = Connection::new(address);
    let groups = connection
        .get(&format!("{KUBE_API_PREFIX}/apis"))
        .await?
        .expect(200)?;
    for group in groups["groups"].as_array().context("groups")? {
        let version = require_json_string(&group["preferredVersion"]["groupVersion"])?;
        let base = format!("{KUBE_API_PREFIX}/apis/{version}");
        let kinds = connection.get(&base).await?.expect(200)?;
        for kind in kinds["resources"].as_array().context("resources")? {
            routes.extend(kube_routes_for_kind(&mut connection, &base, kind, info).await?);
        }
    }
    let revision = early_retained_revision(address).await?;
    for route in &mut routes {
        route.path = route
            .path
            .replace(RETAINED_REVISION_PLACEHOLDER, &revision.to_string());
    }
    Ok(routes)
}

/// An early revision that the history keeps while the test adds claims.
async fn early_retained_revision(address: SocketAddr) -> Result<u64> {
    let mut connection = Connection::new(address);
    let watch = connection.get("/v1/tenants/t/watch?fromRevision=1");
    // A watch that is accepted does not end.
    let Ok(refusal) = tokio::time::timeout(Duration::from_secs(2), watch).await else {
        return Ok(1);
    };
    let oldest = refusal?.expect(410)?["oldestRevision"].as_u64();
    Ok(oldest.context("the oldest revision")? + 10)
}

fn route_for_operation(operation: &Operation, info: &SeededNodeState) -> Result<RouteRequest> {
    let id = operation.id;
    let changes_plan = matches!(
        id,
        "pool_resize" | "pool_split" | "pool_move" | "pool_insert" | "pool_rename"
    );
    let mut path = operation.path.to_owned();
    for parameter in operation.path_parameters() {
        let value = match parameter {
            "tenant" => "t",
            "pool" if id == "pool_insert" => "above",
            "pool" if changes_plan => "p",
            "pool" => info.pool,
            "claim" => "large-0",
            "class" => "c",
            "cidr" => require_json_string(&info.status["allocatedCIDR"])?,
            "name" | "id" => "9",
            other => bail!("{id} needs a value for the path parameter {other}"),
        };
        path = path.replace(&format!("{{{parameter}}}"), value);
    }
    let query = operation.query_and_headers().filter_map(|parameter| {
        Some(match (parameter.name, parameter.values) {
            ("limit", Values::Number { max, .. }) if !operation.is_mutation() => {
                format!("limit={max}")
            }
            ("dryRun", _) => "dryRun=true".to_owned(),
            ("fromRevision", _) => format!("fromRevision={RETAINED_REVISION_PLACEHOLDER}"),
            // The names of nearly all objects contain it.
            (name, Values::Needed) => format!("{name}=la"),
            _ => return None,
        })
    });
    let body = operation
        .request
        .map(|_| request_body_for_operation(id, info))
        .transpose()?;
    // A change of more than 65,536 claims is refused.
    let has_large_answer = (changes_plan && info.prefix_length == 16)
        || matches!(
            id,
            "pool_edit"
                | "batch_apply"
                | "claim_create"
                | "claim_edit"
                | "claim_confirm"
                | "claim_renew"
                | "claim_release"
                | "class_edit"
        );
    Ok(RouteRequest {
        name: id.to_owned(),
        method: operation.method.as_str().parse()?,
        path: format!("{path}?{}", query.collect::<Vec<_>>().join("&")),
        body: body.map_or_default(|body| body.to_string()).into(),
        is_watch: id.starts_with("event_watch"),
        must_succeed: operation.method == api::routes::Method::Get || has_large_answer,
    })
}

fn request_body_for_operation(id: &str, info: &SeededNodeState) -> Result<Value> {
    let (status, roles) = (&info.status, json!([{"role": "user", "tenant": "t"}]));
    let release = |number| json!({"releaseClaim": {"name": format!("large-{number}")}});
    Ok(match id {
        "tenant_create" => json!({"name": "new"}),
        "tenant_edit" | "pool_edit" | "class_edit" | "claim_edit" => {
            json!({"description": "edited"})
        }
        "pool_create" => json!({"name": "new", "cidrs": ["10.99.0.0/16"]}),
        "pool_resize" => json!({"prefixLength": info.prefix_length - 1}),
        "pool_split" => json!({"prefixLength": info.prefix_length + 1}),
        "pool_merge" => json!({"pools": ["busy"]}),
        "pool_move" => json!({"space": "red"}),
        "pool_insert" => json!({"cidrs": ["10.0.0.0/12"]}),
        "pool_rename" => json!({"name": "renamed"}),
        "class_create" => json!({"name": "new", "family": "IPv4"}),
        "claim_create" => large_claim(0),
        "claim_confirm" | "claim_renew" | "owner_release" => json!({"owner": "host/pod"}),
        "claim_grow" => json!({"prefixLength": 31, "generation": status["generation"]}),
        "claim_handover" => json!({"owner": "other", "generation": status["generation"]}),
        "claim_rename" => json!({"name": "renamed", "generation": status["generation"]}),
        "claim_move" => json!({"pool": status["pool"], "generation": status["generation"]}),
        "claim_restore" => json!({}),
        "batch_apply" => {
            json!({"atomic": true, "operations": (0..info.large_claims).map(release).collect::<Value>()})
        }
        "allocation_reclaim" => {
            json!({"cidr": status["allocatedCIDR"], "generation": status["generation"]})
        }
        "owners_reconcile" => json!({"scope": {"ownerPrefix": "host"}, "epoch": 1, "live": []}),
        "token_create" => json!({"name": "new", "roles": roles}),
        "binding_create" => json!({"name": "new", "certificate": "client", "roles": roles}),
        "sign_in_exchange" => {
            json!({"issuer": "none", "code": "c", "codeVerifier": "v", "redirectUri": "/ui/"})
        }
        "member_add" => json!({"address": "127.0.0.1:1"}),
        "settings_edit" => json!({"eventsMaxCount": 500_000}),
        "clock_advance" => json!({"ms": 1}),
        "recovery_report" => json!({"node": "host", "restoreRevision": 1, "recovered": 0}),
        other => bail!("{other} needs a body"),
    })
}

async fn kube_routes_for_kind(
    connection: &mut Connection,
    base: &str,
    kind: &Value,
    info: &SeededNodeState,
) -> Result<Vec<RouteRequest>> {
    let plural = require_json_string(&kind["name"])?;
    let everywhere = format!("{base}/{plural}");
    let selector = if plural == "ippools" {
        format!("fieldSelector=metadata.name%3D{}", info.pool)
    } else {
        "limit=1".to_owned()
    };
    let page = connection
        .get(&format!("{everywhere}?{selector}"))
        .await?
        .expect(200)?;
    let object = &page["items"][0];
    let name = require_json_string(&object["metadata"]["name"])
        .with_context(|| format!("the fill needs an object of {plural}"))?;
    let collection = match object["metadata"]["namespace"].as_str() {
        Some(namespace) => format!("{base}/namespaces/{namespace}/{plural}"),
        None => everywhere.clone(),
    };
    let one = format!("{collection}/{name}");
    let mut routes = Vec::new();
    for verb in kind["verbs"].as_array().context("verbs")? {
        let name = format!("kube {} {plural}", require_json_string(verb)?);
        let write = |method, path: &str, body: String| RouteRequest {
            method,
            body: body.into(),
            must_succeed: false,
            ..new_get_route(&name, format!("{path}?dryRun=All"))
        };
        let watch = |variant: &str, query: &str| RouteRequest {
            is_watch: true,
            ..new_get_route(
                &format!("{name}{variant}"),
                format!("{everywhere}?watch=true&{query}"),
            )
        };
        routes.extend(match require_json_string(verb)? {
            "get" => vec![new_get_route(&name, one.clone())],
            "list" => vec![new_get_route(&name, everywhere.clone())],
            // A watch with a selector remembers which objects its client has.
            "watch" => vec![
                watch("", "labelSelector=%21absent"),
                watch(
                    " resumed",
                    &format!("resourceVersion={RETAINED_REVISION_PLACEHOLDER}"),
                ),
            ],
            "create" => vec![write(Method::POST, &collection, object.to_string())],
            "update" => vec![write(Method::PUT, &one, object.to_string())],
            "patch" => vec![write(
                Method::PATCH,
                &one,
                json!({"metadata": {"annotations": {"a": "b"}}}).to_string(),
            )],
            "delete" => vec![write(Method::DELETE, &one, String::new())],
            // Without a selector, it would be one dry run for each object.
            "deletecollection" => {
                let mut route = write(Method::DELETE, &collection, String::new());
                route.path += "&fieldSelector=metadata.name%3D";
                route.path += require_json_string(&object["metadata"]["name"])?;
                vec![route]
            }
            other => bail!("the verb {other} needs a request"),
        });
    }
    Ok(routes)
}

fn new_get_route(name: &str, path: String) -> RouteRequest {
    RouteRequest {
        name: name.to_owned(),
        method: Method::GET,
        path,
        body: Bytes::new(),
        is_watch: false,
        must_succeed: true,
    }
}

fn require_json_string(value: &Value) -> Result<&str> {
    value
        .as_str()
        .with_context(|| format!("{value} is no string"))
}

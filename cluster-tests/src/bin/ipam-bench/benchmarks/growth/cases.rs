//! The operations of the growth benchmark: every read of the route table with each of its parameters, the Kubernetes
//! lists, and the common writes.
//!
//! A new read joins by itself. If it has a new parameter, the benchmark fails until [`sample_values`] has a value for it.

use anyhow::{Result, bail};
use api::kube::{
    Kind, ip_allocation, ip_claim, ip_class, ip_pool, slice_config, slice_ipam, worker_slice_config,
};
use api::routes::{Method, Operation, ParameterLocation, ResponseBody, Values, operations};
use serde_json::{Value, json};

use crate::enterprise::{LARGE_TENANT, RARE_LABEL, ROOT, SMALL_TENANT, Subnet, UNUSED};

/// The parameters that select no records.
const IGNORED_PARAMETERS: [&str; 4] = ["consistency", "maxStalenessMs", "limit", "pageToken"];
/// This read continues a backup, and copies bytes of the log without looking at the state.
const BACKUP_LOG_OPERATION: &str = "backup_log_show";
/// The value of [`Case::operation`] for every Kubernetes list.
pub(super) const KUBERNETES_LIST: &str = "kubernetes";

const KINDS: [&Kind; 7] = [
    &ip_pool::KIND,
    &ip_claim::KIND,
    &ip_allocation::KIND,
    &ip_class::KIND,
    &slice_ipam::KIND,
    &slice_config::KIND,
    &worker_slice_config::KIND,
];

/// One operation with its arguments.
pub(super) struct Case {
    /// The name in the results, which is the same at every size.
    pub(super) name: String,
    /// The ID of the operation in the route table.
    pub(super) operation: &'static str,
    /// The tenant in the path, if any.
    pub(super) tenant: Option<&'static str>,
    /// The optional query parameter, or the field that a write sets. It is empty if there is none.
    pub(super) parameter: &'static str,
    pub(super) request: Request,
}

pub(super) enum Request {
    Get(String),
    /// A `GET` whose response may continue on further pages.
    List(String),
    /// A `GET` whose response does not end.
    Stream(String),
    /// Returns the method, path and body for the sample with this number, which differ so that each write has an effect.
    Write(Box<dyn Fn(u32) -> (&'static str, String, Value)>),
}

/// All cases, in the same order at every size. They name `subnet` and its first host, and `revision` is the current one.
pub(super) fn all(subnet: Subnet, revision: u64) -> Result<Vec<Case>> {
    let mut cases = Vec::new();
    for operation in operations() {
        if operation.method == Method::Get && operation.id != BACKUP_LOG_OPERATION {
            cases.extend(reads(operation, subnet, revision)?);
        }
    }
    cases.extend(kubernetes_lists(subnet));
    cases.extend(writes(subnet));
    Ok(cases)
}

/// The values that a path or query parameter takes, each with its name in the results.
fn sample_values(name: &str, subnet: Subnet, revision: u64) -> Result<Vec<(&'static str, String)>> {
    let one = |label, value: &dyn ToString| vec![(label, value.to_string())];
    Ok(match name {
        "tenant" => [LARGE_TENANT, SMALL_TENANT]
            .map(|name| (name, name.to_owned()))
            .into(),
        "pool" => vec![
            ("root", ROOT.into()),
            ("subnet", subnet.name()),
            ("empty", UNUSED.into()),
        ],
        "parent" => vec![("root", ROOT.into()), ("site", subnet.site())],
        "within" => vec![("site", subnet.site_cidr()), ("subnet", subnet.cidr())],
        "cidr" | "contains" | "from" => one("host", &subnet.host_address(0)),
        "claim" | "q" => one("host", &subnet.host_name(0)),
        "owner" => one("host", &format!("{}/0", subnet.rack())),
        "ownerPrefix" => one("rack", &subnet.rack()),
        "class" => one(UNUSED, &UNUSED),
        "space" => one("default", &"default"),
        "labelSelector" => one("rare", &RARE_LABEL),
        "prefixLength" => one("16", &16),
        "who" => one("nobody", &"nobody"),
        "allocatedBefore" | "since" => one("2020", &"2020-01-01T00:00:00Z"),
        "at" | "after" | "revision" | "fromRevision" => one("now", &revision),
        _ => bail!("the growth benchmark needs a sample value for the parameter {name}"),
    })
}

/// The cases of one read: each sample of its path, alone and with each value of each optional parameter.
fn reads(operation: &Operation, subnet: Subnet, revision: u64) -> Result<Vec<Case>> {
    let values_of = |name| sample_values(name, subnet, revision);
    let mut paths = vec![(operation.id.to_owned(), None, operation.path.to_owned())];
    let variables = operation
        .path
        .split('/')
        .filter_map(|part| part.strip_circumfix('{', '}'));
    for variable in variables {
        let mut filled = Vec::new();
        for (name, tenant, path) in &paths {
            filled.extend(values_of(variable)?.into_iter().map(|(label, value)| {
                let tenant = tenant.or((variable == "tenant").then_some(label));
                (
                    format!("{name} {label}"),
                    tenant,
                    path.replace(&format!("{{{variable}}}"), &value),
                )
            }));
        }
        paths = filled;
    }
    let (mut required, mut optional) = (Vec::new(), vec![("", "", None)]);
    let parameters = operation.parameters.iter().copied().flatten();
    for parameter in parameters.filter(|parameter| parameter.place == ParameterLocation::Query) {
        let name = parameter.name;
        let values = match parameter.values {
            _ if IGNORED_PARAMETERS.contains(&name) => continue,
            Values::Flag => vec![("true", "true".to_owned())],
            Values::Words(words) => words
                .iter()
                .map(|word| (*word, (*word).to_owned()))
                .collect(),
            Values::Text | Values::Needed | Values::Number { .. } => values_of(name)?,
        };
        let pairs = values
            .into_iter()
            .map(|(label, value)| (name, label, Some(format!("{name}={value}"))));
        if parameter.values == Values::Needed {
            required.extend(pairs.take(1).filter_map(|(.., pair)| pair));
        } else {
            optional.extend(pairs);
        }
    }
    let mut cases = Vec::new();
    for (name, tenant, path) in &paths {
        // The sample values of a pool's own parameters lie in the root.
        let is_for_root = !operation.path.contains("{pool}") || name.ends_with(ROOT);
        for (parameter, label, pair) in optional
            .iter()
            .filter(|(.., pair)| is_for_root || pair.is_none())
        {
            let query: Vec<&str> = required.iter().chain(pair).map(String::as_str).collect();
            let path = format!("{path}?{}", query.join("&"));
            cases.push(Case {
                name: pair
                    .as_ref()
                    .map_or(name.clone(), |_| format!("{name} {parameter}={label}")),
                operation: operation.id,
                tenant: *tenant,
                parameter,
                request: read_request(operation, path.trim_end_matches('?').to_owned()),
            });
        }
    }
    Ok(cases)
}

fn read_request(operation: &Operation, path: String) -> Request {
    match operation.responses[0].body {
        ResponseBody::ListOf(_) => Request::List(path),
        ResponseBody::EventsOf(_) => Request::Stream(path),
        ResponseBody::Json(_) | ResponseBody::Other(_) => Request::Get(path),
    }
}

fn kubernetes_lists(subnet: Subnet) -> Vec<Case> {
    let mut cases = Vec::new();
    for tenant in [LARGE_TENANT, SMALL_TENANT] {
        let mut add = |kind: &Kind, parameter, query: &str| {
            let (version, plural) = (kind.api_version(), kind.plural);
            cases.push(Case {
                name: format!("{plural} {tenant} {parameter}")
                    .trim_end()
                    .to_owned(),
                operation: KUBERNETES_LIST,
                tenant: Some(tenant),
                parameter,
                request: Request::Get(format!(
                    "/kube/{tenant}/apis/{version}/{plural}?limit=100{query}"
                )),
            });
        };
        for kind in KINDS {
            add(kind, "", "");
            add(
                kind,
                "labelSelector",
                &format!("&labelSelector={RARE_LABEL}"),
            );
        }
        let of_pool = format!("&fieldSelector=spec.poolRef.name={}", subnet.name());
        add(&ip_claim::KIND, "fieldSelector", &of_pool);
    }
    cases
}

/// The writes, which come last because they change what the reads return.
fn writes(subnet: Subnet) -> Vec<Case> {
    let write = |operation,
                 object,
                 parameter,
                 request: Box<dyn Fn(u32) -> (&'static str, String, Value)>| Case {
        name: format!("{operation} {object} {parameter}")
            .trim_end()
            .to_owned(),
        operation,
        tenant: Some(LARGE_TENANT),
        parameter,
        request: Request::Write(Box::new(move |sample| {
            let (method, path, body) = request(sample);
            (method, format!("/v1/tenants/{LARGE_TENANT}/{path}"), body)
        })),
    };
    let edit = |object, pool: String, parameter, body: fn(u32) -> Value| {
        let request = move |sample| ("PATCH", format!("pools/{pool}"), body(sample));
        write("pool_edit", object, parameter, Box::new(request))
    };
    let claim = move |sample| {
        let body = json!({ "name": format!("new-{sample}"), "pool": subnet.name() });
        ("POST", "claims".to_owned(), body)
    };
    let release = move |sample| {
        (
            "DELETE",
            format!("claims/{}", subnet.host_name(sample)),
            Value::Null,
        )
    };
    let create = move |sample| {
        let (name, site) = (format!("new-{sample}"), subnet.site());
        let body = json!({ "name": name, "parent": site, "prefixLength": 24, "gateway": "first", "vlan": "next" });
        ("POST", "pools".to_owned(), body)
    };
    let domain: fn(u32) -> Value = |sample| json!({ "vlanDomain": format!("domain-{sample}") });
    let root = |parameter, body| edit(ROOT, ROOT.to_owned(), parameter, body);
    vec![
        write("claim_create", "host", "", Box::new(claim)),
        write("claim_release", "host", "", Box::new(release)),
        write("pool_create", "subnet", "vlan=next", Box::new(create)),
        edit(
            "subnet",
            subnet.name(),
            "description",
            |sample| json!({ "description": sample.to_string() }),
        ),
        edit("subnet", subnet.name(), "vlanDomain", domain),
        edit(
            "site",
            subnet.site(),
            "vlanDomain",
            |sample| json!({ "vlanDomain": format!("campus-{sample}") }),
        ),
        root(
            "description",
            |sample| json!({ "description": sample.to_string() }),
        ),
        root(
            "exclude",
            |sample| json!({ "exclude": [{ "addresses": format!("10.255.0.{sample}") }] }),
        ),
        root(
            "sharedWith",
            |sample| json!({ "sharedWith": [format!("team-{sample}")] }),
        ),
        root(
            "cidrs",
            |sample| json!({ "cidrs": ["10.0.0.0/8", format!("100.64.{sample}.0/24")] }),
        ),
        root(
            "routes",
            |sample| json!({ "routes": [{ "dst": format!("192.0.2.{sample}/32") }] }),
        ),
        root(
            "dns",
            |sample| json!({ "dns": { "nameservers": [format!("192.0.2.{}", sample + 1)] } }),
        ),
        root(
            "routes.gw",
            |sample| json!({ "routes": [{ "dst": "0.0.0.0/0", "gw": format!("10.254.0.{}", sample + 1) }] }),
        ),
    ]
}

//! Checks the body of a write, and builds its response.

use api::fields::LONG_ANNOTATION_BYTES_MAX;
use api::kube::{Status, options, patch, schema, slice_config};
use axum::response::Response;
use hyper::StatusCode;
use hyper::header::{HeaderValue, WARNING};
use serde_json::{Value, json};

use crate::kube::request::KubeRequest;
use crate::kube::resource::{KubeObjectRecord, ResourceKind};

pub(super) const JSON_MEDIA_TYPE: &str = "application/json";

/// Checks an object against its kind and the request's path, and gives it the path's namespace. Returns warnings.
pub(super) fn validate_object(
    request: &KubeRequest<'_>,
    object: &mut Value,
) -> Result<Vec<String>, Status> {
    let target = &request.target;
    let unknown = schema::check(target.resource.kind(), object)?;
    // Refuse oversized `managedFields` early. They could not be stored anyway, and their parsed form can be thousands
    // of times larger.
    if object["metadata"]["managedFields"].to_string().len() > 2 * LONG_ANNOTATION_BYTES_MAX {
        let allowed = format!("at most {LONG_ANNOTATION_BYTES_MAX} bytes");
        let subject = request.error_subject(kube_object_name(object));
        return Err(subject.invalid_field("metadata.managedFields", "is too large", &allowed));
    }
    if request.query.is_strict()? && !unknown.is_empty() {
        return Err(Status::bad_request(format!(
            "strict decoding error: {}",
            unknown.join(", ")
        )));
    }
    if !target.name.is_empty() && kube_object_name(object) != target.name {
        return Err(Status::bad_request(format!(
            "metadata.name must be the name in the URL, {:?}; an object cannot be renamed",
            target.name
        )));
    }
    let stated = object["metadata"]["namespace"]
        .as_str()
        .filter(|stated| !stated.is_empty());
    if let (Some(stated), Some(namespace)) = (stated, &target.namespace)
        && stated != namespace
    {
        return Err(Status::bad_request(format!(
            "metadata.namespace must be the namespace in the URL, {namespace:?}"
        )));
    }
    object["metadata"]["namespace"] = target.namespace.clone().into();
    let mut warnings = unknown;
    if let (ResourceKind::SliceConfigs, Value::Object(spec)) =
        (target.resource, &mut object["spec"])
    {
        let removed = slice_config::remove_unstored_fields(spec).join(", ");
        warnings.extend(
            (!removed.is_empty()).then(|| format!("ipamd does not store or apply {removed}")),
        );
    }
    Ok(warnings)
}

/// Returns the media type of the request's body if it is in `accepted`, or else a 415 status.
pub(super) fn require_media_type(
    request: &KubeRequest<'_>,
    accepted: &[&'static str],
) -> Result<&'static str, Status> {
    // Default to JSON, because `kubectl create --raw` sends no content type.
    let given = request
        .call
        .header("content-type")?
        .unwrap_or(JSON_MEDIA_TYPE);
    let given = given.split(';').next().unwrap_or_default().trim();
    let found = accepted
        .iter()
        .find(|media_type| media_type.eq_ignore_ascii_case(given));
    found.copied().ok_or_else(|| {
        Status::new(
            415,
            format!(
                "the content type is not supported; send {}",
                accepted.join(" or ")
            ),
        )
    })
}

pub(super) fn kube_object_name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

pub(super) fn written_object_response(
    request: &KubeRequest<'_>,
    status: StatusCode,
    stated: &Value,
    record: &KubeObjectRecord,
    mut warnings: Vec<String>,
) -> Response {
    let mut object = record.to_kube_object();
    // Warn if the stored `spec` differs from what the client wrote: a CIDR loses its host bits, a claim that has grown
    // accepts its former length, and the label `vlan` sets `spec.vlan`.
    for field in ["cidr", "prefixLength", "vlan"] {
        let (stated, actual) = (&stated["spec"][field], &object["spec"][field]);
        if !stated.is_null() && !actual.is_null() && stated != actual {
            warnings.push(format!(
                "spec.{field} is {actual}, not {stated}; update your manifest"
            ));
        }
    }
    if request.query.is_dry_run() == Ok(true) {
        // Show the stored `resourceVersion` after a dry run. The dry run's own revision never comes to exist, and
        // `kubectl diff` would show it as a change.
        let stored = request.server.replica().applied().read(|state| {
            let selection = options::Selection::one(
                request.target.namespace.as_deref(),
                kube_object_name(&object),
            );
            request
                .target
                .resource
                .list_records_page(&state.lists(), &request.tenant, &selection, None, None, 1)
                .ok()?
                .items
                .pop()
        });
        let version =
            stored.map(|record| record.to_kube_object()["metadata"]["resourceVersion"].take());
        patch::merge(
            &mut object,
            &json!({ "metadata": { "resourceVersion": version } }),
        );
    }
    let mut response = request.respond(status, object);
    for warning in warnings {
        // The text of a `Warning` header is a quoted string (RFC 7234 §5.5).
        let text = warning.replace('\\', "\\\\").replace('"', "\\\"");
        if let Ok(value) = HeaderValue::try_from(format!("299 - \"{text}\"")) {
            response.headers_mut().append(WARNING, value);
        }
    }
    response
}

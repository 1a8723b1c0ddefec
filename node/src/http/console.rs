//! Serves the web console: the files of `node/ui`, compiled into the binary.
//!
//! The files are public and contain no data. The console gets all data from the API, with the
//! user's token.

use std::hash::{DefaultHasher, Hasher};

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use hyper::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, HeaderName, HeaderValue,
    IF_NONE_MATCH, LOCATION, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Method, StatusCode};
use include_dir::{Dir, include_dir};

/// The console's Content Security Policy, which allows only this node's scripts, styles and API. Trusted Types make the
/// browser refuse to parse any string as markup. The only Trusted Types policy is private to `ui/sheet/xlsx.js`, whose
/// parsed documents never enter the page.
const CONSOLE_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types workbook-xml";

static CONSOLE_FILES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/ui");

/// The response to a request for the console; `None` for any other request.
pub(super) fn serve_console(request: &Request) -> Option<Response> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return None;
    }
    let path = match request.uri().path() {
        // Redirect only browsers to the console. API clients get `not_found` at the root.
        "/" => return accepts_html(request).then(redirect_to_console),
        "/ui" => return Some(redirect_to_console()),
        "/ui/" => "index.html",
        path => path.strip_prefix("/ui/")?,
    };
    file_response(path, request)
}

fn accepts_html(request: &Request) -> bool {
    let mut values = request.headers().get_all(ACCEPT).iter();
    values.any(|value| value.to_str().is_ok_and(|text| text.contains("text/html")))
}

fn redirect_to_console() -> Response {
    // A relative location also works behind a proxy that adds a path prefix.
    let headers = [(LOCATION, "ui/"), (CACHE_CONTROL, "no-store")];
    static_response(StatusCode::FOUND, headers, &[])
}

fn static_response(
    status: StatusCode,
    headers: impl IntoIterator<Item = (HeaderName, &'static str)>,
    body: &'static [u8],
) -> Response {
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    for (name, value) in headers {
        let value = HeaderValue::from_static(value);
        response.headers_mut().insert(name, value);
    }
    response
}

fn file_response(path: &str, request: &Request) -> Option<Response> {
    let media_type = match path.rsplit('.').next()? {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "json" => "application/json",
        "svg" => "image/svg+xml",
        _ => return None,
    };
    let content = CONSOLE_FILES.get_file(path)?.contents();
    let mut hasher = DefaultHasher::new();
    hasher.write(content);
    let etag = HeaderValue::try_from(format!("\"{:016x}\"", hasher.finish()));
    let etag = etag.expect("hex digits are a valid header value");
    let (status, body) = if request.headers().get(IF_NONE_MATCH) == Some(&etag) {
        (StatusCode::NOT_MODIFIED, &[][..])
    } else {
        (StatusCode::OK, content)
    };
    let headers = [
        (CONTENT_TYPE, media_type),
        // Browsers revalidate on each load, so an upgrade takes effect at once.
        (CACHE_CONTROL, "no-cache"),
        (CONTENT_SECURITY_POLICY, CONSOLE_SECURITY_POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
    ];
    let mut response = static_response(status, headers, body);
    response.headers_mut().insert(ETAG, etag);
    Some(response)
}

//! Serves the web console: the files of `node/ui`, compiled into the binary.
//!
//! The files are public and contain no data. The console gets all data from the API, with the
//! user's token.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::sync::LazyLock;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use hyper::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, HeaderName, HeaderValue,
    IF_NONE_MATCH, LOCATION, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Method, StatusCode};

/// The console's Content Security Policy, which allows only this node's scripts, styles and API. Trusted Types make the
/// browser refuse to parse any string as markup. The only Trusted Types policy is private to `ui/sheet/xlsx.js`, whose
/// parsed documents never enter the page.
const CONSOLE_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types workbook-xml";

macro_rules! files {
    ($($path:literal)*) => {
        &[$(($path, include_str!(concat!("../../ui/", $path)))),*]
    };
}

/// Path and content of every file in `node/ui`.
const CONSOLE_FILES: &[(&str, &str)] = files! {
    "forms/access.js"
    "forms/add-host.js"
    "forms/add-pool.js"
    "forms/bulk-fields.js"
    "forms/bulk-pools.js"
    "forms/bulk.js"
    "forms/claim.js"
    "forms/claims.js"
    "forms/command.js"
    "forms/control.js"
    "forms/fields.js"
    "forms/form.js"
    "forms/host.js"
    "forms/import-choices.js"
    "forms/import-command.js"
    "forms/import-preview.js"
    "forms/import-requests.js"
    "forms/import-sheet.js"
    "forms/import-source.js"
    "forms/import.js"
    "forms/insert-site.js"
    "forms/names.js"
    "forms/placement.js"
    "forms/plan.js"
    "forms/pool-fields.js"
    "forms/pool.js"
    "forms/range.js"
    "forms/relocate.js"
    "forms/renumber.js"
    "forms/restore.js"
    "forms/rows.js"
    "forms/settings.js"
    "forms/take-out.js"
    "forms/vlan.js"
    "icon.svg"
    "index.html"
    "lib/csv.js"
    "lib/dom.js"
    "lib/format.js"
    "lib/host.js"
    "lib/ip.js"
    "lib/labels.js"
    "lib/match.js"
    "lib/pool-defaults.js"
    "lib/range.js"
    "lib/refusals.js"
    "lib/reserved.js"
    "lib/search.js"
    "lib/short-labels.js"
    "lib/tasks.js"
    "lib/usage.js"
    "lib/vlan-domain.js"
    "lib/vocabulary.js"
    "main.js"
    "map/geometry.js"
    "map/grid.js"
    "map/labels.js"
    "map/map.js"
    "map/preview.js"
    "pages/access.js"
    "pages/activity.js"
    "pages/changes.js"
    "pages/claim-actions.js"
    "pages/claim-columns.js"
    "pages/claim-rows.js"
    "pages/cluster.js"
    "pages/exports.js"
    "pages/history-selection.js"
    "pages/hosts-table.js"
    "pages/overview.js"
    "pages/pool-settings.js"
    "pages/pool-tables.js"
    "pages/pool.js"
    "pages/search.js"
    "pages/sign-in.js"
    "pages/site-scope.js"
    "pages/subnets-table.js"
    "pages/subnets.js"
    "sheet/addresses.js"
    "sheet/columns.js"
    "sheet/entries.js"
    "sheet/export-format.js"
    "sheet/exported.js"
    "sheet/files.js"
    "sheet/hosts.js"
    "sheet/layout.js"
    "sheet/limits.js"
    "sheet/names.js"
    "sheet/networks.js"
    "sheet/outcome.js"
    "sheet/plan.js"
    "sheet/pools.js"
    "sheet/types.js"
    "sheet/updates.js"
    "sheet/vlans.js"
    "sheet/words.js"
    "sheet/words.json"
    "sheet/xlsx.js"
    "sheet/zip.js"
    "state/actors.js"
    "state/api.js"
    "state/dual-stack.js"
    "state/edits.js"
    "state/events.js"
    "state/health.js"
    "state/hosts.js"
    "state/live.js"
    "state/oidc.js"
    "state/pools.js"
    "state/route.js"
    "state/session.js"
    "state/vlans.js"
    "styles/access.css"
    "styles/base.css"
    "styles/content.css"
    "styles/import.css"
    "styles/layout.css"
    "styles/map.css"
    "styles/sorted-table.css"
    "types.js"
    "widgets/block.js"
    "widgets/chosen-columns.js"
    "widgets/column-menu.js"
    "widgets/export-menu.js"
    "widgets/feed.js"
    "widgets/filter-form.js"
    "widgets/header.js"
    "widgets/inspector.js"
    "widgets/menu.js"
    "widgets/paged-table.js"
    "widgets/parts.js"
    "widgets/past-holders.js"
    "widgets/progress.js"
    "widgets/reserved.js"
    "widgets/selection.js"
    "widgets/sorted-table.js"
    "widgets/tree.js"
    "widgets/values.js"
};

struct ConsoleFile {
    content: &'static str,
    media_type: &'static str,
    etag: HeaderValue,
}

static CONSOLE_FILES_BY_PATH: LazyLock<BTreeMap<&str, ConsoleFile>> = LazyLock::new(|| {
    let files = CONSOLE_FILES.iter();
    files
        .map(|(path, content)| (*path, ConsoleFile::new(path, content)))
        .collect()
});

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
    Some(CONSOLE_FILES_BY_PATH.get(path)?.response(request))
}

fn accepts_html(request: &Request) -> bool {
    let mut values = request.headers().get_all(ACCEPT).iter();
    values.any(|value| value.to_str().is_ok_and(|text| text.contains("text/html")))
}

fn redirect_to_console() -> Response {
    // A relative location also works behind a proxy that adds a path prefix.
    let headers = [(LOCATION, "ui/"), (CACHE_CONTROL, "no-store")];
    static_response(StatusCode::FOUND, headers, "")
}

fn static_response(
    status: StatusCode,
    headers: impl IntoIterator<Item = (HeaderName, &'static str)>,
    body: &'static str,
) -> Response {
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    for (name, value) in headers {
        let value = HeaderValue::from_static(value);
        response.headers_mut().insert(name, value);
    }
    response
}

impl ConsoleFile {
    fn new(path: &str, content: &'static str) -> Self {
        let media_type = match path.rsplit('.').next() {
            Some("html") => "text/html; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("js") => "text/javascript; charset=utf-8",
            Some("json") => "application/json",
            Some("svg") => "image/svg+xml",
            _ => unreachable!("every console file has a known extension: {path}"),
        };
        let mut hasher = DefaultHasher::new();
        hasher.write(content.as_bytes());
        let etag = HeaderValue::try_from(format!("\"{:016x}\"", hasher.finish()));
        Self {
            content,
            media_type,
            etag: etag.expect("hex digits are a valid header value"),
        }
    }

    fn response(&self, request: &Request) -> Response {
        let (status, body) = if request.headers().get(IF_NONE_MATCH) == Some(&self.etag) {
            (StatusCode::NOT_MODIFIED, "")
        } else {
            (StatusCode::OK, self.content)
        };
        let headers = [
            (CONTENT_TYPE, self.media_type),
            // Browsers revalidate on each load, so an upgrade takes effect at once.
            (CACHE_CONTROL, "no-cache"),
            (CONTENT_SECURITY_POLICY, CONSOLE_SECURITY_POLICY),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (REFERRER_POLICY, "no-referrer"),
        ];
        let mut response = static_response(status, headers, body);
        response.headers_mut().insert(ETAG, self.etag.clone());
        response
    }
}

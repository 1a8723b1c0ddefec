//! Renders the API reference served at `/docs` from the `OpenAPI` document, as one HTML page without scripts or external
//! resources.

mod document;
mod fields;
mod markdown;
mod operations;

use serde_json::Value;

use document::{items, join, text};
use markdown::{anchor, escape_html, render_inline, render_markdown};

const PAGE_CSS: &str = include_str!("page.css");
/// The console's logo.
const LOGO_SVG: &str = r##"<svg viewBox="0 0 20 20" width="18" height="18" fill="#2f6fe4" aria-hidden="true"><rect width="9" height="9" rx="2"/><rect x="11" width="9" height="9" rx="2" opacity=".65"/><rect y="11" width="9" height="9" rx="2" opacity=".65"/><rect x="11" y="11" width="9" height="9" rx="2" opacity=".25"/></svg>"##;

/// The page served at `/docs`.
pub(crate) fn page() -> String {
    let document: Value =
        serde_json::from_str(api::openapi::DOCUMENT).expect("the document is JSON");
    let guide = render_markdown(text(&document["x-guide"]));
    let (contents, reference) = (
        render_contents(&document),
        operations::render_sections(&document),
    );
    let (errors, types) = (render_errors(&document), fields::render_types(&document));
    // The links are relative, so that they work behind a proxy that adds a path.
    format!(
        r##"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>ipamd: HTTP API</title>
<style>
{PAGE_CSS}</style>
<header><a class="brand" href="ui/">{LOGO_SVG}ipamd</a><h1>HTTP API</h1><a href="ui/">Console</a><a href="openapi.json">OpenAPI</a><a class="to-contents" href="#contents">Contents</a></header>
<nav id="contents" aria-label="Contents">
{contents}</nav>
<main>
{guide}{reference}{errors}{types}</main>
</html>
"##
    )
}

fn render_contents(document: &Value) -> String {
    let link = |title: &str| format!("<a href=\"#{}\">{}</a>", anchor(title), escape_html(title));
    let headings = text(&document["x-guide"])
        .lines()
        .filter_map(|line| line.strip_prefix("## "));
    let mut entries: Vec<String> = headings.map(link).collect();
    for tag in items(&document["tags"]) {
        let ids = items(&tag["x-operations"]).map(text);
        let operations = join(ids.map(|id| format!("<li><a href=\"#{id}\">{id}</a></li>")));
        entries.push(format!("{}<ul>{operations}</ul>", link(text(&tag["name"]))));
    }
    entries.extend(["Shared errors", "Other errors", "Types"].map(link));
    format!("<ul><li>{}</li></ul>\n", entries.join("</li>\n<li>"))
}

fn render_errors(document: &Value) -> String {
    let table = |is_shared: bool| {
        let errors = items(&document["x-errors"]).filter(|error| error["shared"] == is_shared);
        let rows = join(errors.map(|error| {
            let code = text(&error["code"]);
            format!(
                "<tr id=\"{code}\"><td><code>{code}</code></td><td>{}</td><td><strong>{}.</strong> {}</td></tr>\n",
                error["status"],
                render_inline(text(&error["title"])),
                render_inline(text(&error["description"]))
            )
        }));
        format!("<table><tr><th>Code</th><th>Status</th><th>Meaning</th></tr>\n{rows}</table>\n")
    };
    format!(
        "<h2 id=\"shared-errors\">Shared errors</h2>\n<p>The body of every error is a <a href=\"#type-Problem\">Problem</a>, with the media type \
         <code>application/problem+json</code>. The errors in this table do not depend on the operation, so the operations do not \
         repeat them. <a href=\"#retries-and-failover\">Retries and failover</a> says what to do after each.</p>\n{}\
         <h2 id=\"other-errors\">Other errors</h2>\n<p>Each operation lists which of these errors it can return.</p>\n{}",
        table(true),
        table(false)
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use api::problem::CATALOGUE;

    /// The values of the attributes that start with this text.
    fn attribute_values<'a>(page: &'a str, start: &'a str) -> impl Iterator<Item = &'a str> {
        page.split(start)
            .skip(1)
            .filter_map(|rest| rest.split('"').next())
    }

    fn section<'a>(page: &'a str, id: &str) -> &'a str {
        let (_, rest) = page.split_once(&format!("<section id=\"{id}\"")).unwrap();
        rest.split("</section>").next().unwrap()
    }

    #[test]
    fn every_operation_and_code_has_one_anchor_and_every_link_resolves() {
        let page = page();
        let mut ids = BTreeSet::new();
        for id in attribute_values(&page, " id=\"") {
            assert!(ids.insert(id), "{id} stands twice");
        }
        let operations = api::routes::operations().map(|operation| operation.id);
        let codes = CATALOGUE.iter().map(|entry| entry.name);
        for id in operations
            .chain(codes)
            .chain(attribute_values(&page, "href=\"#"))
        {
            assert!(ids.contains(id), "{id}");
        }
    }

    #[test]
    fn docs_page_loads_nothing_and_closes_its_elements() {
        let page = page();
        for outside in [
            "href=\"http",
            " src=",
            "url(",
            "@import",
            "<script",
            "<img",
            "<link",
        ] {
            assert!(!page.contains(outside), "{outside}");
        }
        for element in ["code", "strong", "em", "table", "details"] {
            let opened = page.matches(&format!("<{element}")).count();
            assert_eq!(
                opened,
                page.matches(&format!("</{element}>")).count(),
                "{element}"
            );
        }
    }

    #[test]
    fn operation_shows_its_fields_and_only_its_own_errors() {
        let page = page();
        let claim = section(&page, "claim_create");
        let expected_in_order = [
            "Needs the role <code>user</code>",
            "Path parameters",
            "<code>tenant</code>",
            "Query parameters",
            "<code>dryRun</code></td><td>boolean<small>default <code>false</code>",
            "Headers",
            "<code>Idempotency-Key</code>",
            "Request body",
            "<code>name</code></td><td>string",
            "<code>pool</code></td><td><a href=\"#type-PoolRef\">PoolRef</a></td><td>The pool to allocate from.",
            "<code>status</code></td><td><a href=\"#type-ClaimStatus\">ClaimStatus</a><small>required",
            "href=\"#pool_exhausted\"",
        ];
        let mut rest = claim;
        for expected in expected_in_order {
            rest = rest
                .split_once(expected)
                .unwrap_or_else(|| panic!("{expected}: {rest}"))
                .1;
        }
        assert!(!claim.contains("no_leader"));
        assert!(section(&page, "pool_create").contains("default <code>FirstFit</code>"));
        assert!(
            !section(&page, "pool_edit")
                .split_once("Request body")
                .unwrap()
                .1
                .split("Responses")
                .next()
                .unwrap()
                .contains("<small>default")
        );
    }
}

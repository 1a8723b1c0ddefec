//! Renders the Markdown of the `OpenAPI` document's descriptions and guide: headings, paragraphs, lists and code blocks, with
//! code, emphasis and links within the page. A Markdown library would be a dependency of every user of `ipam-client`.

use super::document::join;

/// Renders blocks that are separated by blank lines.
pub(super) fn render_markdown(markdown: &str) -> String {
    join(markdown.split("```").enumerate().map(|(index, part)| {
        if index % 2 == 0 {
            return join(part.split("\n\n").map(str::trim).map(render_block));
        }
        let (_language, code) = part.split_once('\n').unwrap_or_default();
        let class = if code.starts_with("HTTP/") {
            "response"
        } else {
            "request"
        };
        let (first_line, rest) = code.trim_end().split_once('\n').unwrap_or((code, ""));
        format!(
            "<pre class=\"{class}\"><b>{}</b>\n{}</pre>\n",
            escape_html(first_line),
            escape_html(rest)
        )
    }))
}

fn render_block(block: &str) -> String {
    if block.is_empty() {
        String::new()
    } else if let Some(title) = block.strip_prefix("## ") {
        format!("<h2 id=\"{}\">{}</h2>\n", anchor(title), escape_html(title))
    } else if let Some(title) = block.strip_prefix("### ") {
        format!("<h3>{}</h3>\n", escape_html(title))
    } else if let Some(list) = block.strip_prefix("- ") {
        let items = join(
            list.split("\n- ")
                .map(|item| format!("<li>{}</li>\n", render_inline(item))),
        );
        format!("<ul>\n{items}</ul>\n")
    } else {
        format!("<p>{}</p>\n", render_inline(block))
    }
}

/// Renders the text of one paragraph. Emphasis may contain code.
pub(super) fn render_inline(markdown: &str) -> String {
    let (mut html, mut rest) = (String::new(), markdown);
    while let Some(start) = rest.find(['`', '*', '[']) {
        html.push_str(&escape_html(&rest[..start]));
        let (span, after) = render_span(&rest[start..])
            .unwrap_or_else(|| (rest[start..=start].to_owned(), &rest[start + 1..]));
        html.push_str(&span);
        rest = after;
    }
    html + &escape_html(rest)
}

/// Renders the code span, emphasis or link at the start of `markdown`, and returns its HTML and the remaining text.
/// Returns `None` if the closing delimiter is missing.
fn render_span(markdown: &str) -> Option<(String, &str)> {
    let enclosed = |mark: &str| markdown.strip_prefix(mark)?.split_once(mark);
    if let Some((code, rest)) = enclosed("`") {
        Some((format!("<code>{}</code>", escape_html(code)), rest))
    } else if let Some((words, rest)) = enclosed("**") {
        Some((format!("<strong>{}</strong>", render_inline(words)), rest))
    } else if let Some((words, rest)) = enclosed("*") {
        Some((format!("<em>{}</em>", render_inline(words)), rest))
    } else {
        let (words, rest) = markdown.strip_prefix('[')?.split_once(']')?;
        let (target, rest) = rest.strip_prefix("(#")?.split_once(')')?;
        Some((
            format!(
                "<a href=\"#{}\">{}</a>",
                escape_html(target),
                render_inline(words)
            ),
            rest,
        ))
    }
}

/// Returns the HTML `id` of the heading with this title.
pub(super) fn anchor(title: &str) -> String {
    title.to_lowercase().replace(' ', "-")
}

/// Escapes text for use as the content of an HTML element.
pub(super) fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markdown_becomes_html_and_other_text_stays_text() {
        for (markdown, html) in [
            ("## Two words", "<h2 id=\"two-words\">Two words</h2>\n"),
            (
                "- a\nb\n- **`c`**",
                "<ul>\n<li>a\nb</li>\n<li><strong><code>c</code></strong></li>\n</ul>\n",
            ),
            (
                "`[\"*\"]` or `*`, [see](#x)",
                "<p><code>[\"*\"]</code> or <code>*</code>, <a href=\"#x\">see</a></p>\n",
            ),
            ("[a] <b> 2*3 `", "<p>[a] &lt;b&gt; 2*3 `</p>\n"),
            (
                "```http\nGET /?a&b\n\n<\n```",
                "<pre class=\"request\"><b>GET /?a&amp;b</b>\n\n&lt;</pre>\n",
            ),
        ] {
            assert_eq!(render_markdown(markdown), html);
        }
    }
}

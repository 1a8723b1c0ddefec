//! Renders the Markdown of the `OpenAPI` document's descriptions and guide.

use pulldown_cmark::{Event, HeadingLevel, Parser, Tag, TagEnd, TextMergeStream, html};

/// Renders Markdown. Sections get anchors, and the first line of an HTTP message is emphasized.
pub(super) fn render_markdown(markdown: &str) -> String {
    let mut events = parse(markdown).peekable();
    render(std::iter::from_fn(|| {
        let mut event = events.next()?;
        match (&mut event, events.peek()) {
            (Event::Start(Tag::Heading { level, id, .. }), Some(Event::Text(title)))
                if *level == HeadingLevel::H2 =>
            {
                *id = Some(anchor(title).into());
            }
            (Event::Start(Tag::CodeBlock(_)), Some(Event::Text(code))) => {
                event = Event::Html(render_http_message(code).into());
                events.find(|event| *event == Event::End(TagEnd::CodeBlock));
            }
            _ => {}
        }
        Some(event)
    }))
}

/// Renders Markdown without paragraphs, for a table cell or a part of a sentence.
pub(super) fn render_inline(markdown: &str) -> String {
    let events = parse(markdown).filter_map(|event| match event {
        Event::Start(Tag::Paragraph) => None,
        Event::End(TagEnd::Paragraph) => Some(Event::SoftBreak),
        event => Some(event),
    });
    render(events).trim_end().to_owned()
}

/// Parses Markdown, in which a word in angle brackets is a placeholder and not HTML.
fn parse(markdown: &str) -> impl Iterator<Item = Event<'_>> {
    TextMergeStream::new(Parser::new(markdown).map(|event| match event {
        Event::Html(text) | Event::InlineHtml(text) => Event::Text(text),
        event => event,
    }))
}

fn render<'a>(events: impl Iterator<Item = Event<'a>>) -> String {
    let mut page = String::new();
    html::push_html(&mut page, events);
    page
}

fn render_http_message(message: &str) -> String {
    let class = if message.starts_with("HTTP/") {
        "response"
    } else {
        "request"
    };
    let (first_line, rest) = message.split_once('\n').unwrap_or((message, ""));
    let (first_line, rest) = (escape_html(first_line), escape_html(rest.trim_end()));
    format!("<pre class=\"{class}\"><b>{first_line}</b>\n{rest}</pre>\n")
}

/// Returns the HTML `id` of the heading with this title.
pub(super) fn anchor(title: &str) -> String {
    title.to_lowercase().replace(' ', "-")
}

/// Escapes text for use as the content of an HTML element.
pub(super) fn escape_html(text: &str) -> String {
    render([Event::Text(text.into())].into_iter())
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

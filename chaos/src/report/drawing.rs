//! The SVG elements that the report's drawings share. Each escapes its text.
//!
//! Lengths are in tenths of a pixel, so that whole numbers are precise enough.

/// The width of every drawing.
pub(super) const DRAWING_WIDTH: u64 = 12_000;
/// The width of one character of the class `mono`.
pub(super) const CHARACTER_WIDTH: u64 = 73;

/// Wraps elements in an `svg` element. `name` describes the drawing to a screen reader.
pub(super) fn svg_element(name: &str, height: u64, elements: &[String]) -> String {
    format!(
        "<svg viewBox=\"0 0 {} {}\" role=\"img\" aria-label=\"{name}\">\n{}\n</svg>",
        format_tenths(DRAWING_WIDTH),
        format_tenths(height),
        elements.join("\n")
    )
}

/// A line of text whose baseline is at `y`.
pub(super) fn svg_text(class: &str, [x, y]: [u64; 2], text: &str) -> String {
    let [x, y] = [x, y].map(format_tenths);
    format!(
        "<text class=\"{class}\" x=\"{x}\" y=\"{y}\">{}</text>",
        escape_html(text)
    )
}

/// A straight line between two points.
pub(super) fn svg_line(class: &str, from: [u64; 2], to: [u64; 2]) -> String {
    let [x1, y1, x2, y2] = [from[0], from[1], to[0], to[1]].map(format_tenths);
    format!("<path class=\"{class}\" d=\"M{x1} {y1}L{x2} {y2}\"/>")
}

/// The width of a text of the class `mono`.
pub(super) fn text_width(text: &str) -> u64 {
    text.chars().count() as u64 * CHARACTER_WIDTH
}

/// Cuts a text to `length_max` characters, of which the last is an ellipsis.
pub(super) fn shorten(text: &str, length_max: usize) -> String {
    if text.chars().count() <= length_max {
        return text.to_owned();
    }
    text.chars().take(length_max - 1).chain(['…']).collect()
}

/// A rectangle with a tooltip.
pub(super) fn svg_rect(class: &str, bounds: [u64; 4], tooltip: &str) -> String {
    let [x, y, width, height] = bounds.map(format_tenths);
    let bounds = format!("x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\"");
    match tooltip {
        "" => format!("<rect class=\"{class}\" {bounds}/>"),
        _ => format!(
            "<rect class=\"{class}\" {bounds}><title>{}</title></rect>",
            escape_html(tooltip)
        ),
    }
}

/// Tenths as a number with one digit behind the point.
pub(super) fn format_tenths(tenths: u64) -> String {
    match tenths % 10 {
        0 => (tenths / 10).to_string(),
        rest => format!("{}.{rest}", tenths / 10),
    }
}

/// Escapes text for HTML.
pub(super) fn escape_html(text: &str) -> String {
    let mut escaped = String::new();
    for letter in text.chars() {
        match letter {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            other => escaped.push(other),
        }
    }
    escaped
}

//! Splits free text into statements, and nests the statements in a tree of elements: by XML tags, by braces, or else by
//! indentation.

use quick_xml::Reader;
use quick_xml::events::Event;

use crate::scanner;

/// The index of the element that contains all others.
pub(super) const ROOT_ELEMENT_INDEX: usize = 0;

/// A line, or its part between two tags, braces or semicolons.
#[derive(Debug, Clone, Copy)]
pub(super) struct TextStatement<'a> {
    pub(super) number: u64,
    pub(super) line: &'a str,
    pub(super) text: &'a str,
    pub(super) element: usize,
    pub(super) is_comment: bool,
}

/// Calls `each` with every statement, and returns the parent of each element. A parent has a lower index than its children.
pub(super) fn for_each_statement<'a>(
    text: &'a str,
    mut each: impl FnMut(TextStatement<'a>),
) -> Result<Vec<usize>, String> {
    if text.trim_start().starts_with('<') {
        return for_each_xml_statement(text, each);
    }
    let mut parents = vec![ROOT_ELEMENT_INDEX];
    let mut child = |parent: usize| {
        parents.push(parent);
        parents.len() - 1
    };
    let (mut open, mut indented): (Vec<usize>, Vec<(usize, usize)>) = (Vec::new(), Vec::new());
    let mut in_report = false;
    for (number, whole) in scanner::numbered_lines(text).filter(|(_, line)| !line.trim().is_empty())
    {
        let line = whole.trim();
        let mut statement = TextStatement {
            number,
            line,
            text: line,
            element: ROOT_ELEMENT_INDEX,
            is_comment: false,
        };
        if ["#", "//", ";", "!"]
            .iter()
            .any(|mark| line.starts_with(mark))
        {
            each(TextStatement {
                is_comment: true,
                ..statement
            });
            continue;
        }
        if open.is_empty() {
            // Treat the lines after `Nmap scan report` as indented. They describe that host, but nmap does not indent
            // them.
            let starts_report = line.starts_with("Nmap scan report ");
            in_report = starts_report || (in_report && !line.starts_with("Nmap done"));
            let indent =
                whole.len() - whole.trim_start().len() + usize::from(in_report && !starts_report);
            indented.truncate(indented.partition_point(|(outer, _)| *outer < indent));
            indented.push((
                indent,
                child(
                    indented
                        .last()
                        .map_or(ROOT_ELEMENT_INDEX, |(_, element)| *element),
                ),
            ));
        }
        let mut rest = line;
        while !rest.is_empty() {
            let end = rest
                .find(|one| matches!(one, '{' | '}') || (one == ';' && !open.is_empty()))
                .map(|at| at + 1);
            let text;
            (text, rest) = rest.split_at(end.unwrap_or(rest.len()));
            let outer = open.last().or(indented.last().map(|(_, element)| element));
            statement.element = outer.copied().unwrap_or(ROOT_ELEMENT_INDEX);
            if text.ends_with('{') {
                statement.element = child(statement.element);
                open.push(statement.element);
            }
            each(TextStatement { text, ..statement });
            if text.ends_with('}') {
                open.pop();
            }
        }
    }
    Ok(parents)
}

/// Calls `each` with every statement of an XML text, and returns the parent of each element. A statement is a tag with
/// the rest of its line, or a further line of text or of a comment.
fn for_each_xml_statement<'a>(
    text: &'a str,
    mut each: impl FnMut(TextStatement<'a>),
) -> Result<Vec<usize>, String> {
    let mut reader = Reader::from_str(text);
    // Parse leniently, because HTML and the prompts of some routers are not well-formed XML.
    let config = reader.config_mut();
    (
        config.check_end_names,
        config.allow_unmatched_ends,
        config.allow_dangling_amp,
    ) = (false, true, true);
    let (mut parents, mut open) = (vec![ROOT_ELEMENT_INDEX], Vec::new());
    let (mut lines, mut current) = (scanner::numbered_lines(text).peekable(), (1, ""));
    let mut start = text.find('<').unwrap_or_default();
    loop {
        let event = reader
            .read_event()
            .map_err(|error| format!("it is not XML after line {}: {error}", current.0))?;
        let mut element = open.last().copied().unwrap_or(ROOT_ELEMENT_INDEX);
        match event {
            Event::Eof => return Ok(parents),
            Event::Text(_) | Event::GeneralRef(_) => continue,
            Event::Start(_) | Event::Empty(_) => {
                parents.push(element);
                element = parents.len() - 1;
                open.extend(matches!(event, Event::Start(_)).then_some(element));
            }
            Event::End(_) => drop(open.pop()),
            _ => {}
        }
        let markup_end = usize::try_from(reader.buffer_position()).unwrap_or(text.len());
        let find = |signs: &[char]| {
            text[markup_end..]
                .find(signs)
                .map_or(text.len(), |at| markup_end + at)
        };
        let (line_end, end) = (find(&['<', '\n', '\r']), find(&['<']));
        let first_end = if matches!(event, Event::Start(_) | Event::Empty(_)) {
            line_end
        } else {
            start
        };
        let further = text[first_end..end].split(['\n', '\r']);
        for part in std::iter::once(&text[start..first_end])
            .chain(further)
            .map(str::trim)
            .filter(|it| !it.is_empty())
        {
            while let Some(line) = lines.next_if(|(_, line)| line.as_ptr() <= part.as_ptr()) {
                current = (line.0, line.1.trim());
            }
            let is_comment =
                matches!(event, Event::Comment(_)) && part.as_ptr() < text[markup_end..].as_ptr();
            each(TextStatement {
                number: current.0,
                line: current.1,
                text: part,
                element,
                is_comment,
            });
        }
        start = end;
    }
}

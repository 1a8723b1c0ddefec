//! Parses XML into a tree whose elements know their lines. Attributes are ignored, and a DTD's entities are never expanded.

use std::path::Path;
use std::str::FromStr;

use ctl_servers::source::Location;
use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::Event;

const NESTING_MAX: usize = 64;
/// The maximum number of XML elements in a file, which bounds memory use. A DHCP lease takes about twelve elements.
const ELEMENTS_MAX: usize = 8_000_000;

#[derive(Debug)]
pub(super) struct Element {
    pub(super) at: Location,
    pub(super) name: String,
    /// The text inside the element, without leading and trailing whitespace.
    pub(super) text: String,
    pub(super) children: Vec<Element>,
}

/// The name of the root element, from the beginning of a document.
pub(super) fn root_name(head: &str) -> Option<String> {
    let mut reader = Reader::from_str(head);
    loop {
        match reader.read_event().ok()? {
            Event::Start(tag) | Event::Empty(tag) => return Some(local_name(tag.name().0)),
            Event::Text(text) if !text.trim().is_empty() => return None,
            Event::Eof => return None,
            _ => {}
        }
    }
}

/// Parses an XML text, and returns its root elements. There are several if the user has concatenated files.
pub(super) fn parse_roots(path: &Path, text: &str) -> Result<Vec<Element>, String> {
    let (mut reader, mut at) = (Reader::from_str(text), Location::start_of(path));
    reader.config_mut().expand_empty_elements = true;
    let (mut roots, mut open, mut count) = (Vec::new(), Vec::<Element>::new(), 0);
    let mut line_ends = text.match_indices('\n').map(|it| it.0 as u64).peekable();
    loop {
        while line_ends
            .next_if(|it| *it < reader.buffer_position())
            .is_some()
        {
            at.line += 1;
        }
        let event = reader
            .read_event()
            .map_err(|error| format!("{at}: it is not valid XML: {error}"))?;
        match (event, open.last_mut()) {
            (Event::Start(tag), _) => {
                count += 1;
                if open.len() == NESTING_MAX || count > ELEMENTS_MAX {
                    return Err(format!(
                        "{at}: the elements are too many, or nested too deeply"
                    ));
                }
                open.push(Element {
                    at: at.clone(),
                    name: local_name(tag.name().0),
                    text: String::new(),
                    children: Vec::new(),
                });
            }
            (Event::End(_), Some(element)) => {
                element.text = String::from(element.text.trim());
                let closed = open.pop();
                open.last_mut()
                    .map_or(&mut roots, |it| &mut it.children)
                    .extend(closed);
            }
            (Event::Text(text), Some(element)) => element.text.push_str(&text),
            (Event::CData(text), Some(element)) => element.text.push_str(&text),
            (Event::GeneralRef(name), Some(element)) => match unescape(&format!("&{};", &*name)) {
                Ok(text) => element.text.push_str(&text),
                // Drop an invalid character reference instead of failing, because some DHCP clients end their host name
                // with a zero byte.
                Err(_) if name.is_char_ref() => {}
                Err(_) => return Err(format!("{at}: it has an unknown XML entity")),
            },
            (Event::Eof, Some(element)) => {
                return Err(format!(
                    "{}: {} is not closed; the file is incomplete",
                    element.at, element.name
                ));
            }
            (Event::Eof, None) if roots.is_empty() => return Err(format!("{at}: it is not XML")),
            (Event::Eof, None) => return Ok(roots),
            _ => {}
        }
    }
}

impl Element {
    pub(super) fn named(&self, name: &'static str) -> impl Iterator<Item = &Self> {
        self.children.iter().filter(move |it| it.name == name)
    }

    /// The elements inside the child named `list`, such as each `Scope` in `Scopes`.
    pub(super) fn items(&self, list: &'static str) -> impl Iterator<Item = &Self> {
        self.named(list).flat_map(|it| &it.children)
    }

    /// The text of the first child element with this name, or empty if there is no such child.
    pub(super) fn field(&self, name: &'static str) -> &str {
        self.named(name).next().map_or("", |it| &it.text)
    }

    pub(super) fn parse<T: FromStr>(&self, name: &'static str) -> Result<T, String> {
        self.field(name).parse().map_err(|_| self.invalid(name))
    }

    pub(super) fn invalid(&self, name: &'static str) -> String {
        let at = &self.named(name).next().unwrap_or(self).at;
        format!("{at}: the {} has no valid {name}", self.name)
    }
}

fn local_name(name: &str) -> String {
    name.rsplit(':').next().unwrap_or(name).to_owned()
}

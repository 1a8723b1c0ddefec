//! Parses and edits Kea's JSON, which has three kinds of comments, extra commas and `<?include "FILE"?>` (`dhcp4_lexer.ll`).

use std::collections::HashMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use encoding_rs::mem::{decode_latin1, is_str_latin1};
use serde_json::{Map, Value};

use crate::source::{Includes, Location, read_file};

const NESTING_MAX: usize = 64;

/// A configuration with the files that it includes.
#[derive(Debug)]
pub struct KeaFile {
    /// The parsed configuration. Its strings are byte text: each character stands for one byte of the file.
    pub value: Value,
    /// The included files.
    pub includes: Vec<PathBuf>,
    /// The file's text, with one character for each byte, and with the included files in place of their directives.
    text: String,
    tokens: Vec<(Range<usize>, Location)>,
    /// Maps each value's JSON pointer to its range in `tokens`: from the value's key, if it has one, through the commas
    /// after the value.
    members: HashMap<String, Range<usize>>,
}

/// A change of the value at a JSON pointer.
#[derive(Debug)]
pub enum TextEdit {
    /// Removes the value at this JSON pointer from its list or object.
    Remove(String),
    /// Adds a key and a value to the object at this JSON pointer.
    Insert(String, &'static str, Value),
}

impl KeaFile {
    /// Reads and parses a file.
    pub fn read(path: &Path) -> Result<Self, String> {
        Self::parse(path, &read_file(path)?)
    }

    /// Parses the byte text of the file at `path`.
    pub fn parse(path: &Path, text: &str) -> Result<Self, String> {
        let mut file = Self {
            value: Value::Null,
            includes: Vec::new(),
            text: String::new(),
            tokens: Vec::new(),
            members: HashMap::new(),
        };
        let mut includes = Includes::of(path);
        let end = file.tokenize(Location::start_of(path), text, &mut includes, 0)?;
        let (count, mut next) = (file.tokens.len(), 0);
        file.tokens.push((file.text.len()..file.text.len(), end));
        let value = file.parse_value(&mut next, "", 0).and_then(|value| {
            (next == count)
                .then_some(value)
                .ok_or_else(|| file.expected("the end", next))
        });
        file.value = value.map_err(|reason| format!("{}: {reason}", file.tokens[next].1))?;
        file.includes = includes.paths;
        Ok(file)
    }

    /// The line of the value at a JSON pointer.
    pub fn location(&self, pointer: &str) -> &Location {
        &self.tokens[self.members.get(pointer).map_or(0, |it| it.start)].1
    }

    /// Returns the file's text with the edits applied. Each edit must name an existing value. Comments and layout stay,
    /// and no comma is left over.
    pub fn edited_text(&self, edits: &[TextEdit]) -> String {
        let mut is_removed = vec![false; self.tokens.len()];
        let mut inserted: HashMap<usize, Vec<String>> = HashMap::new();
        for edit in edits {
            match edit {
                TextEdit::Remove(pointer) => is_removed[self.members[pointer].clone()].fill(true),
                TextEdit::Insert(pointer, key, value) => {
                    let brace = self.members[pointer]
                        .clone()
                        .find(|at| self.token(*at) == "{");
                    let members = inserted.entry(brace.expect("it is an object")).or_default();
                    members.push(format!(" \"{key}\": {value}"));
                }
            }
        }
        let (mut text, mut copied) = (String::new(), 0);
        for (index, (span, _)) in self.tokens.iter().enumerate() {
            let before = &self.text[copied..span.start];
            copied = span.end;
            if !is_removed[index] || !before.trim_ascii().is_empty() {
                text += before;
            }
            if is_removed[index] {
                continue;
            }
            let next = (index + 1..self.tokens.len()).find(|at| !is_removed[*at]);
            let is_last = next.is_none_or(|at| matches!(self.token(at), "]" | "}" | ","));
            if !is_last || self.token(index) != "," {
                text += self.token(index);
            }
            if let Some(members) = inserted.get(&index) {
                text += &members.join(",");
                text += if is_last { "" } else { "," };
            }
        }
        text
    }

    /// Appends `text` and its tokens to `self`, with each include replaced by the included file. Returns the location
    /// at which `text` ends.
    fn tokenize(
        &mut self,
        mut at: Location,
        mut text: &str,
        includes: &mut Includes,
        depth: usize,
    ) -> Result<Location, String> {
        while !text.is_empty() {
            let in_line = |reason: String| format!("{at}: {reason}");
            let piece = next_piece(&mut text)
                .ok_or_else(|| in_line("a string, comment or include is not closed".to_owned()))?;
            if piece.starts_with("<?") {
                let name = piece
                    .split('"')
                    .nth(1)
                    .filter(|_| piece.contains("include"));
                let name =
                    name.ok_or_else(|| in_line("expected <?include \"FILE\"?>".to_owned()))?;
                let (start, inner) = includes.read(name, depth).map_err(in_line)?;
                self.tokenize(start, &(inner + "\n"), includes, depth + 1)?;
            } else {
                let start = self.text.len();
                self.text += piece;
                if is_token(piece) {
                    self.tokens.push((start..self.text.len(), at.clone()));
                }
            }
            at.advance(piece);
        }
        Ok(at)
    }

    fn parse_value(
        &mut self,
        next: &mut usize,
        pointer: &str,
        depth: usize,
    ) -> Result<Value, String> {
        let (mut value, close) = match self.token(*next) {
            _ if depth > NESTING_MAX => return Err("the values are nested too deeply".to_owned()),
            "{" => (Value::Object(Map::new()), "}"),
            "[" => (Value::Array(Vec::new()), "]"),
            token => {
                let value = parse_scalar(token).ok_or_else(|| self.expected("a value", *next))?;
                *next += 1;
                return Ok(value);
            }
        };
        *next += 1;
        while self.token(*next) != close {
            let start = *next;
            let inner;
            if let Value::Array(list) = &mut value {
                inner = format!("{pointer}/{}", list.len());
                list.push(self.parse_value(next, &inner, depth + 1)?);
            } else {
                let key = match parse_scalar(self.token(start)) {
                    Some(Value::String(key)) if self.token(start + 1) == ":" => key,
                    _ => return Err(self.expected("a key and a colon", start)),
                };
                if value.get(&key).is_some() {
                    return Err(format!("the key {key:?} is repeated"));
                }
                *next += 2;
                inner = format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"));
                value[key] = self.parse_value(next, &inner, depth + 1)?;
            }
            if ![",", close].contains(&self.token(*next)) {
                return Err(self.expected(&format!("a comma or {close}"), *next));
            }
            while self.token(*next) == "," {
                *next += 1;
            }
            self.members.insert(inner, start..*next);
        }
        *next += 1;
        Ok(value)
    }

    /// The text of the token with this index. The last token is empty, and marks the end of the file.
    fn token(&self, index: usize) -> &str {
        &self.text[self.tokens[index].0.clone()]
    }

    fn expected(&self, what: &str, index: usize) -> String {
        match self.token(index) {
            "" => format!("expected {what}, but the file ends"),
            token => format!("expected {what}, but found {token:.40}"),
        }
    }
}

/// Whether a text starts with an object that has the key `Dhcp4`, with a `subnet4` list, or with an include.
pub fn looks_like_kea(head: &str) -> bool {
    let (mut depth, mut previous, mut has_subnet, mut has_list) = (0_usize, ["", ""], false, false);
    let is_list = tokens(head).next() == Some("[");
    for token in tokens(head) {
        match (previous, token, depth) {
            (["\"Dhcp4\"", ":"], _, 1) => return !is_list,
            (["\"subnet\"", ":"], _, 1) => has_subnet = token.contains('.') && token.contains('/'),
            (["\"pools\"" | "\"reservations\"" | "\"option-data\"", ":"], "[", 1) => {
                has_list = true;
            }
            (_, "{", _) => depth += 1,
            (["", ""], "[", 0) => {}
            (_, _, 0) => return token.starts_with("<?include"),
            (_, "}", 1) => break,
            (_, "}", _) => depth -= 1,
            _ => {}
        }
        previous = [previous[1], token];
    }
    is_list && has_subnet && has_list
}

fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || next_piece(&mut text)).filter(|it| is_token(it))
}

/// Takes the next token, comment, include or white space from the text. Returns `None` at the end of the text, or if a
/// string, comment or include is not closed.
fn next_piece<'a>(text: &mut &'a str) -> Option<&'a str> {
    let until = |is_end: fn(char) -> bool| text.find(is_end).unwrap_or(text.len());
    let length = match text.as_bytes() {
        [] => return None,
        [b'#', ..] | [b'/', b'/', ..] => until(|it| it == '\n'),
        [b'/', b'*', ..] => text[2..].find("*/")? + 4,
        [b'<', b'?', ..] => text.find("?>")? + 2,
        [b'"', rest @ ..] => {
            let mut is_escaped = false;
            2 + rest.iter().position(|byte| {
                let is_end = !is_escaped && *byte == b'"';
                is_escaped = !is_escaped && *byte == b'\\';
                is_end
            })?
        }
        [first, ..] if first.is_ascii_whitespace() => until(|it| !it.is_ascii_whitespace()),
        _ => until(|it| it.is_ascii_whitespace() || "{}[],:\"#/<".contains(it)).max(1),
    };
    let piece;
    (piece, *text) = text.split_at(length);
    Some(piece)
}

fn is_token(piece: &str) -> bool {
    !piece.trim_ascii().is_empty() && !["#", "//", "/*"].iter().any(|it| piece.starts_with(it))
}

/// Parses a string, number, boolean or null. Like Kea, accepts numbers such as `010` and `.5`. Kea knows no escape
/// above `\u00ff`, so a string with such a character is converted to its UTF-8 bytes.
fn parse_scalar(token: &str) -> Option<Value> {
    let value = serde_json::from_str(token).ok();
    let value = value.or_else(|| token.parse::<i64>().ok().map(Value::from));
    let value =
        value.or_else(|| serde_json::Number::from_f64(token.parse().ok()?).map(Value::from));
    match value? {
        Value::String(text) if !is_str_latin1(&text) => Some(decode_latin1(text.as_bytes()).into()),
        value => Some(value),
    }
}

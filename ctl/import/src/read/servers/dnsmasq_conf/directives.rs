//! Splits dnsmasq's configuration, with the files that it includes, into directives.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use ctl_servers::source::{Includes, Location, from_bytes, readable, with_include_remedy};

/// A line `keyword=field,field`.
#[derive(Debug)]
pub(super) struct Directive {
    pub(super) at: Location,
    pub(super) keyword: String,
    /// The comma-separated values, without quotes and surrounding spaces. There is always at least one field.
    pub(super) fields: Vec<String>,
}

struct DirectiveReader<'a> {
    directory: &'a Path,
    includes: Includes,
    /// The files that have been read. dnsmasq reads a file only once, however often it is included.
    seen: BTreeSet<PathBuf>,
    directives: Vec<Directive>,
    /// The directives from files of hosts or options (such as `dhcp-hostsfile`), which dnsmasq reads after all other
    /// files.
    late: Vec<Directive>,
}

/// The directives of all files, in the order in which dnsmasq reads them.
pub(super) fn read_directives(files: &[(&Path, &str)]) -> Result<Vec<Directive>, String> {
    let mut reader = DirectiveReader {
        directory: Path::new(""),
        includes: Includes::of(Path::new("")),
        seen: BTreeSet::new(),
        directives: Vec::new(),
        late: Vec::new(),
    };
    for &(path, text) in files {
        (reader.directory, reader.includes) = (path.parent().unwrap_or(path), Includes::of(path));
        if reader.is_first_visit(path) {
            reader.read_text(&Location::start_of(path), text, None, 0)?;
        }
    }
    reader.directives.append(&mut reader.late);
    Ok(reader.directives)
}

/// The keyword of a line, and the text after its equals sign.
pub(super) fn split_keyword(line: &str) -> Option<(&str, &str)> {
    let end = line.find(|it: char| !it.is_ascii_alphanumeric() && it != '-');
    let (keyword, rest) = line.split_at(end.unwrap_or(line.len()));
    let value = match rest.trim_ascii_start() {
        rest if is_blank(rest) => "",
        rest => rest.strip_prefix('=')?,
    };
    keyword
        .starts_with(|it: char| it.is_ascii_lowercase())
        .then_some((keyword, value))
}

/// Whether a trimmed line is empty or only a comment.
pub(super) fn is_blank(line: &str) -> bool {
    line.is_empty() || line.starts_with('#')
}

impl Directive {
    pub(super) fn words(&self) -> Vec<&str> {
        self.fields.iter().map(String::as_str).collect()
    }

    pub(super) fn invalid(&self) -> String {
        format!("{}: the {} is invalid", self.at, self.keyword)
    }
}

impl DirectiveReader<'_> {
    /// Parses the directives of one file, and follows its includes. `implied` is the keyword of every line in a file of
    /// hosts or options, whose lines have only values.
    fn read_text(
        &mut self,
        start: &Location,
        text: &str,
        implied: Option<&str>,
        depth: usize,
    ) -> Result<(), String> {
        let lines = text.lines().map(str::trim_ascii).zip(1..);
        for (text, line) in lines.filter(|(text, _)| !is_blank(text)) {
            let at = Location {
                line,
                ..start.clone()
            };
            let (keyword, value) = implied
                .map(|keyword| (keyword, text))
                .or_else(|| split_keyword(text))
                .ok_or_else(|| format!("{at}: it is not a setting of dnsmasq"))?;
            let directive = Directive {
                fields: split_fields(value)
                    .ok_or_else(|| format!("{at}: a quote is not closed"))?,
                keyword: keyword.to_owned(),
                at,
            };
            match keyword {
                "conf-file" | "conf-dir" => self.include(&directive, None, depth)?,
                "dhcp-hostsfile" | "dhcp-hostsdir" => {
                    self.include(&directive, Some("dhcp-host"), depth)?;
                }
                "dhcp-optsfile" | "dhcp-optsdir" => {
                    self.include(&directive, Some("dhcp-option"), depth)?;
                }
                _ if implied.is_some() => self.late.push(directive),
                _ => self.directives.push(directive),
            }
        }
        Ok(())
    }

    fn include(
        &mut self,
        directive: &Directive,
        implied: Option<&str>,
        depth: usize,
    ) -> Result<(), String> {
        let (at, name) = (&directive.at, &directive.fields[0]);
        if name.is_empty() {
            return Ok(());
        }
        let failed = |reason| format!("{at}: {reason}");
        let path = self.directory.join(readable(name));
        let names = if path.is_dir() {
            let files = list_files(&path, &directive.fields[1..]).map_err(|error| {
                failed(with_include_remedy(format!(
                    "cannot read {}: {error}",
                    path.display()
                )))
            })?;
            let directory = name.trim_end_matches('/');
            files.iter().map(|it| format!("{directory}/{it}")).collect()
        } else {
            vec![name.clone()]
        };
        for name in names {
            if self.is_first_visit(&self.directory.join(readable(&name))) {
                let (start, text) = self.includes.read(&name, depth).map_err(failed)?;
                self.read_text(&start, &text, implied, depth + 1)?;
            }
        }
        Ok(())
    }

    fn is_first_visit(&mut self, path: &Path) -> bool {
        path.canonicalize().map_or(true, |it| self.seen.insert(it))
    }
}

/// Lists the files of a directory that dnsmasq reads, sorted by name. A suffix with a leading `*` selects files, and
/// any other suffix excludes files.
fn list_files(directory: &Path, suffixes: &[String]) -> io::Result<Vec<String>> {
    let (wanted, unwanted): (Vec<_>, Vec<_>) = suffixes
        .iter()
        .filter(|it| !matches!(it.as_str(), "" | "*"))
        .partition(|it| it.starts_with('*'));
    let mut names = Vec::new();
    for entry in directory.read_dir()? {
        let entry = entry?;
        let name = from_bytes(entry.file_name().as_encoded_bytes());
        let is_excluded = name.starts_with('.')
            || name.ends_with('~')
            || (name.starts_with('#') && name.ends_with('#'))
            || unwanted.iter().any(|it| name.ends_with(*it));
        let is_selected = wanted.is_empty() || wanted.iter().any(|it| name.ends_with(&it[1..]));
        if is_selected && !is_excluded && entry.path().metadata()?.is_file() {
            names.push(name);
        }
    }
    names.sort();
    Ok(names)
}

/// Splits a directive's value at its commas. Returns `None` if a quote is not closed. A `#` starts a comment only after
/// a space, because it also separates an address from a port.
fn split_fields(value: &str) -> Option<Vec<String>> {
    let (mut fields, mut signs) = (vec![String::new()], value.chars());
    let (mut is_quoted, mut follows_space) = (false, false);
    while let Some(sign) = signs.next() {
        match (sign, is_quoted) {
            ('"', _) => is_quoted = !is_quoted,
            // Keep an escape sequence undecoded, because no value that the import uses can contain an escaped
            // character.
            ('\\', true) => fields.last_mut()?.extend([sign, signs.next()?]),
            ('#', false) if follows_space => break,
            (',', false) => fields.push(String::new()),
            _ => fields.last_mut()?.push(sign),
        }
        follows_space = sign.is_ascii_whitespace();
    }
    (!is_quoted).then(|| fields.iter().map(|it| it.trim_ascii().to_owned()).collect())
}

/// Returns the tag of a field of the form `tag:NAME`, or of the older form `net:NAME`.
pub(super) fn strip_condition(word: &str) -> Option<&str> {
    word.strip_prefix("tag:").or(word.strip_prefix("net:"))
}

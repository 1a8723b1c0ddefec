//! Warnings, with the line of the static file that each is about.

use std::fmt::{self, Display};

use ctl_servers::source::{Location, readable};

const LISTED_MAX: usize = 10;

#[derive(Debug, Default)]
pub(crate) struct Warnings(pub(crate) Vec<Warning>);

#[derive(Debug)]
pub(crate) struct Warning {
    pub(crate) at: Option<Location>,
    /// Has no line number, so that it stays the same while other lines come and go.
    pub(crate) text: String,
}

impl Warnings {
    pub(crate) fn push(&mut self, text: String) {
        self.push_at(None, text);
    }

    pub(crate) fn push_at<'a>(&mut self, at: impl Into<Option<&'a Location>>, text: String) {
        let at = at.into().cloned();
        self.0.push(Warning { at, text });
    }

    pub(crate) fn extend(&mut self, texts: impl IntoIterator<Item = String>) {
        for text in texts {
            self.push(text);
        }
    }
}

impl Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.at {
            Some(at) => write!(f, "{at}: {}", readable(&self.text)),
            None => f.write_str(&self.text),
        }
    }
}

/// The first items, and the number of the others.
pub(crate) fn listed(items: impl IntoIterator<Item = impl Display>) -> String {
    let mut items = items.into_iter();
    let shown: Vec<String> = items
        .by_ref()
        .take(LISTED_MAX)
        .map(|it| it.to_string())
        .collect();
    match items.count() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

//! The addresses that some files show in use, for `ipamctl compare`.

use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};

use crate::columns;
use crate::findings::Findings;
use crate::step::RowRef;

/// An address that a file shows in use.
#[derive(Debug, Clone)]
pub struct Sighting {
    /// The address.
    pub address: Address,
    /// The smallest existing pool that contains it, or the pool that its row names.
    pub pool: Option<String>,
    /// The normalized MAC address.
    pub mac: Option<String>,
    /// The host name; empty if there is none.
    pub name: String,
    /// The file and line.
    pub at: String,
}

/// The content of the files.
#[derive(Debug, Default)]
pub struct Observed {
    /// The single addresses, including repeated ones.
    pub sightings: Vec<Sighting>,
    /// The networks that the files name or that were scanned, with their spaces.
    pub networks: Vec<(Name, Prefix)>,
    /// What was not read or is not compared, each with its line.
    pub notes: Vec<String>,
}

/// The rows that are not compared, by reason.
pub(crate) type NotCompared = Findings<String>;

impl NotCompared {
    pub(crate) fn add_reason(&mut self, row: RowRef, what: &str, reason: &str) {
        self.add(reason.to_owned(), row, || {
            format!("{what} is not compared: {reason}")
        });
    }

    pub(crate) fn add_range(&mut self, row: RowRef, range: &str) {
        self.add_reason(row, range, "it is a range");
    }
}

/// A table for `import` with these addresses and their spaces.
pub fn rows_for_import<'a>(sightings: impl Iterator<Item = (&'a Sighting, &'a Name)>) -> String {
    let mut text = columns::format_csv_row(["Address", "Hostname", "MAC", "Status", "VRF"]);
    for (one, space) in sightings {
        let mac = one.mac.as_deref().unwrap_or_default();
        text += &columns::format_csv_row([
            &one.address.to_string(),
            one.name.as_str(),
            mac,
            "used",
            space.as_str(),
        ]);
    }
    text
}

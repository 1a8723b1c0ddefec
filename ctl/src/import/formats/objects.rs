//! Converts lists of JSON objects, as cloud CLIs print them, into tables with the keys as headings.
//!
//! A nested object adds columns (`addressSpace.addressPrefixes`). A nested list of objects with addresses is a table of its own.

use std::sync::Arc;

use serde_json::{Map, Value};

use crate::import::address::{self, Item};
use crate::import::grid::{Grid, Origin};
use crate::import::headings::has_word;

/// Words in keys whose values are about other networks.
const ELSEWHERE: &str = "route routes rule rules peering peerings remote";

/// The tables of a file so far.
#[derive(Debug)]
pub(in crate::import) struct Objects {
    file: Arc<str>,
    /// Each with the path of its list.
    tables: Vec<(String, Grid)>,
}

/// The objects that contain an object.
#[derive(Debug, Default)]
struct Outer {
    path: String,
    items: Vec<Item>,
    /// The name of an object that has its addresses only in lists, such as a machine with interfaces.
    name: String,
}

/// One object, flattened.
#[derive(Debug, Default)]
struct Flat<'a> {
    cells: Vec<(String, String)>,
    lists: Vec<(String, &'a [Value])>,
}

impl Objects {
    pub(in crate::import) fn new(file: &Arc<str>) -> Self {
        Self {
            file: Arc::clone(file),
            tables: Vec::new(),
        }
    }

    pub(in crate::import) fn add(&mut self, object: &Map<String, Value>) {
        self.add_inside(object, &Outer::default());
    }

    pub(in crate::import) fn len(&self) -> usize {
        self.tables.iter().map(|(_, grid)| grid.len()).sum()
    }

    pub(in crate::import) fn into_grids(self) -> Vec<Grid> {
        self.tables.into_iter().map(|(_, grid)| grid).collect()
    }

    fn add_inside(&mut self, object: &Map<String, Value>, outer: &Outer) {
        let mut flat = Flat::default();
        flat.add(object, "");
        let named = flat.cells.iter().position(|(key, _)| key == "name");
        let own_name = named.map(|at| flat.cells.remove(at).1).unwrap_or_default();
        let name = [outer.name.as_str(), &own_name].join("-");
        let name = name.trim_matches('-').to_owned();
        let scans = flat.cells.iter().map(|(_, cell)| address::scan(cell));
        let scans = scans.filter(address::Scan::is_addresses);
        let own: Vec<Item> = scans.flat_map(|scan| scan.items).collect();
        // AWS repeats an object's address in the list of all its addresses.
        let is_row = own.iter().any(|item| !outer.items.contains(item))
            || (outer.items.is_empty() && flat.lists.is_empty());
        if is_row {
            flat.cells.push(("name".to_owned(), name.clone()));
            self.push(&outer.path, flat.cells);
        }
        let mut inner = Outer {
            path: String::new(),
            name: if own.is_empty() { name } else { String::new() },
            items: [own, outer.items.clone()].concat(),
        };
        for (key, list) in flat.lists {
            inner.path = format!("{}.{key}", outer.path);
            for object in list.iter().filter_map(Value::as_object) {
                self.add_inside(object, &inner);
            }
        }
    }

    fn push(&mut self, path: &str, cells: Vec<(String, String)>) {
        let known = self.tables.iter().position(|(known, _)| known == path);
        let index = known.unwrap_or_else(|| {
            let file = match path.strip_prefix('.') {
                Some(path) => format!("{}, {path}", self.file).into(),
                None => Arc::clone(&self.file),
            };
            let grid = Grid::new(&file, Origin::Objects, &["name"]);
            self.tables.push((path.to_owned(), grid));
            self.tables.len() - 1
        });
        let grid = &mut self.tables[index].1;
        let mut row = vec![String::new(); grid.headings.len()];
        for (key, cell) in cells {
            if let Some(column) = grid.headings.iter().position(|heading| *heading == key) {
                row[column] = cell;
            } else {
                grid.headings.push(key);
                row.push(cell);
            }
        }
        grid.push(grid.len() as u64 + 1, &row);
    }
}

impl<'a> Flat<'a> {
    fn add(&mut self, object: &'a Map<String, Value>, prefix: &str) {
        for (key, value) in object {
            let heading = format!("{prefix}{key}");
            match value {
                Value::Null => {}
                Value::Object(_) | Value::Array(_) if has_word(key, ELSEWHERE) => {}
                // Azure's REST API wraps all but the name.
                Value::Object(inner) if key == "properties" => self.add(inner, prefix),
                Value::Object(inner) if has_address(value) => {
                    self.add(inner, &format!("{heading}."));
                }
                // A reference to another object, or a state.
                Value::Object(inner) => {
                    let label = ["name", "Name", "value"]
                        .iter()
                        .find_map(|key| inner.get(*key));
                    let is_name = label.is_some() && key.eq_ignore_ascii_case("tags");
                    let heading = if is_name { "name".to_owned() } else { heading };
                    self.cells.extend(label.map(|label| (heading, text(label))));
                }
                Value::Array(tags) if tags.iter().any(|tag| tag["Key"].is_string()) => {
                    let cells = tags.iter().map(|tag| match text(&tag["Key"]).as_str() {
                        "Name" => (format!("{prefix}name"), text(&tag["Value"])),
                        key => (format!("{heading}.{key}"), text(&tag["Value"])),
                    });
                    self.cells.extend(cells);
                }
                Value::Array(list) if list.iter().any(Value::is_object) => {
                    if has_address(value) {
                        self.lists.push((heading, list));
                    }
                }
                _ => self.cells.push((heading, text(value))),
            }
        }
    }
}

fn has_address(value: &Value) -> bool {
    match value {
        Value::String(text) => address::scan(text).is_addresses(),
        Value::Array(list) => list.iter().any(has_address),
        Value::Object(object) => object.values().any(has_address),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(list) => list.iter().map(text).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}

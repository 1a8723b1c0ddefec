//! Converts lists of JSON objects, as cloud CLIs print them, into tables with the keys as headings.
//!
//! A nested object adds columns (`addressSpace.addressPrefixes`). A nested list of objects with addresses is a table of its own.
//! So is an object whose values are all such objects; its keys are their names.

use std::io;
use std::sync::Arc;

use ipam_types::prefix::Prefix;
use serde_json::{Map, Value};

use crate::grid::{ImportTable, TableSource, check_row_limit};
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::guess_heading_meaning;
use crate::text::address::{self, AddressItem};
use crate::text::words::heading_has_any_word;

/// Words that mark a JSON key as describing other networks, such as routes. An object or array under such a key is not
/// imported.
const OTHER_NETWORK_KEYWORDS: &str = "route routes rule rules peering peerings remote";

/// The maximum number of columns in all tables of a file. Every row has a cell for each column of its table.
const COLUMNS_MAX: usize = 2_000;

/// Collects the JSON objects of one file into tables, one table for each list of objects.
#[derive(Debug)]
pub(crate) struct JsonTableBuilder {
    file: Arc<str>,
    /// The tables so far, each with the JSON path of the list that it was built from.
    tables: Vec<(String, ImportTable)>,
    ignored: ImportTable,
    rows: usize,
    columns: usize,
}

/// What a nested JSON object inherits from the objects around it: their path, their addresses and a name.
#[derive(Debug, Default)]
struct JsonParentContext {
    path: String,
    items: Vec<AddressItem>,
    /// The name of the enclosing object if that has its addresses only in lists, such as a machine with interfaces. It
    /// prefixes the names of the nested objects.
    name: String,
}

/// The objects of a JSON list, each with its key. The key is empty if the list is an array.
type KeyedJsonObjects<'a> = Vec<(&'a str, &'a Map<String, Value>)>;

/// A JSON object, flattened into the cells of one row, its nested lists of objects, and the values that are ignored.
#[derive(Debug, Default)]
struct FlattenedObject<'a> {
    cells: Vec<(String, String)>,
    /// The nested lists of objects, each with the key under which it was found.
    lists: Vec<(String, KeyedJsonObjects<'a>)>,
    ignored: Vec<String>,
}

impl JsonTableBuilder {
    pub(crate) fn new(file: &Arc<str>) -> Self {
        Self {
            file: Arc::clone(file),
            tables: Vec::new(),
            rows: 0,
            columns: 0,
            ignored: ImportTable::new(file, TableSource::Ignored, &[""]),
        }
    }

    pub(crate) fn add(&mut self, object: &Map<String, Value>) {
        for (key, object) in as_keyed_object_list(object).unwrap_or_else(|| vec![("", object)]) {
            self.add_nested_object(key, object, &JsonParentContext::default());
        }
    }

    /// Refuses a file with too many rows or different keys.
    pub(crate) fn check_size_limits(&self) -> io::Result<()> {
        if self.columns > COLUMNS_MAX {
            let reason = format!("its objects have more than {COLUMNS_MAX} different keys");
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        check_row_limit(self.rows)
    }

    pub(crate) fn into_tables(self) -> Vec<ImportTable> {
        let tables = self.tables.into_iter().map(|(_, grid)| grid);
        tables.chain([self.ignored]).collect()
    }

    fn add_nested_object(
        &mut self,
        key: &str,
        object: &Map<String, Value>,
        outer: &JsonParentContext,
    ) {
        let mut flat = FlattenedObject::default();
        flat.add_fields(object, "");
        // Kea may write a dynamic range as a CIDR. Rewrite it as `FIRST - LAST`, so that it is not taken for a network.
        for (key, cell) in &mut flat.cells {
            if let (true, Ok(block)) = (key == "pool", cell.trim().parse::<Prefix>())
                && outer.path.contains("subnet")
                && outer.path.rsplit('.').next() == Some("pools")
            {
                *cell = format!("{} - {}", block.first(), block.last());
            }
        }
        if !flat.ignored.is_empty() {
            self.ignored.push(0, &flat.ignored);
        }
        let named = flat.cells.iter().position(|(key, _)| key == "name");
        let mut own_name = named.map(|at| flat.cells.remove(at).1);
        if !address::scan_for_addresses(key).items.is_empty() {
            flat.cells.insert(0, ("key".to_owned(), key.to_owned()));
        } else if own_name.is_none() {
            own_name = Some(key.to_owned());
        }
        let own_name = own_name.unwrap_or_default();
        let name = [outer.name.as_str(), &own_name].join("-");
        let name = name.trim_matches('-').to_owned();
        let scans = flat
            .cells
            .iter()
            .map(|(_, cell)| address::scan_for_addresses(cell));
        let (pure, prose): (Vec<_>, Vec<_>) =
            scans.partition(address::AddressScan::has_only_addresses);
        let own: Vec<AddressItem> = pure.into_iter().flat_map(|scan| scan.items).collect();
        let mentioned = prose.iter().flat_map(|scan| &scan.items);
        // Give the object no row if the enclosing objects already have all of its addresses. AWS repeats an object's
        // address in the list of all its addresses.
        let is_row = own
            .iter()
            .chain(mentioned)
            .any(|item| !outer.items.contains(item))
            || (outer.items.is_empty() && flat.lists.is_empty());
        // Do not count references, such as a DNS server, among the addresses that this object describes. A nested host
        // with such an address still needs its own row.
        let mut described = own.clone();
        for (key, cell) in &flat.cells {
            if guess_heading_meaning(key) == ColumnMeaning::Reference {
                let references = address::scan_for_addresses(cell).items;
                described.retain(|item| !references.contains(item));
            }
        }
        if is_row {
            flat.cells.push(("name".to_owned(), name.clone()));
            self.push_row(&outer.path, flat.cells);
        }
        let mut inner = JsonParentContext {
            path: String::new(),
            name: if own.is_empty() { name } else { String::new() },
            items: [described, outer.items.clone()].concat(),
        };
        for (key, list) in flat.lists {
            inner.path = format!("{}.{key}", outer.path);
            for (key, object) in list {
                self.add_nested_object(key, object, &inner);
            }
        }
    }

    fn push_row(&mut self, path: &str, cells: Vec<(String, String)>) {
        self.rows += 1;
        if self.columns > COLUMNS_MAX {
            return;
        }
        let known = self.tables.iter().position(|(known, _)| known == path);
        let index = known.unwrap_or_else(|| {
            let file = match path.strip_prefix('.') {
                Some(path) => format!("{}, {path}", self.file).into(),
                None => Arc::clone(&self.file),
            };
            let grid = ImportTable::new(&file, TableSource::Objects, &["name"]);
            self.tables.push((path.to_owned(), grid));
            self.tables.len() - 1
        });
        let grid = &mut self.tables[index].1;
        let mut row = vec![String::new(); grid.headings.len()];
        for (key, cell) in cells.into_iter().take(COLUMNS_MAX + 2) {
            if let Some(column) = grid.headings.iter().position(|heading| *heading == key) {
                row[column] = cell;
            } else {
                grid.headings.push(key);
                self.columns += 1;
                row.push(cell);
            }
        }
        grid.push(grid.len() as u64 + 1, &row);
    }
}

impl<'a> FlattenedObject<'a> {
    fn add_fields(&mut self, object: &'a Map<String, Value>, prefix: &str) {
        for (key, value) in object {
            let heading = format!("{prefix}{key}");
            match value {
                Value::Null => {}
                Value::Object(_) | Value::Array(_)
                    if heading_has_any_word(key, OTHER_NETWORK_KEYWORDS) =>
                {
                    self.ignored.push(value.to_string());
                }
                // Azure's REST API nests every field except the name under `properties`, so treat those fields as the
                // object's own.
                Value::Object(inner) if key == "properties" => self.add_fields(inner, prefix),
                Value::Object(inner) if let Some(members) = as_keyed_object_list(inner) => {
                    self.lists.push((heading, members));
                }
                Value::Object(inner) if json_contains_address(value) => {
                    self.add_fields(inner, &format!("{heading}."));
                }
                // An object without addresses is a reference to another object, or a state. Keep only its name or
                // value.
                Value::Object(inner) => {
                    let label = ["name", "Name", "value"]
                        .iter()
                        .find_map(|key| inner.get(*key));
                    let is_name = label.is_some() && key.eq_ignore_ascii_case("tags");
                    let heading = if is_name { "name".to_owned() } else { heading };
                    self.cells
                        .extend(label.map(|label| (heading, json_to_cell_text(label))));
                }
                Value::Array(tags) if tags.iter().any(|tag| tag["Key"].is_string()) => {
                    let cells =
                        tags.iter()
                            .map(|tag| match json_to_cell_text(&tag["Key"]).as_str() {
                                "Name" => {
                                    (format!("{prefix}name"), json_to_cell_text(&tag["Value"]))
                                }
                                key => {
                                    (format!("{heading}.{key}"), json_to_cell_text(&tag["Value"]))
                                }
                            });
                    self.cells.extend(cells);
                }
                // Kea lists its DHCP options under `option-data`. Give each option a column.
                Value::Array(options) if key == "option-data" => {
                    for option in options {
                        let name = json_to_cell_text(option.get("name").unwrap_or(&option["code"]));
                        self.cells.push((
                            format!("{prefix}{name}"),
                            json_to_cell_text(&option["data"]),
                        ));
                    }
                }
                Value::Array(list) if list.iter().any(Value::is_object) => {
                    if json_contains_address(value) {
                        let objects = list.iter().filter_map(Value::as_object);
                        self.lists
                            .push((heading, objects.map(|one| ("", one)).collect()));
                    }
                }
                _ => self.cells.push((heading, json_to_cell_text(value))),
            }
        }
    }
}

/// Returns the members of a JSON object that serves as a list keyed by name or address, or `None` for an ordinary
/// object. All values must be objects. Either the first key is an address, or the first two values share a field and
/// some value contains an address.
fn as_keyed_object_list(object: &Map<String, Value>) -> Option<KeyedJsonObjects<'_>> {
    let members = object
        .iter()
        .map(|(key, value)| Some((key.as_str(), value.as_object()?)));
    let members: KeyedJsonObjects<'_> = members.collect::<Option<_>>()?;
    let is_address = |key: &str| address::scan_for_addresses(key).has_only_addresses();
    let is_list = match members[..] {
        [(key, _), ..] if is_address(key) => true,
        [(_, first), (_, second), ..] => {
            first.keys().any(|field| second.contains_key(field))
                && object.values().any(json_contains_address)
        }
        _ => false,
    };
    is_list.then_some(members)
}

fn json_contains_address(value: &Value) -> bool {
    match value {
        Value::String(text) => !address::scan_for_addresses(text).items.is_empty(),
        Value::Array(list) => list.iter().any(json_contains_address),
        Value::Object(object) => {
            object.values().any(json_contains_address)
                || object
                    .keys()
                    .any(|key| address::scan_for_addresses(key).has_only_addresses())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

fn json_to_cell_text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(list) => list
            .iter()
            .map(json_to_cell_text)
            .collect::<Vec<_>>()
            .join(", "),
        other => other.to_string(),
    }
}

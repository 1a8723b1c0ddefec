//! Streams objects from JSON input with their line numbers, one in memory at a time. The input is a sequence of objects, an array,
//! or a list with `items`.

use std::cell::Cell;
use std::fmt;
use std::io::{self, Read};
use std::rc::Rc;

use ctl_core::input::Tree;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// Calls `each` with the line and the object of every row, until it returns false.
pub(crate) fn for_each_json_row(
    source: impl Read,
    mut each: impl FnMut(u64, Value) -> bool,
) -> Result<(), serde_json::Error> {
    let line = Rc::new(Cell::new(1));
    let counted = LineCountingReader {
        source,
        line: line.clone(),
    };
    let mut stream = JsonRowVisitor {
        line,
        on_row: &mut each,
        is_stopped: false,
    };
    let mut json = serde_json::Deserializer::from_reader(counted);
    loop {
        match json.end() {
            Ok(()) => return Ok(()),
            // `end` reports a syntax error if more input follows. Read that input as the next JSON value.
            Err(error) if error.is_syntax() => match (&mut stream).deserialize(&mut json) {
                Err(_) if stream.is_stopped => return Ok(()),
                outcome => outcome?,
            },
            Err(error) => return Err(error),
        }
    }
}

/// A reader that counts lines. It returns one byte per call, which is how `serde_json` reads, so the count is never
/// more than one byte ahead of the parser.
struct LineCountingReader<R> {
    source: R,
    line: Rc<Cell<u64>>,
}

impl<R: Read> Read for LineCountingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(one) = buffer.get_mut(..1) else {
            return Ok(0);
        };
        let count = self.source.read(one)?;
        if count == 1 && one == b"\n" {
            self.line.set(self.line.get() + 1);
        }
        Ok(count)
    }
}

struct JsonRowVisitor<'a, F> {
    line: Rc<Cell<u64>>,
    on_row: &'a mut F,
    is_stopped: bool,
}

impl<F: FnMut(u64, Value) -> bool> JsonRowVisitor<'_, F> {
    fn emit_row<E: Error>(&mut self, line: u64, row: Value) -> Result<(), E> {
        if (self.on_row)(line, row) {
            return Ok(());
        }
        self.is_stopped = true;
        Err(E::custom("the caller stopped reading"))
    }
}

impl<'de, F: FnMut(u64, Value) -> bool> DeserializeSeed<'de> for &mut JsonRowVisitor<'_, F> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de, F: FnMut(u64, Value) -> bool> Visitor<'de> for &mut JsonRowVisitor<'_, F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object, an array of objects, or a list with items")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<(), A::Error> {
        // Visit each element of the array with this same visitor, because an element may be a row or another list.
        while access.next_element_seed(&mut *self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<(), A::Error> {
        let (line, mut fields, mut is_list) = (self.line.get(), Map::new(), false);
        while let Some(key) = access.next_key::<String>()? {
            match key.as_str() {
                "items" => {
                    access.next_value_seed(&mut *self)?;
                    is_list = true;
                }
                _ if is_list => drop(access.next_value::<IgnoredAny>()?),
                _ if fields.contains_key(&key) => {
                    return Err(A::Error::custom(format_args!("{key:?} appears twice")));
                }
                _ => {
                    let Tree(value) = access.next_value()?;
                    fields.insert(key, value);
                }
            }
        }
        if is_list {
            return Ok(());
        }
        self.emit_row(line, fields.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_json_rows(text: &str) -> Result<Vec<String>, String> {
        let mut found = Vec::new();
        for_each_json_row(text.as_bytes(), |line, row| {
            found.push(format!("{line} {row}"));
            true
        })
        .map_err(|error| error.to_string())?;
        Ok(found)
    }

    #[test]
    fn objects_are_read_from_json_lines_arrays_and_lists() {
        let two = vec![r#"1 {"a":1}"#, r#"2 {"a":2}"#];
        for text in [
            "{\"a\":1}\n{\"a\":2}\n",
            "[{\"a\":1},\n{\"a\":2}]",
            "{\"kind\":\"List\",\"items\":[{\"a\":1},\n{\"a\":2}],\"metadata\":{\"x\":[1]}}\n\n",
        ] {
            assert_eq!(read_json_rows(text).unwrap(), two, "{text}");
        }
        assert_eq!(read_json_rows(" \n").unwrap(), Vec::<String>::new());
        assert_eq!(
            read_json_rows("\n\n{\n\"a\":\n1}").unwrap(),
            [r#"3 {"a":1}"#]
        );
    }

    #[test]
    fn invalid_json_row_is_an_error_with_line_number() {
        for (text, location) in [
            ("{\"a\":1}\n{\"a\":", "line 2"),
            ("{\"a\":1}\n7", "line 2"),
            ("[\"a\"]", "line 1"),
            ("{\"a\":1,\"a\":2}", "appears twice"),
            ("{\"a\":{\"b\":1,\"b\":2}}", "appears twice"),
        ] {
            let error = read_json_rows(text).unwrap_err();
            assert!(error.contains(location), "{text}: {error}");
        }
    }

    #[test]
    fn reading_stops_when_callback_returns_false() {
        let mut count = 0;
        let endless = io::repeat(b' ').take(3).chain("[{},{},{}]".as_bytes());
        let outcome = for_each_json_row(endless, |_, _| {
            count += 1;
            count < 2
        });
        assert!(outcome.is_ok());
        assert_eq!(count, 2);
    }
}

//! Fuzz target for Kea's configuration, as `ipamctl import` and `ipamctl publish` read it.

use ctl_servers::kea::{KeaFile, TextEdit};
use serde_json::Value;

use super::files::InputFiles;
use super::sheets::checked_plan;

/// A configuration that is written without some of its values must keep all others.
pub(super) fn fuzz_kea_config(input: &[u8]) -> bool {
    let Some(files) = InputFiles::write(input) else {
        return false;
    };
    let path = files.path("main");
    let Ok(file) = KeaFile::read(&path) else {
        return false;
    };
    let (mut expected, mut edits) = (file.value.clone(), Vec::new());
    remove_some(&mut expected, "", input.len(), &mut edits);
    let written = file.edited_text(&edits);
    let again = KeaFile::parse(&path, &written).map(|it| it.value);
    assert_eq!(again, Ok(expected), "in {written:?}");
    checked_plan(&files).is_some_and(|plan| !plan.pools.is_empty())
}

/// Removes every fifth member of each list and object, and records the edits. `count` decides which is the first.
fn remove_some(value: &mut Value, pointer: &str, mut count: usize, edits: &mut Vec<TextEdit>) {
    let mut is_kept = |key: String, member: &mut Value| {
        let pointer = format!("{pointer}/{key}");
        count += 1;
        if count.is_multiple_of(5) {
            edits.push(TextEdit::Remove(pointer));
            return false;
        }
        remove_some(member, &pointer, count, edits);
        true
    };
    match value {
        Value::Object(fields) => {
            fields.retain(|key, it| is_kept(key.replace('~', "~0").replace('/', "~1"), it));
        }
        Value::Array(items) => {
            let mut position = 0;
            items.retain_mut(|it| {
                position += 1;
                is_kept((position - 1).to_string(), it)
            });
        }
        _ => {}
    }
}

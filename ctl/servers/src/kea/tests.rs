//! Tests of the reader of Kea's configuration.

use std::path::Path;

use serde_json::{Value, json};

use super::*;
use crate::dhcp_option::OptionCode;

fn parse(text: &str) -> Result<KeaFile, String> {
    KeaFile::parse(Path::new("f"), text)
}

#[test]
fn any_removal_keeps_the_other_values_and_the_comments() {
    let text =
        "{\"o\": { # one\n\"a\": [1,, 2,], // two\n\"b\": \"#\\\"//\", /* three */ \"c\": .5,},}";
    let file = parse(text).unwrap();
    for mask in 0..16 {
        let mut expected = json!({ "a": [1, 2], "b": "#\"//", "c": 0.5 });
        let mut edits = Vec::new();
        for (bit, key) in [(1, "a"), (2, "b"), (4, "c")] {
            if mask & bit > 0 {
                expected.as_object_mut().unwrap().remove(key);
                edits.push(TextEdit::Remove(format!("/o/{key}")));
            }
        }
        if mask & 8 > 0 {
            expected["id"] = 7.into();
            edits.push(TextEdit::Insert("/o".to_owned(), "id", 7.into()));
        }
        let edited = file.edited_text(&edits);
        assert_eq!(parse(&edited).unwrap().value["o"], expected, "{edited}");
        assert!(["one", "two", "three"].iter().all(|it| edited.contains(it)));
    }
    for end in 0..text.len() {
        assert!(parse(&text[..end]).is_err());
    }
}

#[test]
fn invalid_configuration_is_rejected_with_its_cause() {
    for (text, reason) in [
        ("{\"a\": 1\n\"b\": 2}", "line 2: expected a comma"),
        ("{\"a\": 1,\n\"a\": 2}", "line 2: the key \"a\" is repeated"),
        ("<?include \"missing\"?>", "cannot read missing"),
        (&"[".repeat(100), "nested too deeply"),
        (r#"[{"subnet": "10.0.0.0"}]"#, "is not an IPv4 CIDR"),
        (
            r#"[{"subnet": "10.0.0.0/8", "pools": [{"pool": "x"}]}]"#,
            "is not a range",
        ),
        (
            r#"{"Dhcp4": {"reservations": {}}}"#,
            "not a list of objects",
        ),
    ] {
        let error = parse(text)
            .and_then(|file| checked_subnets(&file.value).map(drop))
            .unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn routes_are_read_in_each_notation() {
    let global = json!({ "option-def": [{ "name": "rfc3442", "code": 121 }] });
    for entry in [
        json!({ "name": "classless-static-route", "data": "10.0.0.0/8 - 10.20.0.1" }),
        json!({ "name": "rfc3442", "data": "8, 10, 10,20,0,1" }),
        json!({ "code": 121, "data": "080A0A140001" }),
        json!({ "code": 121, "csv-format": false, "data": "8:a:a:14:0:1" }),
    ] {
        assert_eq!(option_code(&entry, &global), Some(OptionCode::Routes));
        let value = option_value(OptionCode::Routes, &entry).unwrap();
        assert_eq!(value.to_bytes(), [8, 10, 10, 20, 0, 1]);
    }
    assert_eq!(
        option_code(&json!({ "code": 3, "space": "pxe" }), &Value::Null),
        None
    );
}

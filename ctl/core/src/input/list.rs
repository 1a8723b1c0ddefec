//! Reads plain lists with one entry per line, such as the live owners for `reconcile`.

use std::path::Path;

use super::text;
use crate::failure::CliError;
use crate::yaml;

/// Reads the entries of a list file. If `validate` rejects any entry, the whole file is refused.
pub fn read(
    path: &Path,
    validate: impl Fn(&str) -> Result<(), String>,
) -> Result<Vec<String>, CliError> {
    let entries = parse_plain_list_lines(&text::whole(path)?);
    let entries =
        entries.map_err(|reason| CliError::File(format!("{}: {reason}", text::named(path))))?;
    for (line, entry) in &entries {
        if let Err(reason) = validate(entry) {
            let name = text::named(path);
            return Err(CliError::File(format!(
                "{name}, line {line}: {entry:?} {reason}"
            )));
        }
    }
    Ok(entries.into_iter().map(|(_, entry)| entry).collect())
}

/// The entries with their line numbers. Blank lines and `#` comments are skipped; quotes and a YAML list dash are removed.
fn parse_plain_list_lines(text: &str) -> Result<Vec<(usize, String)>, String> {
    if text.trim_start().starts_with('[') {
        // The YAML parser reads JSON arrays too, and arrays without quotes.
        let entries: Vec<String> = yaml::parse_one(text)
            .map_err(|error| format!("it begins with [ and is not an array of strings: {error}"))?;
        // Report line 1 for every entry, because the parser gives no line numbers for an array's items.
        return Ok(entries.into_iter().map(|entry| (1, entry)).collect());
    }
    // A line may end with a lone carriage return, which `str::lines` does not split at.
    let text = text.replace("\r\n", "\n");
    let lines = text.split(['\n', '\r']).enumerate();
    let lines = lines.map(|(index, line)| (index + 1, line.trim()));
    let lines =
        lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#') && *line != "---");
    let mut entries = Vec::new();
    for (line, text) in lines {
        let text = text.split(" #").next().unwrap_or_default();
        let text = text.strip_prefix("- ").unwrap_or(text).trim();
        let inner = ['"', '\''].into_iter().find_map(|quote| {
            let inner = text.strip_circumfix(quote, quote)?;
            (!inner.contains(quote)).then_some(inner)
        });
        let entry = inner.unwrap_or(text);
        if entry.contains([',', ';', '\t', '{']) {
            return Err(format!(
                "line {line} is {text:?}; a list has one entry per line"
            ));
        }
        entries.push((line, entry.to_owned()));
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_quoted_yaml_and_json_lists_parse_alike() {
        let expected = ["k8s/node-1", "k8s/node-2"];
        for text in [
            "k8s/node-1\nk8s/node-2\n",
            "\r\n k8s/node-1 \r\n# gone: k8s/node-3\r\nk8s/node-2",
            "# there are\rk8s/node-1\rk8s/node-2\r",
            "\"k8s/node-1\"\n\"k8s/node-2\"\n",
            "'k8s/node-1'\n'k8s/node-2'\n",
            "---\n- k8s/node-1\n- \"k8s/node-2\"\n",
            "[\"k8s/node-1\",\n \"k8s/node-2\"]",
            "[k8s/node-1, k8s/node-2]",
            "- k8s/node-1 # the first\n- k8s/node-2\n",
        ] {
            let found: Vec<String> = parse_plain_list_lines(text)
                .unwrap()
                .into_iter()
                .map(|(_, entry)| entry)
                .collect();
            assert_eq!(found, expected, "{text:?}");
        }
        assert_eq!(parse_plain_list_lines("\n# nobody\n").unwrap(), []);
    }

    #[test]
    fn malformed_list_is_rejected() {
        for (text, message) in [
            ("a\nb,c\n", "line 2"),
            ("a\r\nb,c\r\n", "line 2"),
            ("a\rb,c\r", "line 2"),
            ("[{\"owner\": \"a\"}]", "not an array of strings"),
            ("{\"items\": []}", "one entry per line"),
            ("a;b", "one entry per line"),
        ] {
            let error = parse_plain_list_lines(text).unwrap_err();
            assert!(error.contains(message), "{error}");
        }
    }
}

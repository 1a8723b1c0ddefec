//! Checks the dependencies between the modules of a crate, by scanning the paths in its source.
//!
//! A layer is a module with its submodules. It may use only the layers listed before it in [`LAYERS`], which rules out
//! cycles. Tests and unlisted modules are exempt, and so are references between a layer and the layers nested in it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// A layer, and those above it that it never names either.
type Layer = (&'static str, &'static [&'static str]);

/// The layers of each crate.
const LAYERS: &[(&str, &[Layer])] = &[
    (
        "allocator",
        &[
            ("types", &[]),
            ("cow_pages", &["types"]),
            ("free", &["cow_pages"]),
            ("record", &["cow_pages", "free"]),
            ("state", &[]),
            ("state::validation", &[]),
            ("state::layout", &["state::validation"]),
            ("state::store", &["state::validation"]),
            ("state::find", &[]),
            ("state::views", &[]),
            ("state::settings", &[]),
            ("state::tenant", &[]),
            ("state::pools", &[]),
            ("state::claims", &[]),
            ("state::classes", &[]),
            ("state::bulk", &[]),
            ("state::plans", &["state::bulk"]),
            ("state::reads", &["state::claims", "state::bulk"]),
            ("state::history", &["state::claims", "state::bulk"]),
            ("state::verify", &[]),
        ],
    ),
    (
        "api",
        &[
            ("scalar", &[]),
            ("fields", &[]),
            ("parse", &[]),
            ("validation", &[]),
            ("json", &[]),
            ("patch", &[]),
            ("network_config", &[]),
            ("pool", &[]),
            ("views", &["parse", "validation", "json", "patch"]),
            ("requests", &[]),
            ("kube", &[]),
        ],
    ),
    (
        "node",
        &[
            ("tls", &[]),
            ("peers", &[]),
            ("consensus", &[]),
            ("batcher", &[]),
            ("replica", &[]),
            ("http", &["peers", "consensus", "batcher"]),
            ("kube", &["peers", "consensus", "batcher"]),
        ],
    ),
];

#[test]
fn layers_name_only_those_that_they_may() {
    let mut wrong = BTreeSet::new();
    for (crate_name, layers) in LAYERS {
        let place = |layer: &str| layers.iter().position(|(name, _)| *name == layer);
        for (file, from, to) in arrows(crate_name, layers) {
            let never = layers.iter().find(|(layer, _)| *layer == from);
            if place(to) > place(from) || never.is_some_and(|(_, never)| never.contains(&to)) {
                wrong.insert(format!("{file}: {from} -> {to}"));
            }
        }
    }
    assert!(
        wrong.is_empty(),
        "the layout has no such arrows: {wrong:#?}"
    );
}

#[test]
fn paths_are_read_from_every_form_of_them() {
    let text = "use crate::{a::b, c::{self, d as e}};\n// crate::no\npub(in crate::no) fn f() { super::g::h(crate::i::J) }\n\
                #[cfg(test)]\nmod tests { use crate::no; }";
    let module = ["x".to_owned(), "y".to_owned()];
    let paths: Vec<String> = paths(text, &module)
        .iter()
        .map(|path| path.join("::"))
        .collect();
    assert_eq!(paths, ["a::b", "c::self", "c::d", "x::g::h", "i::J"]);
}

/// Each file that names something of another layer: its path, its layer and the other.
fn arrows(crate_name: &str, layers: &[Layer]) -> Vec<(String, &'static str, &'static str)> {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let source = workspace.join(crate_name).join("src");
    let root = fs::read_to_string(source.join("lib.rs")).expect("the crate's root");
    let aliases = aliases(&root);
    let is_in = |path: &str, layer: &str| format!("{path}::").starts_with(&format!("{layer}::"));
    let layer_of = |path: &[String]| {
        let path = path.join("::");
        let layers = layers.iter().map(|(layer, _)| *layer);
        let around = layers.filter(|layer| is_in(&path, layer));
        around.max_by_key(|layer| layer.len())
    };
    let (mut arrows, mut seen) = (Vec::new(), BTreeSet::new());
    for file in files(&source) {
        let below = file.strip_prefix(&source).expect("a file of the crate");
        let parts = below.with_extension("");
        let parts = parts.iter().map(|part| part.to_string_lossy().into_owned());
        let module: Vec<String> = parts.filter(|part| part != "mod").collect();
        let Some(from) = layer_of(&module) else {
            continue;
        };
        seen.insert(from);
        let text = fs::read_to_string(&file).expect("a source file");
        for mut path in paths(&text, &module) {
            if let Some(place) = path.first().and_then(|first| aliases.get(first)) {
                path.splice(..1, place.iter().cloned());
            }
            let to = layer_of(&path).filter(|to| !is_in(to, from) && !is_in(from, to));
            arrows.extend(to.map(|to| (format!("{crate_name}/src/{}", below.display()), from, to)));
        }
    }
    let known = layers.iter().map(|(layer, _)| *layer).collect();
    assert_eq!(seen, known, "each layer of {crate_name} has files");
    assert!(!arrows.is_empty(), "layers of {crate_name} name each other");
    arrows
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a folder of the source");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let is_test = |path: &PathBuf| {
        path.file_stem()
            .is_some_and(|name| name == "tests" || name == "testing")
    };
    let files = paths.filter(|path| !is_test(path)).flat_map(|path| {
        if path.is_dir() {
            files(&path)
        } else {
            vec![path]
        }
    });
    files
        .filter(|path| path.extension().is_some_and(|end| end == "rs"))
        .collect()
}

/// What the crate's root shows under a shorter path than its own.
fn aliases(root: &str) -> BTreeMap<String, Vec<String>> {
    let shown = root.split("pub use ").skip(1).flat_map(|rest| {
        let (tree, _) = rest.split_once(';').expect("a `use` has an end");
        expand(tree, &[])
    });
    let named = shown.filter_map(|path| Some((path.last()?.clone(), path)));
    named.collect()
}

/// The paths that a module's text names, from the crate's root on.
fn paths(text: &str, module: &[String]) -> Vec<Vec<String>> {
    let code = text.split("#[cfg(test)]\nmod ").next().unwrap_or_default();
    let lines = code
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    let code = lines.collect::<Vec<&str>>().join("\n");
    let mut paths = Vec::new();
    let mut rest = code.as_str();
    while let Some(at) = [rest.find("crate::"), rest.find("super::")]
        .into_iter()
        .flatten()
        .min()
    {
        let is_visibility = rest[..at].ends_with("(in ");
        let mut base = module;
        rest = &rest[at..];
        if let Some(behind) = rest.strip_prefix("crate::") {
            (base, rest) = (&[], behind);
        }
        while let Some(behind) = rest.strip_prefix("super::") {
            (base, rest) = (&base[..base.len().saturating_sub(1)], behind);
        }
        if !is_visibility {
            paths.extend(expand(rest, base));
        }
    }
    paths
}

/// The paths of a tree of a `use`, or one path, at the beginning of a text.
fn expand(text: &str, base: &[String]) -> Vec<Vec<String>> {
    let text = text.trim_start();
    let Some(group) = text.strip_prefix('{') else {
        let word = |letter: char| letter.is_alphanumeric() || letter == '_';
        let end = text.find(|letter| !word(letter)).unwrap_or(text.len());
        let path = [base, &[text[..end].to_owned()]].concat();
        return match text[end..].strip_prefix("::") {
            Some(rest) => expand(rest, &path),
            None => vec![path],
        };
    };
    let (mut depth, mut start, mut paths) = (0, 0, Vec::new());
    for (at, letter) in group.char_indices() {
        match letter {
            ',' | '}' if depth == 0 => {
                if !group[start..at].trim().is_empty() {
                    paths.extend(expand(&group[start..at], base));
                }
                start = at + 1;
                if letter == '}' {
                    break;
                }
            }
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
    }
    paths
}

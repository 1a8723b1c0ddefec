//! Finds which file of a crate imports from which, by scanning the paths in its source. Tests are left out.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use crate::sources::rust_files;

/// The segments of a path, from the crate root.
type ItemPath = Vec<String>;

/// For each module, such as `state::store`, the other modules that it imports from. The crate root is `""`.
pub(crate) type Imports = BTreeMap<String, BTreeSet<String>>;

/// Which re-exports are followed to the module that defines the item.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum FollowedReExports {
    All,
    /// A module may pass on an item of a lower layer as its own.
    OfRoot,
}

/// Reads the imports of the crate in `directory`.
pub(crate) fn scan_crate_imports(directory: &Path, follow: FollowedReExports) -> Imports {
    let source = directory.join("src");
    let modules = rust_files(&source).into_iter().filter_map(|file| {
        let relative = file.strip_prefix(&source).ok()?.with_extension("");
        let parts: Vec<_> = relative.iter().map(|part| part.to_string_lossy()).collect();
        let module = parts.join("::");
        let module = match module.as_str() {
            "main" if source.join("lib.rs").exists() => return None,
            "lib" | "main" => "",
            other => other.trim_end_matches("::mod"),
        };
        let is_test = parts
            .iter()
            .any(|part| part == "tests" || part == "testing");
        let text = fs::read_to_string(&file).expect("a source file");
        (!is_test).then(|| (module.to_owned(), text))
    });
    scan_module_imports(&modules.collect(), follow)
}

/// Finds the imports in the source text of each module.
pub(crate) fn scan_module_imports(
    modules: &BTreeMap<String, String>,
    follow: FollowedReExports,
) -> Imports {
    let scanned: BTreeMap<&str, _> = modules
        .iter()
        .map(|(module, text)| (module.as_str(), find_crate_paths(text, module, modules)))
        .collect();
    let defining_module = |path: &ItemPath| {
        let mut path = path.clone();
        loop {
            let length = (0..=path.len())
                .rfind(|length| scanned.contains_key(&*path[..*length].join("::")))
                .expect("the crate has a root");
            let module = path[..length].join("::");
            let is_followed = follow == FollowedReExports::All || length == 0;
            let mut used = scanned[&*module].iter().filter(|_| is_followed);
            match used.find(|(name, _)| name.is_some() && name.as_ref() == path.get(length)) {
                Some((_, target)) if !path.starts_with(target) => {
                    path.splice(..=length, target.iter().cloned());
                }
                _ => return module,
            }
        }
    };
    let imports = scanned.iter().map(|(module, paths)| {
        let targets = paths.iter().map(|(_, path)| defining_module(path));
        let others = targets.filter(|target| target != module);
        ((*module).to_owned(), others.collect())
    });
    imports.collect()
}

/// The paths into its own crate that a module's text has, each with the name that a `use` binds it to.
fn find_crate_paths(
    text: &str,
    module: &str,
    modules: &BTreeMap<String, String>,
) -> Vec<(Option<String>, ItemPath)> {
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    let lines = lines.filter(|line| !line.trim_start().starts_with("//"));
    let code = lines.collect::<Vec<&str>>().join("\n");
    let own = module.split("::").filter(|part| !part.is_empty());
    let own: ItemPath = own.map(str::to_owned).collect();
    let mut paths = Vec::new();
    for (end, _) in code.match_indices("::") {
        let before = code[..end].trim_end_matches(is_identifier_char);
        let first = &code[before.len()..end];
        let child = [&own[..], &[first.to_owned()]].concat().join("::");
        let is_local = ["crate", "super", "self"].contains(&first) || modules.contains_key(&child);
        if !is_local || before.ends_with("::") || before.ends_with("(in ") {
            continue;
        }
        let found = expand_use_tree(&code[before.len()..], &own).into_iter();
        paths.extend(found.map(|(name, path)| (before.ends_with("use ").then_some(name), path)));
    }
    paths
}

/// Expands the path or `use` tree at the start of `text`. Returns each path with its last segment or its `as` name.
fn expand_use_tree(text: &str, base: &[String]) -> Vec<(String, ItemPath)> {
    let text = text.trim_start();
    let Some(group) = text.strip_prefix('{') else {
        let (segment, rest) = split_leading_identifier(text);
        let path = match segment {
            "crate" => Vec::new(),
            "super" => base[..base.len().saturating_sub(1)].to_vec(),
            "self" | "" => base.to_vec(),
            _ => [base, &[segment.to_owned()]].concat(),
        };
        if let Some(rest) = rest.strip_prefix("::") {
            return expand_use_tree(rest, &path);
        }
        let alias = rest
            .strip_prefix(" as ")
            .map(|rest| split_leading_identifier(rest).0);
        let name = alias.or(path.last().map(String::as_str));
        return vec![(name.unwrap_or_default().to_owned(), path)];
    };
    let (mut depth, mut start, mut paths) = (0, 0, Vec::new());
    for (at, letter) in group.char_indices() {
        match letter {
            ',' | '}' if depth == 0 => {
                if !group[start..at].trim().is_empty() {
                    paths.extend(expand_use_tree(&group[start..at], base));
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

fn split_leading_identifier(text: &str) -> (&str, &str) {
    text.split_at(text.len() - text.trim_start_matches(is_identifier_char).len())
}

fn is_identifier_char(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

#[test]
fn imports_are_found_in_every_form_of_path() {
    let user = "use crate::{a::A, b::{self, B as Other}};\n// crate::unused::U\n#[cfg(test)]\nmod tests;\n\
                pub(in crate::unused) fn f() { super::Renamed::new(child::C) }\n\
                #[cfg(test)]\nmod tests {\nuse crate::unused::U; }";
    let empty = ["", "a", "b", "unused", "x::hidden", "x::user::child"].map(|module| (module, ""));
    let modules = [("x", "use hidden::H as Renamed;"), ("x::user", user)];
    let modules = empty.into_iter().chain(modules);
    let modules = modules.map(|(module, text)| (module.to_owned(), text.to_owned()));
    let imports = scan_module_imports(&modules.collect(), FollowedReExports::All);
    let expected = ["a", "b", "x::hidden", "x::user::child"].map(str::to_owned);
    assert_eq!(imports["x::user"], expected.into());
}

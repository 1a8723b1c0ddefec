//! Checks the dependencies between the modules of a crate: the order of its layers, and the absence of import cycles.
//!
//! A layer is a module with its submodules. It may use only the layers listed before it in [`LAYERS`]. Tests and
//! unlisted modules are exempt, and so are references between a layer and the layers nested in it.

use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::path::Path;

use crate::imports::{self, FollowedReExports, Imports};
use crate::sources::{crate_directories, rust_files, workspace_root};

/// A layer, and the earlier layers that it must not use either.
type ModuleLayer = (&'static str, &'static [&'static str]);

/// The layers of `ctl/import` that know the cluster.
const IMPORT_CLUSTER_LAYERS: &[&str] = &[
    "inventory",
    "inventory::loader",
    "inventory::support",
    "plan",
    "apply",
];

/// The layers of each crate.
const LAYERS: &[(&str, &[ModuleLayer])] = &[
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
            ("state::space_moves", &[]),
            ("state::past_pools", &[]),
            ("state::past_claims", &[]),
            ("state::managers", &[]),
            ("state::recovery", &[]),
            ("state::memory", &[]),
            ("state::size_limits", &[]),
            ("state::grants", &[]),
            ("state::quota", &[]),
            ("state::class_rules", &[]),
            ("state::settings", &[]),
            ("state::pools", &[]),
            ("state::claims", &[]),
            ("state::classes", &[]),
            ("state::claim_sources", &[]),
            ("state::tenant", &[]),
            ("state::access", &[]),
            ("state::host_reports", &[]),
            ("state::bulk", &[]),
            ("state::plans", &["state::bulk"]),
            ("state::reads", &["state::claims", "state::bulk"]),
            ("state::history", &["state::claims", "state::bulk"]),
            ("state::wall_time", &[]),
            ("state::activation", &[]),
            ("state::commands", &[]),
            ("state::restore", &[]),
            ("state::verify", &[]),
            ("state::facade", &[]),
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
        "ctl/import",
        &[
            ("text", &[]),
            ("args", &[]),
            ("scanner", &[]),
            ("facts", &["scanner"]),
            ("inventory", &["scanner"]),
            ("inventory::loader", &["scanner"]),
            ("inventory::support", &["scanner"]),
            // The stages after the facts come first, so that they can know no format.
            (
                "plan",
                &["scanner", "inventory::loader", "inventory::support"],
            ),
            ("apply", &["scanner"]),
            ("grid", IMPORT_CLUSTER_LAYERS),
            ("mapping", IMPORT_CLUSTER_LAYERS),
            ("guess", IMPORT_CLUSTER_LAYERS),
            ("read", IMPORT_CLUSTER_LAYERS),
            (
                "resolve",
                // With a mapping, nothing is guessed.
                &[
                    "guess",
                    "inventory::loader",
                    "inventory::support",
                    "plan",
                    "apply",
                ],
            ),
            ("commands", &[]),
        ],
    ),
    (
        "ctl/publish",
        &[
            ("inventory", &[]),
            ("mirror", &[]),
            ("draft", &["mirror"]),
            ("dns", &["mirror"]),
            ("dhcp", &["mirror"]),
            ("kea", &["mirror"]),
            ("dnsmasq", &["mirror"]),
            ("command", &["inventory", "mirror"]),
            ("install", &["inventory", "mirror"]),
            ("migrate", &["mirror"]),
            ("continuity", &["mirror"]),
            ("publisher", &["mirror"]),
            ("follow", &[]),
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
fn layers_import_only_from_lower_layers() {
    let mut forbidden = BTreeSet::new();
    for (crate_name, layers) in LAYERS {
        let imports = imports::scan_crate_imports(
            &workspace_root().join(crate_name),
            FollowedReExports::OfRoot,
        );
        for (layer, _) in *layers {
            assert!(imports.contains_key(*layer), "{crate_name} has no {layer}");
        }
        let layer_of = |module: &str| {
            let around =
                (0..layers.len()).filter(|index| is_within_module(module, layers[*index].0));
            around.max_by_key(|index| layers[*index].0.len())
        };
        for (module, targets) in &imports {
            for target in targets {
                let Some((from, to)) = layer_of(module).zip(layer_of(target)) else {
                    continue;
                };
                let ((layer, excluded), (used, _)) = (layers[from], layers[to]);
                let is_nested = is_within_module(layer, used) || is_within_module(used, layer);
                if !is_nested && (to > from || excluded.contains(&used)) {
                    forbidden.insert(format!("{crate_name}: {module} -> {target}"));
                }
            }
        }
    }
    assert!(forbidden.is_empty(), "forbidden imports: {forbidden:#?}");
}

/// A call of a method needs no import, so the test above sees it only if the method is in the layer that defines its type.
#[test]
fn the_state_machine_has_only_listed_layers_and_no_methods_outside_them() {
    let source = workspace_root().join("allocator/src");
    let (_, layers) = LAYERS[0];
    let layer_of = |file: &Path| {
        let module = file.strip_prefix(&source).expect("a file of the crate");
        let module = module.with_extension("");
        let parts: Vec<_> = module.iter().map(|part| part.to_string_lossy()).collect();
        parts[..2].join("::")
    };
    let mut defined = BTreeSet::new();
    let mut extended = BTreeSet::new();
    for file in rust_files(&source.join("state")) {
        let layer = layer_of(&file);
        assert!(
            layer == "state::mod" || layers.iter().any(|(listed, _)| *listed == layer),
            "{layer} is a listed layer"
        );
        let text = fs::read_to_string(&file).expect("a source file");
        for line in text
            .lines()
            .filter(|line| !line.trim_start().starts_with('/'))
        {
            let words: Vec<&str> = line
                .split(|letter: char| !letter.is_alphanumeric())
                // A single letter is a type parameter.
                .filter(|word| word.len() > 1 && word.starts_with(char::is_uppercase))
                .collect();
            let Some(name) = words.first().map(|name| (layer.clone(), name.to_string())) else {
                continue;
            };
            if line.starts_with("impl") && !line.contains(" for ") {
                extended.insert(name);
            } else if line.contains("struct ") || line.contains("enum ") {
                defined.insert(name);
            }
        }
    }
    assert!(extended.contains(&("state::store".to_owned(), "Txn".to_owned())));
    // The layers get only the `Store` of a `State`, so they cannot call the methods that they add for other crates.
    extended.retain(|(_, name)| !["State", "Lists"].contains(&name.as_str()));
    let foreign: Vec<_> = extended.difference(&defined).collect();
    assert!(
        foreign.is_empty(),
        "methods of another layer's type: {foreign:?}"
    );
}

#[test]
fn the_importer_has_only_its_stages_and_plans_without_io() {
    let source = workspace_root().join("ctl/import/src");
    let (_, layers) = LAYERS
        .iter()
        .find(|(name, _)| *name == "ctl/import")
        .expect("its layers");
    for file in rust_files(&source) {
        let module = file
            .strip_prefix(&source)
            .expect("a file of the crate")
            .with_extension("");
        assert!(
            module == Path::new("lib") || layers.iter().any(|(layer, _)| module.starts_with(layer)),
            "{} is in a stage",
            module.display()
        );
        let text = fs::read_to_string(&file).expect("a source file");
        for effect in ["async ", "client::", "std::fs", "output::note", "clock::"] {
            assert!(
                !module.starts_with("plan") || !text.contains(effect),
                "{} has no {effect}",
                module.display()
            );
        }
    }
}

#[test]
fn no_crate_has_an_import_cycle() {
    let mut found = Vec::new();
    for directory in crate_directories() {
        let cycles = find_import_cycles(&imports::scan_crate_imports(
            &directory,
            FollowedReExports::All,
        ))
        .into_iter();
        found.extend(cycles.map(|cycle| format!("{}: {cycle}", directory.display())));
    }
    assert!(found.is_empty(), "import cycles: {found:#?}");
}

#[test]
fn import_cycle_through_a_re_export_is_reported() {
    let cycles_with = |last: &str| {
        let modules = [
            ("", "pub use a::A; struct Shared;"),
            ("a", "use crate::b::B; use crate::Shared;"),
            ("b", "fn f() { super::c::g() }"),
            ("c", last),
        ];
        let modules = modules.map(|(module, text)| (module.to_owned(), text.to_owned()));
        Vec::from_iter(find_import_cycles(&imports::scan_module_imports(
            &modules.into(),
            FollowedReExports::All,
        )))
    };
    assert_eq!(cycles_with("use super::A;"), ["a -> b -> c -> a"]);
    assert!(cycles_with("use super::Shared;").is_empty());
}

/// The import cycles. A module may use what its ancestors define, so those imports do not count.
fn find_import_cycles(imports: &Imports) -> BTreeSet<String> {
    let mut cycles = BTreeSet::new();
    for start in imports.keys() {
        let mut reached = BTreeSet::new();
        let mut queue = VecDeque::from([(start, start.clone())]);
        while let Some((module, path)) = queue.pop_front() {
            // Each cycle is reported once, from its first module in alphabetical order.
            for target in imports[module].range::<String, _>(start..) {
                if is_within_module(module, target) {
                    continue;
                }
                if target == start {
                    cycles.insert(format!("{path} -> {target}"));
                } else if reached.insert(target) {
                    queue.push_back((target, format!("{path} -> {target}")));
                }
            }
        }
    }
    cycles
}

/// Whether `module` is `ancestor` or one of its submodules.
fn is_within_module(module: &str, ancestor: &str) -> bool {
    ancestor.is_empty() || format!("{module}::").starts_with(&format!("{ancestor}::"))
}

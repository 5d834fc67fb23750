//! Checks that no import points up the layers of the gateway, the node, the engine or the importer.

use std::fs;
use std::path::{Path, PathBuf};

const NODE_LAYERS: [&str; 10] =
    ["base", "storage", "replica", "route", "cluster", "reads", "jobs", "backup", "assembly", "lib"];

const ENGINE_LAYERS: [&str; 8] =
    ["containers", "types", "lanes", "state", "shard", "snapshot", "record_lists", "lib"];

const CATALOG_LAYERS: [&str; 10] =
    ["values", "image", "options", "column_layout", "report", "sheet", "lists", "columns", "rows", "plan"];

const ACCESS_LAYERS: &str = "lists entries checks queue_state views entry_pages gate_silence gate_presence gate_views \
                             queue draw_entrants waitlist draw due_steps access_mode draw_schedule sale_times gate \
                             commands";

/// The upward imports that are allowed, as the end of the file's path and the start of the import.
const EXCEPTIONS: [(&str, &str); 2] = [
    // A command carries an archived order, whose stored format is made of parts of the records.
    ("engine/src/types/archive.rs", "state::orders::archived_order::ArchivedOrder;"),
    // These tests corrupt a shard's private state, and check that the audit of its snapshot notices.
    ("engine/src/shard/tests/payment_audit.rs", "snapshot::"),
];

fn gateway_layer(module: &str) -> usize {
    match module {
        "http" => 0,
        "backend_api" => 1,
        "handler" => 2,
        "app" | "config" | "gateway" | "lib" => 4,
        _ => 3,
    }
}

fn node_layer(module: &str) -> usize {
    let layer = NODE_LAYERS.iter().position(|&name| name == module);
    layer.unwrap_or_else(|| panic!("`crate::{module}` is not a layer of the node"))
}

/// Healing builds on membership and on the rest of the node's `cluster`, which has no other order.
fn cluster_layer(module: &str) -> usize {
    match module {
        // A list in braces has no name, and could hide `healing`.
        "healing" | "" => 1,
        _ => 0,
    }
}

fn engine_layer(module: &str) -> usize {
    // The engine re-exports these from `primitives`, which is below all of its layers.
    if matches!(module, "codec" | "extension" | "injected_bugs") {
        return 0;
    }

    let layer = ENGINE_LAYERS.iter().position(|&name| name == module);
    layer.unwrap_or_else(|| panic!("`crate::{module}` is not a layer of the engine"))
}

fn shard_layer(module: &str) -> usize {
    match module {
        "context" | "lines" | "line_refunds" | "prefetch" => 0,
        "shared" => 1,
        "commands" => 3,
        "dispatch" => 4,
        "apply" | "tests" => 5,
        _feature => 2,
    }
}

/// Returns the words of the `use` declarations that start with `prefix`, without those of a deeper path.
fn imported_modules<'a>(source: &'a str, prefix: &str) -> Vec<&'a str> {
    let declarations = source.split(prefix).skip(1).filter_map(|rest| rest.split(';').next());
    let paths = declarations.flat_map(|rest| match rest.strip_prefix('{') {
        Some(list) => Vec::from_iter(list.split([',', '}']).map(str::trim)),
        None => vec![rest],
    });
    let names = paths.filter_map(|path| path.split("::").next());
    names.filter(|name| name.starts_with(char::is_lowercase)).collect()
}

fn entries_of(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path())
}

fn catalog_layer(module: &str) -> usize {
    // The rest is at the top: `lib.rs`, the names that it re-exports, and the tests of whole imports.
    CATALOG_LAYERS.iter().position(|&name| name == module).unwrap_or(CATALOG_LAYERS.len())
}

/// Checks the imports that start with `prefix`, which is the path of the layers' parent module.
fn check(path: &Path, prefix: &str, layer: fn(&str) -> usize, own_layer: Option<usize>) {
    if path.is_dir() {
        for path in entries_of(path) {
            check(&path, prefix, layer, own_layer.or_else(|| path.file_stem()?.to_str().map(layer)));
        }
    } else if path.extension().is_some_and(|it| it == "rs") {
        let source = fs::read_to_string(path).expect("a file");
        let code = source.lines().filter(|line| !line.trim_start().starts_with("//"));
        for import in code.flat_map(|line| line.split(prefix).skip(1)) {
            if EXCEPTIONS.iter().any(|&(file, start)| path.ends_with(file) && import.starts_with(start)) {
                continue;
            }

            let module = import.split(|c: char| !c.is_alphanumeric() && c != '_').next().expect("a name");
            assert!(Some(layer(module)) <= own_layer, "{} imports {import}", path.display());
        }
    }
}

#[test]
fn no_import_points_upward() {
    let gateway = Path::new(env!("CARGO_MANIFEST_DIR"));
    check(&gateway.join("src"), "crate::", gateway_layer, None);
    check(&gateway.join("../node/src"), "crate::", node_layer, None);
    check(&gateway.join("../node/src/cluster"), "crate::cluster::", cluster_layer, None);
    check(&gateway.join("../engine/src"), "crate::", engine_layer, None);
    check(&gateway.join("../catalog/src"), "crate::", catalog_layer, None);
}

#[test]
fn features_of_a_shard_are_above_the_shared_steps_and_below_the_handlers() {
    for module in entries_of(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../engine/src/shard")) {
        let own_layer = shard_layer(module.file_stem().and_then(|name| name.to_str()).expect("a name"));
        let (files, prefix) = if module.is_dir() {
            (entries_of(&module).collect(), "\nuse crate::shard::")
        } else {
            (vec![module], "\nuse super::")
        };

        for file in files {
            for import in imported_modules(&fs::read_to_string(&file).expect("a file"), prefix) {
                assert!(shard_layer(import) <= own_layer, "{} imports {import}", file.display());
            }
        }
    }
}

/// A method of the shard needs no import, so its calls are checked too.
#[test]
fn no_access_list_uses_a_higher_file() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../engine/src/shard/access");
    let layers = Vec::from_iter(ACCESS_LAYERS.split(' '));
    assert_eq!(entries_of(&directory).count(), layers.len() + 1, "each file but mod.rs has a layer");
    let read = |name: &str| fs::read_to_string(directory.join(format!("{name}.rs"))).expect("a file");

    for (index, &name) in layers.iter().enumerate() {
        let source = read(name);
        for &higher in &layers[index + 1..] {
            assert!(!imported_modules(&source, "\nuse super::").contains(&higher), "{name} imports {higher}");

            let higher_source = read(higher);
            let signatures = higher_source.lines().filter(|line| line.starts_with("    pub"));
            for method in signatures.filter_map(|line| line.split_once(" fn ")?.1.split('(').next()) {
                let is_called =
                    ["self", "shard", "ctx"].iter().any(|it| source.contains(&format!("{it}.{method}(")));
                assert!(!is_called, "{name} calls {method} of {higher}");
            }
        }
    }
}

//! Checks that no import points up the layers of the gateway, the node, the engine or the importer.

use std::fs;
use std::path::Path;

const NODE_LAYERS: [&str; 10] =
    ["base", "storage", "replica", "route", "cluster", "reads", "jobs", "backup", "assembly", "lib"];

const ENGINE_LAYERS: [&str; 8] =
    ["containers", "types", "lanes", "state", "shard", "snapshot", "record_lists", "lib"];

const CATALOG_LAYERS: [&str; 10] =
    ["values", "image", "options", "column_layout", "report", "sheet", "lists", "columns", "rows", "plan"];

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

fn catalog_layer(module: &str) -> usize {
    // The rest is at the top: `lib.rs`, the names that it re-exports, and the tests of whole imports.
    CATALOG_LAYERS.iter().position(|&name| name == module).unwrap_or(CATALOG_LAYERS.len())
}

/// Checks the imports that start with `prefix`, which is the path of the layers' parent module.
fn check(path: &Path, prefix: &str, layer: fn(&str) -> usize, own_layer: Option<usize>) {
    if path.is_dir() {
        for entry in fs::read_dir(path).expect("a directory") {
            let path = entry.expect("an entry").path();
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

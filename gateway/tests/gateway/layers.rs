//! Checks that no import points up the layers of the gateway or the node.

use std::fs;
use std::path::Path;

const NODE_LAYERS: [&str; 10] =
    ["base", "storage", "replica", "route", "cluster", "reads", "jobs", "backup", "assembly", "lib"];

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

fn check(path: &Path, layer: fn(&str) -> usize, own_layer: Option<usize>) {
    if path.is_dir() {
        for entry in fs::read_dir(path).expect("a directory") {
            let path = entry.expect("an entry").path();
            check(&path, layer, own_layer.or_else(|| path.file_stem()?.to_str().map(layer)));
        }
    } else if path.extension().is_some_and(|it| it == "rs") {
        let source = fs::read_to_string(path).expect("a file");
        let code = source.lines().filter(|line| !line.trim_start().starts_with("//"));
        for import in code.flat_map(|line| line.split("crate::").skip(1)) {
            let module = import.split([':', ';']).next().expect("a name");
            assert!(Some(layer(module)) <= own_layer, "{} imports {import}", path.display());
        }
    }
}

#[test]
fn no_import_points_upward() {
    let gateway = Path::new(env!("CARGO_MANIFEST_DIR"));
    check(&gateway.join("src"), gateway_layer, None);
    check(&gateway.join("../node/src"), node_layer, None);
}

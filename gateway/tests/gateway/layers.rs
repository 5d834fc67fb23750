//! Checks that no import points up the gateway's layers.

use std::fs;
use std::path::Path;

fn layer(module: &str) -> u8 {
    match module {
        "http" => 0,
        "backend_api" => 1,
        "handler" => 2,
        "app" | "config" | "gateway" | "lib" => 4,
        _ => 3,
    }
}

fn check(path: &Path, own_layer: Option<u8>) {
    if path.is_dir() {
        for entry in fs::read_dir(path).expect("a directory") {
            let path = entry.expect("an entry").path();
            check(&path, own_layer.or(path.file_stem().and_then(|name| name.to_str()).map(layer)));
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
    check(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), None);
}

//! Benchmarks the creation of holds. `cargo bench --bench holds -- OPTIONS` runs the `holds` scenario of the
//! `compare` program in `benches/harness`, and passes `OPTIONS` to it.

#[path = "shared/compare.rs"]
mod compare;

fn main() {
    compare::run("holds");
}

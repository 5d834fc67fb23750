//! Measures the cost of refusing a reservation request for a sold-out product.
//!
//! `cargo bench --bench attempts -- OPTIONS` runs the `attempts` scenario of the benchmark program `compare`.

#[path = "shared/compare.rs"]
mod compare;

fn main() {
    compare::run("attempts");
}

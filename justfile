# Lists the recipes.
default:
    @just --list

# Runs the tests, except those of .ci/slow-tests.
test *args:
    cargo test --workspace {{args}}

# Checks the formatting and lints of the Rust code.
lint:
    cargo fmt --all --check
    cargo clippy --workspace --all-targets --features harness/compare -- -D warnings

# Formats all code.
fmt:
    cargo fmt --all

# Builds the API docs of all crates, including private items.
doc:
    cargo doc --workspace --no-deps --document-private-items

# Licenses, advisories and sources of the dependencies; needs cargo-deny.
deny:
    cargo deny check

# Runs a sale on three nodes and kills the leader.
demo *args:
    cargo demo {{args}}

# Starts a local cluster.
up *args:
    cargo run --release -- up {{args}}

# Runs seeded fault simulations: `just simulate --seeds 1000`.
simulate *args:
    cargo run --profile simulation -p simulation -- run {{args}}

# Compares the server with its baselines: `just compare table`, `just compare batch --quick`.
compare *args:
    cargo build --profile production
    cargo run --profile production -p harness --features compare -- {{args}}

# Benchmarks the state machine: `just bench lists --quick`.
bench *args:
    cargo bench --profile production -p engine --bench shard -- {{args}}

# Runs the checks that every change must pass.
ci:
    .ci/run

# Runs the further checks: `just areas slow sinks`.
areas *args:
    .ci/areas {{args}}

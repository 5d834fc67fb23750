//! Runs a scenario of the `compare` program on the flashsale binary that `cargo bench` built.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

const BUILT_BINARY: &str = env!("CARGO_BIN_EXE_flashsale");

/// Builds `compare` with this benchmark's Cargo profile, then runs it in place of the current process.
pub(crate) fn run(scenario: &str) -> ! {
    let profile_dir_name =
        Path::new(BUILT_BINARY).parent().and_then(Path::file_name).expect("a profile's directory");
    let profile = if profile_dir_name == "debug" { "dev".as_ref() } else { profile_dir_name };
    let error = Command::new(env!("CARGO"))
        .args(["run", "--quiet", "--package", "harness", "--bin", "compare", "--profile"])
        .arg(profile)
        .args(["--", scenario])
        .args(std::env::args_os().skip(1))
        .env("FLASHSALE_BIN", harness::binary_under_test(BUILT_BINARY))
        .exec();
    panic!("cannot run cargo: {error}");
}

//! A small tmpfs for disk-full tests, visible only to one node and the test.

use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Path of `nsenter`. It is absolute because nodes run without a `PATH`.
const NSENTER_PATH: &str = "/usr/bin/nsenter";
/// Write sizes for filling the disk: large writes until one fails, then small ones.
const LARGE_WRITE_BYTES: usize = 64 << 10;
const SMALL_WRITE_BYTES: usize = 4 << 10;

/// A tmpfs mounted in its own user and mount namespaces, which does not require root. It exists until
/// dropped, so its contents survive node restarts.
#[derive(Debug)]
pub struct SmallDisk {
    namespace_holder: Child,
    directory: PathBuf,
}

impl SmallDisk {
    /// Returns whether the calling test must be skipped, and prints the reason if so. A default container denies
    /// both `unshare` and `mount`.
    ///
    /// # Panics
    /// Panics instead if `FLASHSALE_SMALL_DISK` is `required`, so that CI cannot lose these tests unnoticed.
    pub fn should_skip_test() -> bool {
        let mut probe = Command::new("unshare");
        probe.args(["-Urm", "mount", "-t", "tmpfs", "tmpfs"]).arg(std::env::temp_dir());
        let cause = match probe.output() {
            Ok(output) if output.status.success() => return false,
            Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Err(error) => format!("cannot run unshare: {error}"),
        };
        let reason = format!("cannot mount a tmpfs in a user namespace ({cause})");

        let is_required = std::env::var("FLASHSALE_SMALL_DISK").is_ok_and(|value| value == "required");
        assert!(!is_required, "{reason}; see \"Full-disk tests\" in CONTRIBUTING.md");

        // The test harness would hide the output of `eprintln!`, because the test passes.
        let notice = format!("skipped {}: {reason}\n", std::thread::current().name().unwrap_or("a test"));
        std::io::stderr().write_all(notice.as_bytes()).expect("stderr is writable");
        true
    }

    /// Mounts a tmpfs over `directory`. `size` uses the syntax of `mount`.
    pub fn mount(directory: &Path, size: &str) -> SmallDisk {
        std::fs::create_dir_all(directory).expect("directory is created");
        let script = "mount -t tmpfs -o \"size=$1\" tmpfs \"$2\" && echo mounted && exec cat";
        let mut command = Command::new("unshare");
        command.args(["-Urm", "sh", "-c", script, "sh", size]).arg(directory);
        let mut namespace_holder =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("unshare runs");
        let mut line = String::new();
        BufReader::new(namespace_holder.stdout.take().expect("piped"))
            .read_line(&mut line)
            .expect("stdout is readable");
        assert_eq!(
            line.trim(),
            "mounted",
            "this test needs user namespaces (`unshare -Urm`), to mount a tmpfs"
        );
        SmallDisk { namespace_holder, directory: directory.to_owned() }
    }

    /// Returns the wrapper command that runs a process in the disk's namespaces.
    pub fn wrapper_command(&self) -> Vec<String> {
        let pid = self.namespace_holder.id().to_string();
        [NSENTER_PATH, "--preserve-credentials", "-U", "-m", "-t", &pid, "--"].map(str::to_owned).to_vec()
    }

    /// Fills all remaining space with a filler file.
    pub fn fill(&self) {
        let mut filler = File::create(self.filler_path()).expect("filler file is created");
        for write_bytes in [LARGE_WRITE_BYTES, SMALL_WRITE_BYTES] {
            let zeros = vec![0; write_bytes];
            let error = std::iter::repeat_with(|| filler.write_all(&zeros)).find_map(Result::err);
            assert_eq!(error.map(|error| error.kind()), Some(ErrorKind::StorageFull));
        }
    }

    /// Removes the filler file.
    pub fn remove_filler(&self) {
        std::fs::remove_file(self.filler_path()).expect("file exists");
    }

    /// Returns the path at which the test reaches the file `name` on this disk.
    pub fn path(&self, name: &str) -> PathBuf {
        let root = PathBuf::from(format!("/proc/{}/root", self.namespace_holder.id()));
        root.join(self.directory.strip_prefix("/").expect("an absolute path")).join(name)
    }

    fn filler_path(&self) -> PathBuf {
        self.path("filler")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // The process may already have exited, so errors are ignored.
        let _killed = self.namespace_holder.kill();
        let _status = self.namespace_holder.wait();
    }
}

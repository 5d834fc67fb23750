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

/// A tmpfs mounted in its own user and mount namespaces, which requires no privileges. It exists until
/// dropped, so its contents survive node restarts.
#[derive(Debug)]
pub struct SmallDisk {
    namespace_holder: Child,
    directory: PathBuf,
}

impl SmallDisk {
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

    fn filler_path(&self) -> PathBuf {
        let root = PathBuf::from(format!("/proc/{}/root", self.namespace_holder.id()));
        root.join(self.directory.strip_prefix("/").expect("an absolute path")).join("filler")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // The process may already have exited, so errors are ignored.
        let _killed = self.namespace_holder.kill();
        let _status = self.namespace_holder.wait();
    }
}

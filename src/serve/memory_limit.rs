//! Detects how much memory the process can use before it is killed or throttled.

use std::fs::read_to_string;
use std::path::Path;

use rustix::process::{Resource, getrlimit};

/// Headroom subtracted from rlimits, which count reserved address space. The allocator reserves this much at
/// a time.
const ADDRESS_HEADROOM: u64 = 1 << 30;

/// Returns the lowest of physical memory, the cgroup limits and the rlimits. Usage by other processes is
/// ignored.
pub(super) fn bytes() -> u64 {
    // Avoid `/proc/meminfo`, which a sandboxed service may not be able to read.
    let system = rustix::system::sysinfo();
    let physical = system.totalram.saturating_mul(system.mem_unit.into());
    let groups = read_to_string("/proc/self/cgroup").unwrap_or_default();
    let [address_space, data] = [Resource::As, Resource::Data]
        .map(|resource| Some(getrlimit(resource).current?.saturating_sub(ADDRESS_HEADROOM)));
    [cgroup_limit(&groups, Path::new("/sys/fs/cgroup")), address_space, data]
        .into_iter()
        .flatten()
        .fold(physical, u64::min)
}

/// Returns the lowest memory limit of the cgroups in `groups`, in cgroups(7) format, and of their ancestors.
fn cgroup_limit(groups: &str, root: &Path) -> Option<u64> {
    let line_limit = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let names: &[&str] = match controllers {
            "" => &["memory.max", "memory.high"],
            "memory" => &["memory.limit_in_bytes"],
            _ => return None,
        };
        let directories = Path::new(group).ancestors().map(|group| root.join(controllers).join(group));
        let files = directories.flat_map(|directory| names.iter().map(move |name| directory.join(name)));
        // An unlimited cgroup contains "max", which does not parse.
        files.filter_map(|file| read_to_string(file).ok()?.trim().parse::<u64>().ok()).min()
    };
    groups.lines().filter_map(line_limit).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            let file = root.path().join(name);
            std::fs::create_dir_all(file.parent().expect("the file has a parent")).expect("created");
            std::fs::write(file, text).expect("written");
        }
        cgroup_limit(groups, root.path())
    }

    #[test]
    fn lowest_limit_of_cgroup_and_ancestors_wins() {
        let files = [("a/b/memory.max", "max\n"), ("a/memory.max", "700\n"), ("a/c/memory.high", "500\n")];
        assert_eq!(limit("0::/a/b\n", &files), Some(700));
        assert_eq!(limit("0::/a/c\n", &files), Some(500));
        assert_eq!(limit("0::/d\n", &files), None);
    }

    #[test]
    fn container_limit_is_read_from_root() {
        assert_eq!(limit("0::/\n", &[("memory.max", "900\n")]), Some(900));
        let cgroup_v1 = "5:cpu,cpuacct:/pod\n4:memory:/pod\n";
        assert_eq!(limit(cgroup_v1, &[("memory/memory.limit_in_bytes", "800\n")]), Some(800));
    }
}

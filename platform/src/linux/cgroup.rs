//! Reads the memory limits of cgroups, versions 1 and 2.

use std::path::Path;
use std::{fs, io};

use rustix::io::Errno;

/// Returns the lowest memory limit of the listed cgroups and their ancestors. `cgroups` has the format of
/// `/proc/self/cgroup`, and `root` is where the cgroup file system is mounted.
pub(super) fn memory_limit(cgroups: &str, root: &Path) -> io::Result<Option<u64>> {
    let mut limits = Vec::new();
    for (controllers, cgroup_path) in
        cgroups.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/"))
    {
        let limit_file_names: &[&str] = match controllers {
            "" => &["memory.max", "memory.high"],
            "memory" => &["memory.limit_in_bytes"],
            _ => continue,
        };

        for group in Path::new(cgroup_path).ancestors() {
            for name in limit_file_names {
                // The limit file of an unlimited cgroup contains "max", which does not parse and is therefore
                // skipped.
                limits
                    .extend(read(&root.join(controllers).join(group).join(name))?.trim().parse::<u64>().ok());
            }

            // A container does not see its parents, such as an ECS task. Version 1 reports their limit here.
            if controllers == "memory" {
                let stat = read(&root.join(controllers).join(group).join("memory.stat"))?;
                let limit = stat.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
                limits.extend(limit.and_then(|text| text.parse::<u64>().ok()));
            }
        }
    }
    Ok(limits.into_iter().min())
}

/// Reads a file that is missing or hidden on some systems, and then counts as empty. Fails for lack of descriptors or
/// memory, so that a node under load does not take its limit for lifted.
pub(super) fn read(path: &Path) -> io::Result<String> {
    fs::read_to_string(path).or_else(|error| match Errno::from_io_error(&error) {
        Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM) => Err(error),
        _ => Ok(String::new()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_with_files(cgroups: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            let file = root.path().join(name);
            fs::create_dir_all(file.parent().expect("the file has a parent")).expect("created");
            fs::write(file, text).expect("written");
        }
        memory_limit(cgroups, root.path()).expect("readable")
    }

    #[test]
    fn lowest_limit_of_cgroup_and_ancestors_wins() {
        let files = [("a/b/memory.max", "max\n"), ("a/memory.max", "700\n"), ("a/c/memory.high", "500\n")];
        assert_eq!(limit_with_files("0::/a/b\n", &files), Some(700));
        assert_eq!(limit_with_files("0::/a/c\n", &files), Some(500));
        assert_eq!(limit_with_files("0::/d\n", &files), None);
    }

    #[test]
    fn limit_of_a_hidden_parent_counts() {
        let files = [
            ("memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory/memory.stat", "rss 5\nhierarchical_memory_limit 600\nhierarchical_memsw_limit 900\n"),
        ];
        assert_eq!(limit_with_files("4:memory:/ecs/task/container\n", &files), Some(600));
    }

    #[test]
    fn container_limit_is_read_from_root() {
        assert_eq!(limit_with_files("0::/\n", &[("memory.max", "900\n")]), Some(900));
        let cgroup_v1 = "5:cpu,cpuacct:/pod\n4:memory:/pod\n";
        assert_eq!(limit_with_files(cgroup_v1, &[("memory/memory.limit_in_bytes", "800\n")]), Some(800));
    }
}

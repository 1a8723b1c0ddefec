//! Reads the memory limit of this process's cgroup (v1 or v2).
//!
//! A limit may be on an ancestor: a pod, or a systemd slice. A cgroup v2 namespace hides the ancestors of its root.
//!
//! The page cache counts against the limit too, but can be ignored: the kernel reclaims clean pages before it kills a
//! process, and a node syncs what it writes, so no page stays dirty.

use std::path::{Path, PathBuf};

/// Returns the smallest memory limit of this process's cgroup and its ancestors; `None` if there is no limit. `groups`
/// is the text of `/proc/self/cgroup`, and `mounts` that of `/proc/self/mountinfo`.
pub(super) fn cgroup_limit_bytes(
    groups: &str,
    mounts: &str,
    read: impl Fn(&Path) -> Option<String>,
) -> Option<u64> {
    let files = mounts
        .lines()
        .flat_map(|mount| cgroup_limit_files(groups, mount));
    let limits = files.filter_map(|file| {
        let text = read(&file)?;
        // In a container under cgroup v1, only this line of `memory.stat` shows the limits of ancestor cgroups.
        let inherited = text
            .lines()
            .find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
        // The value `max` means no limit. It does not parse as a number, and so is skipped.
        inherited.unwrap_or(&text).trim().parse().ok()
    });
    limits.min()
}

/// The paths of the files that may hold this process's memory limits, under one line of `mountinfo`. Empty unless that
/// mount has the cgroup memory controller.
fn cgroup_limit_files(groups: &str, mount: &str) -> Vec<PathBuf> {
    let Some((before, after)) = mount.split_once(" - ") else {
        return Vec::new();
    };
    let before: Vec<_> = before.split(' ').collect();
    let after: Vec<_> = after.split(' ').collect();
    let (controller, names) = match after[..] {
        // Treat `memory.high` as a limit too, because above it a process without swap is throttled almost to a halt.
        ["cgroup2", ..] => ("", ["memory.max", "memory.high"]),
        ["cgroup", _, options] if options.split(',').any(|it| it == "memory") => {
            ("memory", ["memory.limit_in_bytes", "memory.stat"])
        }
        _ => return Vec::new(),
    };
    let group = groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let is_ours = controllers.split(',').any(|it| it == controller);
        is_ours.then_some(path)
    });
    let (Some(group), [_, _, _, root, point, ..]) = (group, &before[..]) else {
        return Vec::new();
    };
    let [root, point] = [root, point].map(|path| path.replace("\\040", " ").replace("\\134", "\\"));
    // Make the cgroup's path relative to the mount's root, because a container's mount begins at the container's own
    // cgroup.
    let Ok(below) = Path::new(group).strip_prefix(root) else {
        return Vec::new();
    };
    let folders = below.ancestors().map(|it| Path::new(&point).join(it));
    folders
        .flat_map(|folder| names.map(|name| folder.join(name)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CGROUP_V2_MOUNTINFO: &str =
        "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";
    const CGROUP_V1_MOUNTINFO: &str = "35 25 0:31 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n\
                      36 25 0:32 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu";
    const CGROUP_V1_CONTAINER_MOUNTINFO: &str =
        "35 25 0:31 /docker/abc /sys/fs/cgroup/memory ro master:9 - cgroup cgroup rw,memory";

    fn cgroup_limit_from_files(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        cgroup_limit_bytes(groups, mounts, |path| {
            let path = path.strip_prefix("/sys/fs/cgroup").ok()?;
            let found = files.iter().find(|(name, _)| Path::new(name) == path);
            found.map(|(_, text)| format!("{text}\n"))
        })
    }

    #[test]
    fn cgroup_v2_limit_is_the_smallest_among_ancestors() {
        assert_eq!(
            cgroup_limit_from_files("0::/", CGROUP_V2_MOUNTINFO, &[("memory.max", "100")]),
            Some(100)
        );
        assert_eq!(
            cgroup_limit_from_files("0::/", CGROUP_V2_MOUNTINFO, &[("memory.max", "max")]),
            None
        );
        let service = "0::/system.slice/ipamd.service";
        let mut files = vec![
            ("system.slice/ipamd.service/memory.max", "max"),
            ("system.slice/memory.max", "300"),
            ("user.slice/memory.max", "1"),
        ];
        assert_eq!(
            cgroup_limit_from_files(service, CGROUP_V2_MOUNTINFO, &files),
            Some(300)
        );
        files.push(("system.slice/ipamd.service/memory.high", "200"));
        assert_eq!(
            cgroup_limit_from_files(service, CGROUP_V2_MOUNTINFO, &files),
            Some(200)
        );
    }

    #[test]
    fn cgroup_v1_limit_is_read_on_a_host_and_in_a_container() {
        let groups = "5:cpu:/other\n4:memory:/docker/abc\n0::/";
        let on_host = [("memory/docker/abc/memory.limit_in_bytes", "100")];
        assert_eq!(
            cgroup_limit_from_files(groups, CGROUP_V1_MOUNTINFO, &on_host),
            Some(100)
        );
        let inside = [
            ("memory/memory.limit_in_bytes", "9223372036854771712"),
            ("memory/memory.stat", "rss 5\nhierarchical_memory_limit 70"),
        ];
        assert_eq!(
            cgroup_limit_from_files(groups, CGROUP_V1_CONTAINER_MOUNTINFO, &inside),
            Some(70)
        );
    }
}

//! Named volumes: storage that exists at a member already, and that jobs ask for by name (decision 0167).

use std::sync::Arc;

/// A volume that a member offers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Volume {
    /// The name by which jobs ask for it.
    pub name: Arc<str>,
    /// Its folder on a machine or Slurm site. Empty on a cluster.
    pub path: Arc<str>,
    /// Whether jobs can only read it.
    pub is_read_only: bool,
    /// Whether the other members that say so have the very same storage under this name.
    pub is_shared: bool,
    /// The namespaces that may use it, or [`Volume::ALL_NAMESPACES`].
    pub namespaces: Vec<Arc<str>>,
}

/// A volume that a job names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct VolumeUse {
    /// The volume's name.
    pub name: Arc<str>,
    /// The path at which containers see it. Without one, the member chooses.
    pub mount: Option<Arc<str>>,
}

/// A checkpoint folder that lies on a volume, so that nothing needs to be stored or restored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct VolumeCheckpoint {
    /// The name of the volume or claim.
    pub volume: Arc<str>,
    /// The folder's path in the first container.
    pub path: Arc<str>,
}

/// The needs of a job outside Kubernetes, on a member that offers each of its claims as a named volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ClaimDemands {
    /// Whether the claims are the job's only reason for Kubernetes.
    pub volumes_suffice: bool,
    /// Whether such a job must still run in its image.
    pub needs_image: bool,
}

impl Volume {
    /// The entry of `namespaces` that stands for all of them.
    pub const ALL_NAMESPACES: &str = "*";
    /// The most volumes of one member, and of one job.
    pub const MAX: usize = 64;
    /// The most namespaces of one volume.
    pub const NAMESPACES_MAX: usize = 256;
    /// The longest path, in bytes.
    pub const PATH_BYTES_MAX: usize = 1024;

    /// Whether the jobs of a namespace may use it.
    pub fn serves(&self, namespace: &str) -> bool {
        self.namespaces.iter().any(|own| **own == *namespace || **own == *Volume::ALL_NAMESPACES)
    }

    /// Whether a text can name a volume or a namespace.
    pub fn is_name(text: &str) -> bool {
        let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        (1..=63).contains(&text.len())
            && text.bytes().all(is_allowed)
            && !text.starts_with('-')
            && !text.ends_with('-')
    }

    /// Whether a text is an absolute path without `.` or `..`, and outside the folders that the system mounts.
    pub fn is_path(text: &str) -> bool {
        let Some(below_root) = text.strip_prefix('/') else { return false };
        let mut parts = below_root.split('/').peekable();
        let is_system = parts.peek().is_some_and(|top| ["proc", "sys"].contains(top));
        text.len() <= Volume::PATH_BYTES_MAX
            && !is_system
            && !text.contains(|character: char| character.is_control() || [':', ','].contains(&character))
            && parts.all(|part| !["", ".", ".."].contains(&part))
    }
}

impl VolumeUse {
    /// Reads a list such as `imagenet:/data,scratch`.
    ///
    /// # Errors
    /// The rule that the text breaks.
    pub fn list(text: &str) -> Result<Vec<VolumeUse>, String> {
        let mut all: Vec<VolumeUse> = Vec::new();
        for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
            let used = VolumeUse::parse(item)?;
            if all.iter().any(|other| other.name == used.name) {
                return Err(format!("names the volume {} twice", used.name));
            }
            if let Some(mount) = used.mount.as_ref().filter(|_| all.iter().any(|it| it.mount == used.mount)) {
                return Err(format!("puts two volumes at {mount}"));
            }
            if all.len() == Volume::MAX {
                return Err(format!("must name at most {} volumes", Volume::MAX));
            }
            all.push(used);
        }
        Ok(all)
    }

    fn parse(item: &str) -> Result<VolumeUse, String> {
        let (name, mount) = match item.split_once(':') {
            Some((name, mount)) => (name, Some(mount.strip_suffix('/').unwrap_or(mount))),
            None => (item, None),
        };
        if !Volume::is_name(name) {
            return Err(format!("{item:?} must be NAME or NAME:PATH, with a name from `muster volume list`"));
        }
        let is_usable = |mount: &str| Volume::is_path(mount) && mount.split('/').nth(1) != Some("muster");
        if mount.is_some_and(|mount| !is_usable(mount)) {
            return Err(format!(
                "{item:?} must end with an absolute path such as /data, without options, and outside /muster, /proc and /sys"
            ));
        }
        Ok(VolumeUse { name: name.into(), mount: mount.map(Arc::from) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_has_names_with_or_without_paths() {
        let used =
            |name: &str, mount: Option<&str>| VolumeUse { name: name.into(), mount: mount.map(Arc::from) };
        assert_eq!(VolumeUse::list("a:/data/, b,"), Ok(vec![used("a", Some("/data")), used("b", None)]));
    }

    #[test]
    fn a_bad_list_is_refused_with_its_reason() {
        let cases = [
            ("./data:/data", "must be NAME or NAME:PATH"),
            ("Data", "must be NAME or NAME:PATH"),
            ("a:data", "an absolute path"),
            ("a:/", "an absolute path"),
            ("a:/data:ro", "without options"),
            ("a:/data/../etc", "an absolute path"),
            ("a:/muster/work", "outside /muster"),
            ("a:/proc/1", "outside /muster"),
            ("a,a:/data", "the volume a twice"),
            ("a:/data,b:/data/", "two volumes at /data"),
        ];
        for (text, words) in cases {
            assert!(VolumeUse::list(text).is_err_and(|rule| rule.contains(words)), "{text}");
        }
    }
}

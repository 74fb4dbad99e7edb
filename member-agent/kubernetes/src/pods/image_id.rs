//! Reads an image's digest from the status of a container.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use muster_model::ImageKey;

/// The name comes from the Pod's spec, because the status may have any name under which the Node knows the image.
pub fn of_container(pod: &Pod, status: &ContainerStatus) -> Option<String> {
    let spec = pod.spec.as_ref()?;
    let mut containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    digest(containers.find(|it| it.name == status.name)?.image.as_ref()?, &status.image_id)
}

/// Returns the digest in an `imageID`, if the image's repository has it.
///
/// An image that was loaded onto the Node has only the digest of its settings, or one in a repository that the runtime has made
/// up. No registry would serve either.
fn digest(image: &str, image_id: &str) -> Option<String> {
    let (repository, digest) = image_id.trim_start_matches("docker-pullable://").split_once('@')?;
    let is_same = ImageKey::of(repository) == ImageKey::of(repository_of(image));
    is_same.then(|| digest.to_owned())
}

fn repository_of(image: &str) -> &str {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    match name.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => repository,
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_digests_that_can_be_pulled_are_reported() {
        for (image, id, want) in [
            ("docker.io/library/python:3", "docker.io/library/python@sha256:1", Some("sha256:1")),
            ("python:3", "docker-pullable://python@sha256:1", Some("sha256:1")),
            ("lab:5000/train", "lab:5000/train@sha256:1", Some("sha256:1")),
            ("lab:5000/train:1@sha256:1", "lab:5000/train@sha256:1", Some("sha256:1")),
            ("train:1", "docker.io/library/import-2026-01-01@sha256:1", None),
            ("train:1", "sha256:2", None),
            ("train:1", "", None),
        ] {
            assert_eq!(digest(image, id).as_deref(), want, "{image} with {id}");
        }
    }
}

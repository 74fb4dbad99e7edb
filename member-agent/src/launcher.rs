//! Prepares the pods of a gang whose first pod runs a launcher such as `mpirun` (decision 0172).

use std::sync::Arc;

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_backend::PodSpec;
use muster_backend::documents::{DocumentKind, PodDocument};
use muster_model::variable;
use muster_pod::{TemplateMut, push};
use serde_json::{Value, json};

/// Starts the command through the pod's copy of `muster`. A setup script may have replaced `PATH`.
const THROUGH_MUSTER: &str = r#"exec "${MUSTER_BIN:?the member has not given this pod muster, which a launcher needs}/muster" launcher run "$@""#;

/// The source of the keys by which the pods of an attempt know each other.
///
/// They are derived from the member's own key, so a restarted agent gives a late pod the key of the earlier ones.
#[derive(Clone)]
pub(crate) struct LauncherKeys(Arc<hmac::Key>);

impl LauncherKeys {
    pub(crate) fn new(member_key: &str) -> LauncherKeys {
        LauncherKeys(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, member_key.as_bytes())))
    }

    /// Gives a pod with a launcher the key of its attempt. It travels as a Secret, so that no Pod or file shows it.
    pub(crate) fn add_to(&self, pod: &mut PodSpec) {
        if !pod.view().has_launcher() {
            return;
        }
        let (uid, epoch) = (&pod.identity.job_uid, &pod.identity.epoch);
        let key = URL_SAFE_NO_PAD.encode(hmac::sign(&self.0, format!("launcher {uid} {epoch}").as_bytes()));
        let name = format!("muster-launcher-{epoch}");
        let source = json!({"secretKeyRef": {"name": name, "key": variable::LAUNCHER_KEY}});
        let data = [(variable::LAUNCHER_KEY.to_owned(), key.into())].into();
        pod.documents.add(PodDocument { kind: DocumentKind::Secret, name, data });
        if let Some(program) = TemplateMut(&mut pod.template).program() {
            push(program, "env", json!({"name": variable::LAUNCHER_KEY, "valueFrom": source}));
        }
    }
}

/// Puts `muster launcher run` before the command of a pod with a launcher. A launcher starts one process for each GPU.
pub(crate) fn wrap_command(template: &mut Value, gpus: usize) -> Result<(), &'static str> {
    if !muster_pod::Template::new(template).has_launcher() {
        return Ok(());
    }
    let command =
        TemplateMut(template).program().and_then(|program| program.get_mut("command")?.as_array_mut());
    let command = command.filter(|words| !words.is_empty());
    let command =
        command.ok_or("containers[0].command: a launcher needs one, because the image's own is unknown")?;
    let slots = gpus.max(1).to_string();
    command.splice(0..0, ["/bin/sh", "-c", THROUGH_MUSTER, "launcher", &slots].map(Value::from));
    Ok(())
}

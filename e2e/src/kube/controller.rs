//! Setup for controllers that run outside their cluster: CRDs, objects, settings and certificate files.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::Handle;
use super::certificates::Certificates;
use crate::bench::Endpoint;
use crate::bench::process::{Server, free_port};
use crate::local::until_within;

const REGISTRATIONS: &str = "/apis/admissionregistration.k8s.io/v1";
/// Timeout for each setup step.
const PATIENCE: Duration = Duration::from_secs(120);
/// Default folder of webhook certificates, for controllers that cannot be given another.
const FOLDER: &str = "/tmp/k8s-webhook-server";

/// Creates an object unless it exists from an earlier start.
pub(super) async fn ensure(api: &Endpoint, path: &str, object: &Value) -> anyhow::Result<()> {
    until_within(PATIENCE, "its kind to be served again", || async {
        match api.post(path, object).await {
            // The CRDs are briefly unavailable after the controller injects its certificate into them.
            Err(error) if error.to_string().contains("ServiceUnavailable") => None,
            Err(error) if !error.to_string().contains("AlreadyExists") => Some(Err(error)),
            _ => Some(Ok(())),
        }
    })
    .await
}

/// Creates a CRD and waits until discovery lists it.
pub(super) async fn define(api: &Endpoint, definition: &Value) -> anyhow::Result<()> {
    ensure(api, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition).await?;
    let spec = &definition["spec"];
    let text = |value: &Value| value.as_str().map(str::to_owned).context("a definition has names");
    let group = format!("/apis/{}/{}", text(&spec["group"])?, text(&spec["versions"][0]["name"])?);
    until_within(PATIENCE, "a kind to be served", || async {
        let served = api.get(&group).await.ok()?;
        let mut kinds = served["resources"].as_array()?.iter();
        kinds.any(|kind| kind["name"] == spec["names"]["plural"]).then_some(())
    })
    .await;
    Ok(())
}

/// Creates all CRDs in a folder.
pub(super) async fn define_all(api: &Endpoint, folder: &Path) -> anyhow::Result<()> {
    for file in std::fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        define(api, &serde_saphyr::from_str(&std::fs::read_to_string(file?.path())?)?).await?;
    }
    Ok(())
}

/// Starts a controller with a configuration file: `settings`, plus no leader election and loopback addresses for
/// metrics and health. Writes its files to `folder`.
pub(super) fn start(
    program: &Path,
    cluster: &Handle,
    folder: &Path,
    mut settings: Value,
) -> anyhow::Result<Server> {
    let local = || anyhow::Ok(format!("127.0.0.1:{}", free_port()?));
    settings["kind"] = json!("Configuration");
    settings["leaderElection"] = json!({"leaderElect": false});
    settings["metrics"] = json!({"bindAddress": local()?});
    settings["health"] = json!({"healthProbeBindAddress": local()?});
    let name = program.file_name().unwrap_or_default();
    let file = |kind: &str| folder.join(name).with_extension(kind);
    std::fs::write(file("json"), settings.to_string())?;
    let arguments = [
        format!("--config={}", file("json").display()),
        format!("--kubeconfig={}", cluster.file("kubeconfig").display()),
    ];
    Server::start(program, &arguments, &file("log"))
}

/// Waits until a controller has stored its certificate in its Secret, then writes it to files.
pub(super) async fn mount(api: &Endpoint, secret: &str, folder: &Path) -> anyhow::Result<()> {
    let made = until_within(PATIENCE, "a controller to make its certificate", || async {
        let secret = api.get(secret).await.ok()?;
        secret["data"].as_object().filter(|files| files.contains_key("tls.crt")).cloned()
    })
    .await;
    for (name, content) in made {
        std::fs::write(folder.join(name), BASE64_STANDARD.decode(content.as_str().unwrap_or_default())?)?;
    }
    Ok(())
}

/// The endpoint of a controller's admission webhooks.
pub(super) struct Webhooks {
    address: String,
    port: u16,
    authority: String,
    folder: PathBuf,
}

/// The objects that an admission webhook applies to.
pub(super) struct Asked<'a> {
    /// API version, as `GROUP/VERSION`.
    pub(super) api: &'a str,
    pub(super) kind: &'a str,
    pub(super) plural: &'a str,
    /// Restricts the webhook to objects with this label.
    pub(super) label: Option<&'a str>,
}

impl Webhooks {
    /// Picks a port and generates the serving certificate in `folder`.
    pub(super) fn new(cluster: &Handle, folder: &Path) -> anyhow::Result<Webhooks> {
        let (address, port) = (cluster.our_address(), free_port()?);
        let certificates = Certificates::make(folder, &address)?;
        for kind in ["crt", "key"] {
            std::fs::copy(certificates.file(&format!("server.{kind}")), folder.join(format!("tls.{kind}")))?;
        }
        let authority = BASE64_STANDARD.encode(std::fs::read(certificates.file("ca.crt"))?);
        Ok(Webhooks { address, port, authority, folder: folder.to_owned() })
    }

    /// Returns the webhook section of a controller's configuration.
    pub(super) fn options(&self) -> Value {
        json!({"host": self.address, "port": self.port, "certDir": self.folder})
    }

    /// Registers the mutating and validating webhooks.
    pub(super) async fn ask(&self, api: &Endpoint, asked: &Asked<'_>) -> anyhow::Result<()> {
        let (group, version) = asked.api.rsplit_once('/').unwrap_or(("", asked.api));
        let (kind, mut selector) = (asked.kind.to_lowercase(), json!({}));
        if let Some(label) = asked.label {
            selector = json!({"matchExpressions": [{"key": label, "operator": "Exists"}]});
        }
        for (verb, registry, operations) in
            [("mutate", "Mutating", &["CREATE"][..]), ("validate", "Validating", &["CREATE", "UPDATE"])]
        {
            let path = format!("{verb}-{}-{version}-{kind}", group.replace('.', "-"));
            let webhook = json!({
                "name": format!("{kind}.kb.io"), "sideEffects": "None", "admissionReviewVersions": ["v1"],
                "clientConfig": {
                    "url": format!("https://{}:{}/{path}", self.address, self.port), "caBundle": self.authority,
                },
                "objectSelector": selector,
                "rules": [{
                    "apiGroups": [group], "apiVersions": [version], "operations": operations,
                    "resources": [asked.plural],
                }],
            });
            let configuration = json!({
                "apiVersion": "admissionregistration.k8s.io/v1", "kind": format!("{registry}WebhookConfiguration"),
                "metadata": {"name": asked.plural}, "webhooks": [webhook],
            });
            let configurations = format!("{}webhookconfigurations", registry.to_lowercase());
            ensure(api, &format!("{REGISTRATIONS}/{configurations}"), &configuration).await?;
        }
        Ok(())
    }

    /// Unregisters the webhooks; unanswered, they would make the cluster reject all matching objects.
    pub(super) async fn forget(api: &Endpoint, asked: &Asked<'_>) -> anyhow::Result<()> {
        for registry in ["mutating", "validating"] {
            api.delete(&format!("{REGISTRATIONS}/{registry}webhookconfigurations/{}", asked.plural)).await?;
        }
        Ok(())
    }
}

/// Webhook certificate files in the default folder, for one controller at a time. Deleted on drop.
pub(super) struct WebhookFiles(PathBuf);

impl WebhookFiles {
    /// Creates the folder, without certificates.
    pub(super) fn new() -> std::io::Result<WebhookFiles> {
        let files = WebhookFiles(Path::new(FOLDER).join("serving-certs"));
        std::fs::create_dir_all(&files.0)?;
        Ok(files)
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for WebhookFiles {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(FOLDER);
    }
}

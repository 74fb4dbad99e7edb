//! Makes one object on the hub equal to that of a file, or deletes it.

use http::{Method, StatusCode};
use muster_api::url::with_query;
use serde_json::{Value, json};

use super::fields;
use super::objects::{Id, is_built_in, is_deleted};
use crate::client::{Api, Reply};
use crate::exit::Failure;
use crate::verbs::print::screen;
use crate::verbs::requests::kinds::ServedKind;
use crate::verbs::requests::{batch, merge, warnings};

/// A larger document is not copied into an annotation, because all annotations together may have 256 KiB.
const LAST_APPLIED_MAX_BYTES: usize = 128 << 10;
/// The most changed fields that are printed for one object.
const DIFFERENCES_MAX: usize = 20;

/// Sends the writes of one object. Its public methods return the text to print.
#[derive(Clone, Copy)]
pub(super) struct Writer<'a> {
    pub api: &'a Api,
    pub kind: &'a ServedKind,
    pub id: &'a Id,
    pub is_dry_run: bool,
}

impl Writer<'_> {
    pub async fn make_equal(self, wanted: &Value) -> Result<String, Failure> {
        let found = self.api.request(Method::GET, &self.path(), None).await?;
        let stored = (found.status != StatusCode::NOT_FOUND).then(|| found.json()).transpose()?;
        let Some(stored) = stored.filter(|stored| !is_built_in(stored)) else {
            let reply = self.create(wanted).await?;
            // The files have every namespace, but a dry run creates none.
            if !self.is_dry_run || missing_namespace(&reply).is_none() {
                accepted(&reply)?;
            }
            return Ok(self.line("created"));
        };
        if is_deleted(&stored) {
            return Err(Failure::negative("it is being deleted; apply the files again once it is gone"));
        }
        let digest = &stored["spec"]["digest"];
        if self.id.kind == "Dataset" && !digest.is_null() && *digest != wanted["spec"]["digest"] {
            let reason =
                "spec.digest: the hub has other data under this name; remove the Dataset from the files";
            return Err(Failure::negative(reason));
        }
        let immutable = fields::immutable_differences(wanted, &stored);
        if immutable.is_empty() {
            return self.update(wanted, &stored).await;
        }
        Ok(self.replace(wanted, &stored).await? + &indented(&immutable))
    }

    pub async fn delete(self, stored: &Value) -> Result<String, Failure> {
        // A job or Secret may name the object as its owner, and must not go with it.
        let mut options =
            json!({"propagationPolicy": "Orphan", "preconditions": {"uid": stored["metadata"]["uid"]}});
        if self.is_dry_run {
            options["dryRun"] = json!(["All"]);
        }
        let path = with_query(&self.path(), [("dryRun", self.is_dry_run.then(|| "All".to_owned()))]);
        let reply = self.api.request(Method::DELETE, &path, Some(&options)).await?;
        if reply.status != StatusCode::NOT_FOUND {
            accepted(&reply)?;
        }
        Ok(self.line("pruned"))
    }

    async fn update(self, wanted: &Value, stored: &Value) -> Result<String, Failure> {
        let mut patch = fields::exact_patch(wanted, stored);
        if patch == json!({}) {
            return Ok(self.line("unchanged"));
        }
        patch["metadata"]["annotations"][merge::LAST_APPLIED] = json!(last_applied(wanted));
        // The patch also removes the defaults that the file omits, and only the hub knows which of them come back.
        let mut reply = self.dry().send(Method::PATCH, &self.path(), &patch).await?;
        let differences = fields::differences(&fields::plain(stored), &fields::plain(&reply.json()?), "");
        if differences.is_empty() {
            return Ok(self.line("unchanged"));
        }
        if !self.is_dry_run {
            reply = self.send(Method::PATCH, &self.path(), &patch).await?;
        }
        accepted(&reply)?;
        Ok(self.line("configured") + &indented(&differences))
    }

    async fn replace(self, wanted: &Value, stored: &Value) -> Result<String, Failure> {
        // The hub checks the name last, so a conflict means that the new object is valid.
        let trial = self.dry().create(wanted).await?;
        if trial.status != StatusCode::CONFLICT {
            trial.json()?;
        }
        self.delete(stored).await?;
        if !self.is_dry_run {
            let created = self.create(wanted).await.and_then(|reply| accepted(&reply));
            created
                .map_err(|failure| failure.advised("the old object is deleted, so apply the files again"))?;
        }
        Ok(self.line("replaced"))
    }

    async fn create(self, wanted: &Value) -> Result<Reply, Failure> {
        let mut object = fields::plain(wanted);
        if let Some(text) = last_applied(wanted) {
            object = merge::annotated(&object, &text);
        }
        self.send(Method::POST, &self.kind.collection(Some(&self.id.namespace)), &object).await
    }

    async fn send(self, method: Method, path: &str, body: &Value) -> Result<Reply, Failure> {
        let request = batch::request(&method, with_options(path, self.is_dry_run), Some(body));
        Ok(batch::send(self.api, vec![request]).await?.remove(0))
    }

    fn dry(self) -> Self {
        Writer { is_dry_run: true, ..self }
    }

    fn path(self) -> String {
        self.kind.object(&self.id.namespace, &self.id.name)
    }

    fn line(self, verb: &str) -> String {
        let Id { namespace, name, .. } = self.id;
        let colon = if namespace.is_empty() { "" } else { ": " };
        let note = if self.is_dry_run { " (dry run)" } else { "" };
        format!("{namespace}{colon}{}/{} {verb}{note}\n", self.kind.qualified(), screen::harmless(name))
    }
}

/// Adds the query with which `muster apply` writes.
pub fn with_options(path: &str, is_dry_run: bool) -> String {
    let options = [
        ("fieldManager", Some("muster".to_owned())),
        ("fieldValidation", Some("Strict".to_owned())),
        ("dryRun", is_dry_run.then(|| "All".to_owned())),
    ];
    with_query(path, options)
}

/// Returns the namespace for lack of which the hub has refused a new object. It checks the object's fields first.
pub fn missing_namespace(reply: &Reply) -> Option<String> {
    if reply.status != StatusCode::NOT_FOUND {
        return None;
    }
    let status: Value = serde_json::from_slice(&reply.body).ok()?;
    let details = &status["details"];
    details["name"].as_str().filter(|_| details["kind"] == "namespaces").map(str::to_owned)
}

/// Returns the annotation from which a later apply without `--prune`, or kubectl, continues.
fn last_applied(wanted: &Value) -> Option<String> {
    Some(merge::last_applied_text(wanted)).filter(|text| text.len() <= LAST_APPLIED_MAX_BYTES)
}

fn indented(differences: &[String]) -> String {
    let mut text = String::new();
    for difference in differences.iter().take(DIFFERENCES_MAX) {
        text += &format!("  {}\n", screen::harmless(difference));
    }
    if differences.len() > DIFFERENCES_MAX {
        text += &format!("  and {} more\n", differences.len() - DIFFERENCES_MAX);
    }
    text
}

fn accepted(reply: &Reply) -> Result<(), Failure> {
    warnings::print(reply);
    reply.json().map(drop)
}

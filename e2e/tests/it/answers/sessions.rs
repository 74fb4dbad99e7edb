//! The console's login.

use http::Method;
use serde_json::json;

use super::recorder::Recorder;

#[tokio::test(flavor = "multi_thread")]
async fn answers_about_sessions_keep_their_fields() {
    let mut recorder = Recorder::start(1);
    let made = recorder.post("logincodes", &json!({})).await;
    recorder.post("session", &json!({"code": made["code"]})).await;
    recorder.get("session").await;
    recorder.send(&Method::DELETE, "/muster/v1/session", None).await;
    recorder.finish("sessions");
}

//! Templates, and the review of a manifest.

use http::Method;
use serde_json::json;

use super::site::{Site, column, entry, suspended};

#[tokio::test(flavor = "multi_thread")]
async fn a_review_stores_nothing_and_shows_problems_and_changes() {
    let site = Site::start(1);
    let ada = site.team("lab", "ada").await;
    let ours = json!({"metadata": {"name": "sweep", "labels": {"muster.sh/template": "true"}}, "data": {"manifest": "# Ours\nkind: Job"}});
    ada.post("/api/v1/namespaces/lab/configmaps", &ours).await;
    let templates = ada.view("namespaces/lab/templates").await["templates"].take();
    assert_eq!(column(&templates, "source"), ["built-in", "built-in", "lab", "built-in"]);
    assert_eq!(entry(&templates, "name", "sweep")["description"], "Ours");
    for template in templates.as_array().unwrap().iter().filter(|template| template["source"] == "built-in") {
        let review = ada.review("lab", template["manifest"].as_str().unwrap()).await;
        assert!(
            review["objects"][0]["isJob"] == true && review["objects"][0]["problem"].is_null(),
            "{review}"
        );
    }
    assert_eq!(ada.view("jobs").await["total"], 0);

    let mut train = suspended("train", 1);
    let secret = |value: &str| json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key"}, "stringData": {"a": value}});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"generateName": "p-"}, "spec": train["spec"]["template"]["spec"]});
    for object in
        ada.review("lab", &format!("{train}\n{}\n{pod}", secret("old"))).await["objects"].as_array().unwrap()
    {
        assert_eq!(object["exists"], false);
        ada.send(&object["request"]).await;
    }
    train["spec"]["activeDeadlineSeconds"] = json!(60);
    let changed = ada.review("lab", &format!("{train}\n{}", secret("new"))).await["objects"].take();
    assert_eq!(
        changed[0]["changes"],
        json!([{"field": "spec.activeDeadlineSeconds", "from": null, "to": "60"}])
    );
    assert_eq!(
        changed[1]["changes"],
        json!([{"field": "data.a", "from": "\"(hidden)\"", "to": "\"(hidden)\""}])
    );
    ada.send(&changed[0]["request"]).await;
    assert_eq!(ada.review("lab", &train.to_string()).await["objects"][0]["changes"], json!([]));

    train["spec"]["template"]["spec"]["containers"][0]["image"] = json!("other");
    for (text, words) in [
        (train.to_string().as_str(), "immutable"),
        ("{apiVersion: batch/v1, kind: Job, metadata: {name: <b>}}", "metadata.name"),
        ("{apiVersion: batch/v1, kind: Job, metadata: 7}", "metadata"),
        ("{apiVersion: v1, kind: Namespace, metadata: {name: mine}}", "cannot create"),
        ("{apiVersion: v1, kind: Teapot}", "stores no Teapot"),
    ] {
        let object = ada.review("lab", text).await["objects"][0].take();
        assert!(object["request"].is_null() && object["problem"].to_string().contains(words), "{object}");
    }
    let too_many = "---\n{apiVersion: v1, kind: Secret}\n".repeat(101);
    for (text, words) in [
        ("", "no objects"),
        ("a: [", "text: "),
        ("a: b", "apiVersion: missing"),
        (too_many.as_str(), "at most 100"),
    ] {
        let body = json!({"text": text});
        let (code, status) =
            ada.ask(Method::POST, "/muster/v1/namespaces/lab/manifestreviews", Some(&body)).await;
        assert!(code == 400 && status["message"].to_string().contains(words), "{status}");
    }
}

//! The routes that show the use of GPUs.

use serde_json::json;

use super::world::World;

#[tokio::test]
async fn a_job_without_gpus_has_no_use() {
    let world = World::new().await;
    world.make_job("held").await;
    let held = world.get("/muster/v1/namespaces/default/jobs/held/use").await.json();
    assert_eq!(held["gpus"]["percent"], json!(null), "{held}");
    assert_eq!(held["devices"], json!([]));
    assert_eq!(world.get("/muster/v1/use").await.json()["jobs"], json!([]));
    assert_eq!(world.get("/muster/v1/namespaces/default/jobs/none/use").await.code, 404);
}

#[tokio::test]
async fn a_wrong_cost_query_names_its_field() {
    let world = World::new().await;
    for (query, message) in [
        ("per=week", "per: \"week\" is not known; use hour or day"),
        ("only=ada", "only: \"ada\" names no row"),
        ("only=team%3Dvision", "only: \"team\" is not known"),
    ] {
        let answer = world.get(&format!("/muster/v1/cost?{query}")).await;
        assert!(answer.code == 400 && answer.text("/message").starts_with(message), "{answer:?}");
    }
}

//! The session with `llama-server` on a cluster of spot machines. A process member takes over after the notice.

use muster_e2e::kube::{clusters, import_environment};
use muster_e2e::local::muster_exe;
use muster_e2e::tools::{self, Tool};
use serde_json::json;

use super::world::{CLUSTER, LAB, World};
use crate::daily::Desk;
use crate::kube::TURN;
use crate::language_models::variables;

#[tokio::test(flavor = "multi_thread")]
async fn no_stream_of_llama_server_fails_on_a_cluster() {
    let Some(clusters) = clusters() else { return };
    let wanted = [Tool::Kubectl134, Tool::SeaweedFs, Tool::Serving, Tool::SmolLm];
    let Some([kubectl, _weed, python, model]) = tools::or_skip(wanted) else { return };
    let _alone = TURN.lock().await;
    let image =
        import_environment(&clusters[0], &python.with_file_name("serving-environment")).expect("an image");
    let _route = clusters[0].route_pods_outside();
    let world = World::start(clusters[0].clone(), kubectl.clone(), json!({}));
    let _agents = tokio::join!(world.join_lab(), world.join_cluster_with(json!({"priceClass": "spot"})));

    let mut variables = variables(&python, &model);
    variables.extend([("IMAGE", image), ("REGION", CLUSTER.to_owned()), ("REFUGE", LAB.to_owned())]);
    let desk = Desk { federation: &world.federation, muster: &muster_exe(), kubectl: &kubectl, variables };
    assert!(desk.run("llama").await.is_ok());
}

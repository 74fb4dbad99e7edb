//! The sessions of `e2e/shell/daily` with real model servers and clients, on process members. Only `--full` runs them.

use std::path::Path;

use muster_e2e::local::{Federation, muster_exe};
use muster_e2e::tools::{self, Tool};

use crate::daily::{Desk, options_for};

/// Returns the variables that name the programs and the model.
pub fn variables(python: &Path, model: &Path) -> Vec<(&'static str, String)> {
    let programs = python.with_file_name("serving-environment/bin");
    let weights = model.with_file_name("smollm-gguf");
    vec![("TOOLS", programs.display().to_string()), ("WEIGHTS", weights.display().to_string())]
}

async fn passes(session: &str) {
    passes_with(session, Vec::new()).await;
}

async fn passes_with_runtimes(session: &str) {
    let Some([vllm, workbench]) = tools::or_skip([Tool::Vllm, Tool::Workbench]) else { return };
    let programs = |python: &Path| format!("{}-environment/bin", python.display());
    passes_with(session, vec![("VLLM", programs(&vllm)), ("WORKBENCH", programs(&workbench))]).await;
}

async fn passes_with(session: &str, further: Vec<(&'static str, String)>) {
    let Some([kubectl, python, model]) = tools::or_skip([Tool::Kubectl134, Tool::Serving, Tool::SmolLm])
    else {
        return;
    };
    let federation = Federation::start(&options_for(session));
    let mut variables = variables(&python, &model);
    variables.extend(further);
    let places = [("IMAGE", "none"), ("REGION", "aws-use1-spot"), ("REFUGE", "onprem-berlin")];
    variables.extend(places.map(|(name, value)| (name, value.to_owned())));
    let desk = Desk { federation: &federation, muster: &muster_exe(), kubectl: &kubectl, variables };
    assert!(desk.run(session).await.is_ok());
}

#[tokio::test]
async fn clients_and_a_browser_cannot_tell_the_gateway_from_llama_server() {
    if tools::or_skip([Tool::ModelClients]).is_some() {
        passes("same_answers").await;
    }
}

#[tokio::test]
async fn no_stream_of_llama_server_fails_while_replicas_change_or_wake() {
    passes("llama").await;
}

#[tokio::test]
async fn a_failing_replica_is_replaced_and_a_lost_site_fails_no_request() {
    passes("replicas:long").await;
}

#[tokio::test]
async fn a_model_from_hugging_face_answers() {
    passes("language_model").await;
}

#[tokio::test]
async fn kserves_sklearn_sample_runs_with_a_transformer() {
    passes("sklearn_sample").await;
}

#[tokio::test]
async fn the_pinned_vllm_accepts_each_generated_command() {
    passes_with_runtimes("vllm_commands").await;
}

#[tokio::test]
async fn vllm_answers_on_cpus_with_an_adapter() {
    passes_with_runtimes("vllm_cpu").await;
}

#[tokio::test]
async fn imports_from_mlflow_are_served() {
    passes_with_runtimes("mlflow_models").await;
}

#[tokio::test]
async fn jobs_fetch_weights_without_the_client() {
    passes("weights").await;
}

//! Does the cluster's part of the hub's tasks: orders of Nodes, and the clean-up before the member is removed.

use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim};
use kube::ResourceExt;
use kube::api::{Api, DeleteParams, ListParams};
use muster_model::label::OWNER;
use muster_proto::federation::pb::member_task::Task;
use muster_proto::federation::pb::{NodeOrders, TaskResult};

use crate::api::calls::within;
use crate::autoscaling::placeholders::Placeholders;
use crate::files::cache;
use crate::inner::Inner;

impl Inner {
    pub(crate) async fn run_task(&self, task: Task) -> anyhow::Result<TaskResult> {
        let namespace = self.inventory.first_namespace();
        let placeholders = Placeholders { calls: &self.calls, owner: &self.owner, namespace };
        match task {
            Task::Orders(orders) => {
                self.inventory.await_orders(&orders.wanted);
                Ok(placeholders.follow(&orders).await?)
            }
            Task::NodePools(_) => {
                let node_pools = self.calls.node_pools().await?;
                Ok(TaskResult { node_pools, ..TaskResult::default() })
            }
            Task::CleanUp(request) => {
                self.inventory.await_orders(&[]);
                placeholders.follow(&NodeOrders::default()).await?;
                let leftovers = self.clean_up(&request.namespaces).await?;
                Ok(TaskResult { leftovers, ..TaskResult::default() })
            }
        }
    }

    /// Deletes the copied objects and the teams' caches, and names what stays.
    async fn clean_up(&self, namespaces: &[String]) -> anyhow::Result<Vec<String>> {
        if let Some(object) = self.documents.collect_all().await.first() {
            anyhow::bail!("{:?} {}/{} cannot be deleted", object.kind, object.namespace, object.name);
        }
        let mut leftovers = Vec::new();
        let all = Api::<Namespace>::all(self.calls.client.clone());
        for name in namespaces {
            let Some(namespace) = within(all.get_opt(name)).await? else { continue };
            if namespace.labels().get(OWNER) == Some(&self.owner) {
                leftovers.push(format!("Namespace {name}, which others may use"));
            }
            leftovers.extend(self.clean_claims(name).await?);
        }
        Ok(leftovers)
    }

    async fn clean_claims(&self, namespace: &str) -> anyhow::Result<Vec<String>> {
        let claims = Api::<PersistentVolumeClaim>::namespaced(self.calls.client.clone(), namespace);
        let selector = ListParams::default().labels(&format!("{OWNER}={}", self.owner));
        let ours = match within(claims.list(&selector)).await {
            Err(error) if error.is_forbidden() => {
                return Ok(vec![format!("any volume claims in {namespace}, which the agent may not list")]);
            }
            listed => listed?,
        };
        let mut leftovers = Vec::new();
        for name in ours.iter().map(ResourceExt::name_any) {
            if name == cache::NAME {
                within(claims.delete(&name, &DeleteParams::default())).await?;
            } else {
                leftovers.push(format!("PersistentVolumeClaim {namespace}/{name}, with a team's data"));
            }
        }
        Ok(leftovers)
    }
}

//! Behavior that needs several Nodes: a pod that loses its Node gets another while the rest of its job keeps running, a
//! gang moves as a whole, pods stay in one rack, and GPU requests match the vendor.
//!
//! Memory requests are sized so that each Node fits one pod, which determines the placement.

use muster_e2e::kube::device_plugin::{ALLOCATED, OTHER_RESOURCE, RESOURCE};
use muster_e2e::kube::{Handle, RACK, TAINT};
use muster_e2e::local::{muster_exe, until_within};
use serde_json::{Value, json};
use tokio::process::Command;

use super::{LASTS, PATIENCE, World};

pub(super) async fn all(world: &World) {
    let cluster = world.clusters.last().expect("there are clusters");
    let spare = cluster.spare();
    let has = ["get", "node", &*spare, "-o", "jsonpath={.status.allocatable.memory}"];
    let memory: u64 = world.on(cluster, &has).await.trim_end_matches("Ki").parse().expect("a number of KiB");
    let nodes = TwoNodes { world, cluster, memory };
    nodes.a_pod_gets_another_node_while_others_run().await;
    nodes.a_gang_leaves_when_it_loses_one_node().await;
    nodes.pods_share_a_rack_where_they_must().await;
    nodes.gpus_are_of_the_vendor_that_is_asked_for().await;
}

struct TwoNodes<'a> {
    world: &'a World,
    cluster: &'a Handle,
    /// Allocatable memory per Node, in KiB.
    memory: u64,
}

impl TwoNodes<'_> {
    /// Returns a job with two pods that each request `percent` of a Node's memory.
    fn job(&self, name: &str, percent: u64) -> Value {
        let mut job = self.world.job_on(name, "echo began; sleep 600", self.cluster);
        (job["spec"]["parallelism"], job["spec"]["completions"]) = (json!(2), json!(2));
        job["metadata"]["annotations"]["muster.sh/gang"] = json!("true");
        self.on_both(&mut job["spec"]["template"]["spec"], percent);
        job
    }

    fn on_both(&self, pod: &mut Value, percent: u64) {
        let memory = format!("{}Ki", self.memory / 100 * percent);
        pod["containers"][0]["resources"] = json!({"requests": {"cpu": "10m", "memory": memory}});
        pod["tolerations"] = json!([{"key": TAINT, "operator": "Exists"}]);
        pod["terminationGracePeriodSeconds"] = json!(1);
    }

    /// The uids of a job's live Pods and their Nodes, by Node.
    async fn pods(&self, job: &str) -> Vec<(String, String)> {
        let found = self.world.pods_on(self.cluster, job).await;
        let runs = found.iter().filter(|pod| {
            pod["status"]["phase"] == "Running" && pod["metadata"]["deletionTimestamp"].is_null()
        });
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let mut pods: Vec<_> =
            runs.map(|pod| (text(&pod["spec"]["nodeName"]), text(&pod["metadata"]["uid"]))).collect();
        pods.sort();
        pods
    }

    async fn until_on(&self, job: &str, nodes: [String; 2]) -> Vec<(String, String)> {
        until_within(PATIENCE, &format!("{job} to run on {nodes:?}"), || async {
            let pods = self.pods(job).await;
            pods.iter().map(|(node, _)| node).eq(&nodes).then_some(pods)
        })
        .await
    }

    async fn a_pod_gets_another_node_while_others_run(&self) {
        let Self { world, cluster, .. } = self;
        let both = || [cluster.node(), cluster.spare()];
        let kubectl = &world.kubectl;
        kubectl.ok_with("apply -f -", self.job("before", 60)).await;
        self.until_on("before", both()).await;
        kubectl.ok_with("apply -f -", self.job("halved", 30)).await;
        let first = self.until_on("halved", both()).await;
        kubectl.ok("delete job before --timeout=50s").await;

        let opened = world.at_end(cluster, &["uncordon", &cluster.spare()]);
        let its_own = ["--force", "--ignore-daemonsets", "--pod-selector=job-name=halved", "--timeout=60s"];
        world.on(cluster, &[&["drain", &*cluster.spare()], &its_own[..]].concat()).await;
        let now = self.until_on("halved", [cluster.node(), cluster.node()]).await;
        assert!(now.contains(&first[0]), "the other pod ran on: {first:?}, {now:?}");
        assert_eq!(world.runs("halved").await, 1, "one attempt");
        let events = kubectl.ok("events --for job/halved").await;
        assert!(events.contains("OtherNodes"), "{events}");
        kubectl.ok("delete job halved --timeout=50s").await;
        drop(opened);
    }

    async fn a_gang_leaves_when_it_loses_one_node(&self) {
        let Self { world, cluster, .. } = self;
        let kubectl = &world.kubectl;
        let replicas = |script: &str| {
            let container =
                json!({"name": "pytorch", "image": super::IMAGE, "command": ["sh", "-c", script]});
            let mut pod = json!({"containers": [container]});
            self.on_both(&mut pod, 60);
            json!({"restartPolicy": "OnFailure", "template": {"spec": pod}})
        };
        let region =
            json!({"clusterSelector": {"matchLabels": {"topology.kubernetes.io/region": cluster.name}}});
        let training = json!({
            "apiVersion": "kubeflow.org/v1", "kind": "PyTorchJob",
            "metadata": {"name": "bereaved", "annotations": {"muster.sh/placement-spec": region.to_string()}},
            "spec": {"pytorchReplicaSpecs": {"Master": replicas(LASTS), "Worker": replicas(LASTS)}},
        });
        kubectl.ok_with("apply -f -", training).await;
        kubectl.ok("wait --for=condition=running pytorchjob/bereaved --timeout=55s").await;
        let opened = world.at_end(cluster, &["uncordon", &cluster.spare()]);
        let its_own =
            ["--force", "--ignore-daemonsets", "--pod-selector=training.kubeflow.org/job-name=bereaved"];
        world.on(cluster, &[&["drain", &*cluster.spare(), "--timeout=60s"], &its_own[..]].concat()).await;
        until_within(PATIENCE, "it to leave", || async {
            let events = kubectl.ok("events --for pytorchjob/bereaved").await;
            events.contains("NodeClosed").then_some(())
        })
        .await;
        drop(opened);
        let of_master = "training.kubeflow.org/job-name=bereaved,training.kubeflow.org/job-role=master";
        let running = [
            "-n",
            "team",
            "get",
            "pods",
            "-o",
            "name",
            "--field-selector=status.phase=Running",
            "-l",
            of_master,
        ];
        let master = until_within(PATIENCE, "the second attempt's master to run", || async {
            (world.runs("bereaved").await > 1).then_some(())?;
            Some(world.on(cluster, &running).await).filter(|name| !name.is_empty())
        })
        .await;
        world.on(cluster, &["-n", "team", "exec", master.trim(), "--", "touch", "/tmp/over"]).await;
        kubectl.ok("wait --for=condition=succeeded pytorchjob/bereaved --timeout=90s").await;
        assert_eq!(world.runs("bereaved").await, 2, "one attempt before, one after");
        kubectl.ok("delete pytorchjob bereaved --timeout=50s").await;
    }

    async fn gpus_are_of_the_vendor_that_is_asked_for(&self) {
        let Self { world, cluster, .. } = self;
        let kubectl = &world.kubectl;
        for (name, resource, node) in
            [("one-vendor", RESOURCE, cluster.node()), ("another-vendor", OTHER_RESOURCE, cluster.spare())]
        {
            let mut job = world.job_on(name, &format!("echo ${ALLOCATED}"), cluster);
            let pod = &mut job["spec"]["template"]["spec"];
            pod["tolerations"] = json!([{"key": TAINT, "operator": "Exists"}]);
            pod["containers"][0]["resources"]["limits"] = json!({resource: "2"});
            kubectl.ok_with("apply -f -", job).await;
            kubectl.ok(&format!("wait --for=condition=complete job/{name} --timeout=50s")).await;
            assert_eq!(world.pods_on(cluster, name).await[0]["spec"]["nodeName"], node);
            let given = kubectl.ok(&format!("logs job/{name}")).await;
            assert_eq!(given.trim().split(',').count(), 2, "{given}");
            kubectl.ok(&format!("delete job {name} --timeout=50s")).await;
        }
    }

    async fn pods_share_a_rack_where_they_must(&self) {
        let Self { world, cluster, .. } = self;
        let kubectl = &world.kubectl;
        let of_rack = |name: &str, how: &str| {
            let mut job = self.job(name, 60);
            let topology = format!("kueue.x-k8s.io/podset-{how}-topology");
            job["spec"]["template"]["metadata"]["annotations"][topology] = json!(RACK);
            job
        };
        kubectl.ok_with("apply -f -", of_rack("one-rack", "required")).await;
        let mut command = Command::new(muster_exe());
        command.args(["why", "one-rack", "-n", "team", "--kubeconfig"]);
        let why = command.arg(world.federation.dir.join("kubeconfig")).output().await.expect("it runs");
        let why = String::from_utf8_lossy(&why.stdout);
        assert!(why.contains("do not fit its Nodes of any one example.com/rack"), "{why}");
        kubectl.ok("delete job one-rack --timeout=50s").await;
        kubectl.ok_with("apply -f -", of_rack("near", "preferred")).await;
        self.until_on("near", [cluster.node(), cluster.spare()]).await;
        kubectl.ok("delete job near --timeout=50s").await;
    }
}

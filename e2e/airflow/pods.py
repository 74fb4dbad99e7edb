"""A DAG with a Pod that succeeds, one that fails and one that returns a value, and the checks of its run."""
import os

from airflow.providers.cncf.kubernetes.operators.pod import KubernetesPodOperator
from airflow.sdk import DAG, task
from kubernetes import client, config

HUB = {"config_file": os.environ["KUBECONFIG"], "in_cluster": False, "namespace": "default", "kubernetes_conn_id": None}


def pod(name, script, **options):
    return KubernetesPodOperator(task_id=name, name=name, image="busybox", cmds=["sh", "-c", script], **HUB, **options)


with DAG("pods") as dag:
    gpu = client.V1ResourceRequirements(limits={"nvidia.com/gpu": "1"})
    pod("train", 'echo "GPU $CUDA_VISIBLE_DEVICES"; test -n "$CUDA_VISIBLE_DEVICES"', container_resources=gpu)
    pod("crash", "exit 3", on_finish_action="keep_pod")
    pod("skip", "exit 99", skip_on_exit_code=99)
    score = pod("score", "echo '{\"loss\": 7}' > /airflow/xcom/return.json", do_xcom_push=True)

    @task
    def read(result):
        assert result == {"loss": 7}, result

    read(score.output)

if __name__ == "__main__":
    states = {one.task_id: str(one.state) for one in dag.test().get_task_instances()}
    assert states == {"train": "success", "crash": "failed", "skip": "skipped", "score": "success", "read": "success"}, states
    config.load_kube_config()
    api = client.CoreV1Api()
    kept = [one for one in api.list_namespaced_pod("default", label_selector="dag_id=pods").items if not one.metadata.deletion_timestamp]
    ends = [(one.metadata.labels["task_id"], one.status.container_statuses[0].state.terminated.exit_code) for one in kept]
    assert ends == [("crash", 3)], ends
    api.delete_namespaced_pod(kept[0].metadata.name, "default")
    print("all tasks ended as they should")

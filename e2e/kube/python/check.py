"""Uses a Kubernetes API through the official Python client, with KUBECONFIG set. Prints "ok", or fails with the reason."""
import tempfile

from kubernetes import client, config, dynamic, watch

NAMESPACE = "python"

api = config.new_client_from_config()
core, batch = client.CoreV1Api(api), client.BatchV1Api(api)
core.create_namespace(client.V1Namespace(metadata=client.V1ObjectMeta(name=NAMESPACE)))

# A Job runs, and a watch sees it succeed.
pod = client.V1PodSpec(restart_policy="Never", containers=[client.V1Container(name="main", image="busybox", command=["echo", "hello"])])
job = client.V1Job(metadata=client.V1ObjectMeta(generate_name="train-"), spec=client.V1JobSpec(template=client.V1PodTemplateSpec(spec=pod)))
name = batch.create_namespaced_job(NAMESPACE, job).metadata.name
events = watch.Watch().stream(batch.list_namespaced_job, NAMESPACE, field_selector=f"metadata.name={name}", timeout_seconds=120)
assert any(event["object"].status.succeeded for event in events)
[ran] = core.list_namespaced_pod(NAMESPACE, label_selector=f"job-name={name}").items
assert "hello" in core.read_namespaced_pod_log(ran.metadata.name, NAMESPACE)

# Another controller writes the status of its Job.
job.spec.managed_by = "example.com/controller"
external = batch.create_namespaced_job(NAMESPACE, job)
external.status.active = 2
assert batch.replace_namespaced_job_status(external.metadata.name, NAMESPACE, external).status.active == 2

# Pages, and the deletion of a collection.
first = batch.list_namespaced_job(NAMESPACE, limit=1)
second = batch.list_namespaced_job(NAMESPACE, limit=1, _continue=first.metadata._continue)
assert {item.metadata.name for item in first.items + second.items} == {name, external.metadata.name}
batch.delete_collection_namespaced_job(NAMESPACE, propagation_policy="Background")
assert not batch.list_namespaced_job(NAMESPACE).items

# Two managers apply one field.
with tempfile.TemporaryDirectory() as folder:
    maps = dynamic.DynamicClient(api, cache_file=f"{folder}/discovery.json").resources.get(api_version="v1", kind="ConfigMap")


def apply(manager, **options):
    body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"owner": manager}}
    return maps.server_side_apply(body=body, namespace=NAMESPACE, field_manager=manager, **options)


apply("one")
try:
    apply("two")
    raise AssertionError("the second manager had no conflict")
except dynamic.exceptions.ConflictError:
    assert apply("two", force_conflicts=True).data.owner == "two"
print("ok")

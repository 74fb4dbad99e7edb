"""client.py URL CA_FILE TOKEN NAMESPACE: submits, lists, awaits, terminates and deletes runs with kfp.Client."""

import json
import sys

import kfp
from kfp_server_api import ApiException
from steps import training

url, authority, token, namespace = sys.argv[1:]
client = kfp.Client(host=url, ssl_ca_cert=authority, existing_token=token)


def submit(name, script, **options):
    options = {"namespace": namespace, "experiment_name": "Größe & more", **options}
    return client.create_run_from_pipeline_func(training, {"script": script, "items": [7]}, run_name=name, **options)


def end_of(run):
    return client.wait_for_run_completion(run.run_id, timeout=120, sleep_duration=0.2)


def refuses(words, request):
    try:
        request()
    except ApiException as error:
        assert words in error.body, error.body
    else:
        raise AssertionError(f"no refusal with {words}")


good, endless = submit("Good run", 'cp "$0" "$1"'), submit("Endless run", "sleep 600")
assert end_of(good).state == "SUCCEEDED"
client.terminate_run(endless.run_id)
assert (end_of(endless).state, end_of(endless).error.message) == ("FAILED", "it was terminated")

experiment = client.get_experiment(experiment_name="Größe & more", namespace=namespace).experiment_id
first = client.list_runs(experiment_id=experiment, page_size=1, sort_by="created_at desc")
second = client.list_runs(experiment_id=experiment, page_size=1, sort_by="created_at desc", page_token=first.next_page_token)
assert [page.runs[0].display_name for page in (first, second)] == ["Endless run", "Good run"]
assert not second.next_page_token
failed = json.dumps({"predicates": [{"operation": "EQUALS", "key": "state", "stringValue": "FAILED"}]})
assert client.list_runs(experiment_id=experiment, filter=failed).total_size == 1

client.delete_run(good.run_id)
refuses("not found", lambda: client.get_run(good.run_id))
refuses("forbidden", lambda: submit("foreign", "true", namespace="default"))
refuses("forbidden", lambda: client.get_run("default.any"))
rooted = submit("rooted", 'cp "$0" "$1"', pipeline_root="s3://bucket", service_account="pipeline-runner")
assert (end_of(rooted).state, end_of(rooted).service_account) == ("SUCCEEDED", "pipeline-runner")
refuses("serviceAccountName", lambda: submit("misnamed", "true", service_account="Not a name"))
refuses("stores no pipelines", client.list_pipelines)
refuses("has no default", lambda: client.create_run_from_pipeline_func(training, namespace=namespace))

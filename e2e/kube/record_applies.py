"""Histories of writes by several field managers. The controller's tests replay them and compare every answer."""
import random

APPLY, MERGE = "application/apply-patch+yaml", "application/merge-patch+json"
MANAGERS = ["one", "two", "kubectl"]
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
KINDS = {"ConfigMap": ("v1", "/api/v1"), "Job": ("batch/v1", "/apis/batch/v1")}


class History:
    def __init__(self, kind, name):
        self.identity = {"apiVersion": KINDS[kind][0], "kind": kind}
        self.name, self.collection = name, f"{KINDS[kind][1]}/namespaces/default/{kind.lower()}s"
        self.steps = []

    def add(self, method, path, content_type, fields):
        body = self.identity | fields | {"metadata": {"name": self.name} | fields.get("metadata", {})}
        self.steps.append({"method": method, "path": path, "type": content_type, "body": body})
        return self

    def create(self, manager, **fields):
        return self.add("POST", f"{self.collection}?fieldManager={manager}", "application/json", fields)

    def patch(self, manager, content_type=MERGE, part="", **fields):
        return self.add("PATCH", f"{self.collection}/{self.name}{part}?fieldManager={manager}", content_type, fields)

    def apply(self, manager, **fields):
        return self.patch(manager, APPLY, **fields)


def drawn(seed):
    """Random writes to the mutable parts of a suspended Job: maps, a set, a keyed list, atoms and defaulted fields."""
    draw, history = random.Random(seed), History("Job", f"drawn-{seed}")
    some = lambda items: draw.sample(items, draw.randint(0, len(items) - 1))
    optional = lambda fields: {key: fields[key] for key in some(list(fields))}
    texts = lambda: {key: draw.choice("xy") for key in some(["a", "b", "c"])}
    history.apply("base", spec=job_spec())
    for _ in range(10):
        pod = optional({"nodeSelector": texts(), "tolerations": [{"key": draw.choice("xy"), "operator": "Exists"}]})
        spec = optional({"parallelism": draw.randint(1, 2), "backoffLimit": draw.choice([1, 6]), "template": {"spec": pod}})
        owners = [{"apiVersion": "v1", "kind": "ConfigMap", "name": draw.choice("xy"), "uid": f"0000000{n}" + "-0000" * 3 + "-" + "0" * 12}
                  for n in some([1, 2, 3, 4])]
        metadata = optional({"annotations": texts(), "finalizers": some([f"a.io/{n}" for n in "abcde"]), "ownerReferences": owners})
        manager, how = draw.choice(MANAGERS), draw.random()
        if how < 0.2:
            history.patch(manager, metadata=metadata, spec=spec)
        else:
            history.apply(manager + "&force=true" * (how < 0.5), metadata=metadata, spec=spec)
    return history


def job_spec(**container):
    pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "busybox"} | container]}
    return {"suspend": True, "managedBy": "example.com/other", "template": {"spec": pod}}


def upgrade():
    """The change from client-side apply takes over its fields, except those that others have changed since."""
    last = {"annotations": {LAST_APPLIED: '{"apiVersion":"v1","kind":"ConfigMap","data":{"a":"1","b":"1"}}'}}
    history = History("ConfigMap", "upgrade").create("kubectl-client-side-apply", metadata=last, data={"a": "1", "b": "1"})
    history.patch("editor", data={"b": "2"}).apply("other", data={"a": "3"})
    return history.apply("kubectl", data={"a": "3", "b": "3"}).apply("kubectl", data={"a": "3"})


def untracked():
    history = History("ConfigMap", "untracked").create("one", data={"a": "1"}).patch("one", metadata={"managedFields": [{}]})
    return history.patch("two", data={"b": "1"}).apply("two", data={"a": "2"}).apply("two", data={"c": "1"})


def many_updaters():
    history = History("ConfigMap", "many")
    history.create("m00", data={"m00": "1"})
    for name in (f"m{n:02}" for n in range(1, 13)):
        history.patch(name, data={name: "1"})
    return history


def containers():
    rich = job_spec(ports=[{"containerPort": 80}], env=[{"name": "A", "value": ""}], resources={"limits": {"cpu": 0.5, "memory": "1024Mi"}})
    history = History("Job", "containers").create("one", spec=rich).apply("two", spec=job_spec(ports=[{"containerPort": 80, "name": "a"}]))
    return history.apply("two", spec=job_spec(image="other")).apply("two", spec=job_spec(env=[{"name": "A"}])).apply("two")


def status():
    history = History("Job", "status").create("one", spec=job_spec())
    start, end = "2020-01-01T00:00:00Z", "2020-01-01T01:00:00Z"
    holding = lambda *types: [{"type": kind, "status": "True"} for kind in types]
    history.apply("controller", part="/status", status={"active": 1, "startTime": start}).apply("two", part="/status", status={"active": 2})
    for written in [
        {"ready": 2}, {"active": -1}, {"completedIndexes": "3"}, {"failedIndexes": "0"}, {"completionTime": end},
        {"uncountedTerminatedPods": {"succeeded": ["a", "a", ""]}}, {"conditions": holding("Failed")}, {"conditions": holding("Complete")},
        {"active": 0, "succeeded": 1, "completionTime": end, "conditions": holding("SuccessCriteriaMet", "Complete")},
        {"conditions": None, "completionTime": None}, {"succeeded": 0}, {"conditions": holding("FailureTarget", "Failed")},
    ]:
        history.patch("controller", part="/status", status=written)
    return history.patch("one", spec={"parallelism": 2}, status={"succeeded": 7})


HISTORIES = [upgrade(), untracked(), many_updaters(), containers(), status()] + [drawn(seed) for seed in range(12)]

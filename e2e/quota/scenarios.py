"""Quota trees and the steps that are played on them. Each scenario is a generator: it builds its tree, then yields steps."""
import random

GPU = "nvidia.com/gpu"
FLAVORS = ["f0", "f1", "f2"]
POLICIES = {
    "classic": {},
    "fair": {"fairSharing": {"preemptionStrategies": ["LessThanOrEqualToFinalShare", "LessThanInitialShare"]}},
    "usage": {"admissionFairSharing": {"usageHalfLifeTime": "10s", "usageSamplingInterval": "1s"}},
    "blocking": {"waitForPodsReady": {"timeout": "30m", "blockAdmission": True}},
}


class Tree:
    def __init__(self, name):
        self.name, self.random = name, random.Random(name)
        self.objects, self.steps, self.jobs = [], [], {}
        self.admitted, self.victims = {}, []  # Kueue's answer to the last step

    def cohort(self, name, parent=None, quotas=(), **spec):
        self.add("Cohort", name, parentName=parent, resourceGroups=groups(quotas), **spec)

    def queue(self, name, cohort, quotas, **spec):
        self.add("ClusterQueue", name, cohortName=cohort, resourceGroups=groups(quotas), namespaceSelector={}, **spec)
        self.add("LocalQueue", name, clusterQueue=name)

    def add(self, kind, name, **spec):
        self.objects.append({"kind": kind, "name": name, "spec": {key: value for key, value in spec.items() if value is not None}})

    def submit(self, queue, gpus, priority=0, requests=(), **more):
        self.last = f"j{len(self.steps)}"
        self.jobs[self.last] = queue
        return {"submit": self.last, "queue": queue, "priority": priority, "requests": {GPU: gpus, **dict(requests)}, **more}

    def remove(self, *names):
        self.jobs = {name: queue for name, queue in self.jobs.items() if name not in names}
        return {"remove": names}


def gpus(nominal, **limits):
    return {GPU: {"nominalQuota": nominal, **limits}}


def groups(quotas):
    """One resource group, from the quotas of each flavor by resource."""
    flavors = [{"name": flavor, "resources": [{"name": name, **limits} for name, limits in quota.items()]}
               for flavor, quota in zip(FLAVORS, quotas)]
    return [{"coveredResources": list(quotas[0]), "flavors": flavors}] if quotas else None


def grow(tree, rules):
    """Builds a random tree of two to four levels. Returns its queues and a generator of jobs."""
    draw = tree.random
    flavors, resources = draw.choice([1, 1, 2, 3]), draw.choice([[GPU], [GPU], [GPU, "cpu"]])

    def quota(most, has_parent):
        nominal = draw.randint(0, most)
        limits = {"borrowingLimit": draw.randint(0, 6), "lendingLimit": draw.randint(0, nominal)}
        return {"nominalQuota": nominal} | {key: value for key, value in limits.items() if has_parent and draw.random() < 0.25}

    def quotas(most, has_parent):
        return [{name: quota(most, has_parent) for name in resources} for _ in range(flavors)]

    cohorts = [f"c{number}" for number in range(draw.randint(1, 3))]
    for number, name in enumerate(cohorts):
        # Kueue breaks ties between cohorts by map order, so their weights differ. Powers of two are exact in its floats.
        tree.cohort(name, draw.choice(cohorts[:number] or [None]), quotas(2, number > 0) if draw.random() < 0.4 else (),
                    fairSharing={"weight": 8 ** number // 8 or 1})
    queues = [f"q{number}" for number in range(draw.randint(2, 4))]
    for name in queues:
        fungibility = {key: draw.choice(["MayStopSearch", "TryNextFlavor"]) for key in ("whenCanBorrow", "whenCanPreempt")}
        if "MayStopSearch" not in fungibility.values():
            fungibility["preference"] = draw.choice(["BorrowingOverPreemption", "PreemptionOverBorrowing"])
        tree.queue(name, draw.choice(cohorts), quotas(6 // flavors + 1, True), flavorFungibility=fungibility,
                   fairSharing={"weight": draw.choice([0, 1, 1, 1, 2, 4])}, **rules())
    return queues, lambda queue: (queue, draw.randint(1, 4), draw.randint(0, 3), {name: draw.randint(0, 3) for name in resources[1:]})


def waiting(tree):
    """Jobs wait, at most one in each queue, and compete for the quota of those that end."""
    strategy = "StrictFIFO" if tree.random.random() < 0.15 else "BestEffortFIFO"
    queues, job = grow(tree, lambda: {"queueingStrategy": strategy})
    for _ in range(14):
        idle = sorted(set(queues) - {queue for name, queue in tree.jobs.items() if name not in tree.admitted})
        if idle:
            yield tree.submit(*job(tree.random.choice(idle)))
        else:
            yield tree.remove(tree.random.choice(sorted(tree.admitted or tree.jobs)))


def preempting(tree):
    """Each job is admitted, refused or chooses victims. A preemptor is removed with its victims and submitted again."""
    draw = tree.random

    def rules():
        preemption = {"reclaimWithinCohort": draw.choice(["Never", "LowerPriority", "Any", "Any"]),
                      "withinClusterQueue": draw.choice(["Never", "LowerPriority", "LowerOrNewerEqualPriority"])}
        if preemption["reclaimWithinCohort"] != "Never" and draw.random() < 0.4:
            preemption["borrowWithinCohort"] = {"policy": "LowerPriority"} | draw.choice([{}, {"maxPriorityThreshold": 1}])
        return {"preemption": preemption}

    (queues, job), removal = grow(tree, rules), {}
    for _ in range(14):
        if not tree.victims:
            wanted = job(draw.choice(queues))
        yield removal | tree.submit(*wanted)
        removal = {} if tree.last in tree.admitted else tree.remove(tree.last, *tree.victims)

"""Fifteen rules of Kueue that are easy to get wrong, at a scale `n`. Each scenario asserts that Kueue showed its rule."""
from scenarios import gpus

RECLAIMS = {"preemption": {"reclaimWithinCohort": "Any"}}
PREEMPTS = {"preemption": {"withinClusterQueue": "LowerPriority"}}
BY_USAGE = {"admissionScope": {"admissionMode": "UsageBasedAdmissionFairSharing"}}


def cohort_quota_adds(tree, n):
    tree.cohort("c", quotas=[gpus(n)])
    tree.queue("a", "c", [gpus(2 * n)])
    yield tree.submit("a", 3 * n)
    yield tree.submit("a", 1)
    assert list(tree.admitted) == ["j0"]


def blocked_head_keeps_quota(tree, n):
    tree.queue("a", "c", [gpus(3 * n)], queueingStrategy="StrictFIFO")
    tree.queue("b", "c", [gpus(0)])
    yield tree.submit("b", n)
    yield tree.submit("a", 3 * n)
    yield tree.submit("b", n)
    assert list(tree.admitted) == ["j0"]


def usage_beats_priority(tree, n):
    tree.queue("a", None, [gpus(2 * n)], **BY_USAGE)
    tree.add("LocalQueue", "b", clusterQueue="a")
    for queue, priority in [("a", 0), ("a", 0), ("a", 3), ("b", 0)]:
        yield tree.submit(queue, n, priority)
    yield tree.remove("j0")
    assert "j3" in tree.admitted


def only_flavor_labels_count(tree, n):
    tree.queue("a", None, [gpus(n), gpus(n)])
    yield tree.submit("a", n, nodeSelector={"pool": "f1", "kubernetes.io/os": "linux"})
    assert tree.admitted == {"j0": "1 in f1"}


def preference_decides(tree, n):
    preference = ["BorrowingOverPreemption", "PreemptionOverBorrowing"][n % 2]
    fungibility = {"whenCanBorrow": "TryNextFlavor", "whenCanPreempt": "TryNextFlavor", "preference": preference}
    tree.queue("a", "c", [gpus(n), gpus(0)], flavorFungibility=fungibility, **PREEMPTS)
    tree.queue("b", "c", [gpus(0), gpus(n)])
    yield tree.submit("a", n)
    yield tree.submit("a", n, 1)
    assert len(tree.victims) == n % 2


def preempts_before_shrinking(tree, n):
    tree.queue("a", None, [gpus(4 * n)], **PREEMPTS)
    yield tree.submit("a", 2 * n)
    yield tree.submit("a", n, 1, pods=5, minPods=1)
    assert tree.victims == ["j0"]


def heavy_user_is_first_victim(tree, n):
    tree.queue("a", None, [gpus(4 * n)], **BY_USAGE, **PREEMPTS)
    tree.add("LocalQueue", "b", clusterQueue="a")
    yield tree.submit("a", 3 * n, 1)
    yield tree.submit("b", n, 0)
    yield tree.submit("b", n, 2)
    assert tree.victims == ["j0"]


def parent_limit_changes_share(tree, n):
    cpus = lambda nominal: {"cpu": {"nominalQuota": nominal}}
    tree.cohort("top", quotas=[gpus(100 * n) | cpus(8 * n)])
    tree.cohort("c", "top", [gpus(0, borrowingLimit=4 * n) | cpus(0)])
    for name in "ab":
        tree.queue(name, "c", [gpus(0) | cpus(0)])
    yield tree.submit("a", 3 * n)
    yield tree.submit("b", 0, requests={"cpu": 4 * n})
    for name in "bab":
        yield tree.submit(name, n)
    yield tree.remove("j2")
    assert "j4" in tree.admitted


def memory_outweighs_gpus(tree, n):
    tree.queue("a", None, [gpus(5 * n) | {"memory": {"nominalQuota": "1Gi"}}], **BY_USAGE)
    tree.add("LocalQueue", "b", clusterQueue="a")
    yield tree.submit("a", 4 * n)
    yield tree.submit("b", 0, requests={"memory": "1Mi"})
    for name in "aba":
        yield tree.submit(name, n)
    yield tree.remove("j2")
    assert "j4" in tree.admitted


def stopped_queue_lends(tree, n):
    tree.queue("a", "c", [gpus(n)], stopPolicy="Hold")
    tree.queue("b", "c", [gpus(0)])
    yield tree.submit("a", n)
    yield tree.submit("b", n)
    assert list(tree.admitted) == ["j1"]


def unready_pods_block_all_queues(tree, n):
    for name in "ab":
        tree.queue(name, None, [gpus(n)])
    yield tree.submit("a", n)
    yield tree.submit("b", n)
    assert list(tree.admitted) == ["j0"]
    yield tree.remove("j0")
    yield tree.remove("j1")


def zero_request_reclaims(tree, n):
    for name in "ab":
        tree.queue(name, "c", [gpus(n) | {"cpu": {"nominalQuota": n}}], **RECLAIMS)
    yield tree.submit("a", 0, requests={"cpu": n})
    yield tree.submit("b", 2 * n)
    yield tree.submit("a", n, requests={"cpu": 0})
    assert tree.victims == ["j1"]


def victims_keep_nominal_quota(tree, n):
    for name in "ab":
        tree.queue(name, "c", [gpus(3 * n)], **RECLAIMS)
    for name, size in [("b", 3), ("b", 3), ("a", 4)]:
        yield tree.submit(name, size * n)
    assert not tree.victims and len(tree.admitted) == 2


def cohort_shields_its_borrower(tree, n):
    tree.cohort("c", "top", [gpus(n)])
    tree.queue("a", "top", [gpus(n)], **RECLAIMS)
    tree.queue("b", "top", [gpus(0)])
    tree.queue("shielded", "c", [gpus(0)], fairSharing={"weight": 0})
    for name, priority in [("shielded", 0), ("b", 2), ("a", 1)]:
        yield tree.submit(name, n, priority)
    assert tree.victims == ["j1"]


def zero_weight_reclaims(tree, n):
    tree.queue("a", "c", [gpus(n)], fairSharing={"weight": 0}, **RECLAIMS)
    tree.queue("b", "c", [gpus(0)])
    yield tree.submit("b", n)
    yield tree.submit("a", n)
    assert tree.victims == ["j0"]


BY_POLICY = {
    "classic": [cohort_quota_adds, blocked_head_keeps_quota, only_flavor_labels_count, preference_decides,
                preempts_before_shrinking, stopped_queue_lends, zero_request_reclaims],
    "fair": [parent_limit_changes_share, victims_keep_nominal_quota, cohort_shields_its_borrower, zero_weight_reclaims],
    "usage": [usage_beats_priority, heavy_user_is_first_victim, memory_outweighs_gpus],
    "blocking": [unready_pods_block_all_queues],
}

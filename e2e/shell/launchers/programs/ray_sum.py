"""Sums one number from each Node of a Ray cluster."""

import ray

ray.init()
nodes = [node["NodeManagerAddress"] for node in ray.nodes()]


@ray.remote(num_cpus=0)
def number(rank):
    return rank + 1


parts = [number.options(resources={f"node:{node}": 0.01}).remote(rank) for rank, node in enumerate(nodes)]
print(f"rank 0 of {len(set(nodes))}: sum {sum(ray.get(parts))}", flush=True)

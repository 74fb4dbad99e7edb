apiVersion: muster.sh/v1alpha1
kind: BurstPool
metadata: {name: gcp-node-pool}
spec:
  module: gcp-node-pool
  cluster: iowa
  variables:
    project: my-project
    cluster_name: training
    cluster_location: us-central1
    machine_type: a2-highgpu-8g
    accelerator: nvidia-tesla-a100
    service_account: nodes@my-project.iam.gserviceaccount.com
  location: {provider: gcp, region: us-central1, zone: us-central1-a}
  priceClass: spot
  nodes: [{count: 2, cpu: "94", memory: 640Gi, gpu: {model: NVIDIA-A100-SXM4-40GB, count: 8}}]
  max: 2
  priceCap: "45.00"
  idleTTL: 10m

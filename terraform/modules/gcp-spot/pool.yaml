apiVersion: muster.sh/v1alpha1
kind: BurstPool
metadata: {name: gcp-spot}
spec:
  module: gcp-spot
  variables:
    project: my-project
    machine_type: a2-highgpu-8g
    hub_url: https://hub.example.com:7451
  location: {provider: gcp, region: us-central1, zone: us-central1-a}
  priceClass: spot
  nodes: [{count: 2, cpu: "94", memory: 640Gi, gpu: {model: NVIDIA-A100-SXM4-40GB, count: 8}}]
  max: 2
  priceCap: "45.00"
  idleTTL: 10m
  powerOffAfter: 48h

apiVersion: muster.sh/v1alpha1
kind: BurstPool
metadata: {name: aws-spot}
spec:
  module: aws-spot
  variables:
    instance_type: p4d.24xlarge
    hub_url: https://hub.example.com:7451
  location: {provider: aws, region: us-east-1, zone: us-east-1a}
  priceClass: spot
  nodes: [{count: 2, cpu: "94", memory: 1100Gi, gpu: {model: NVIDIA-A100-SXM4-40GB, count: 8}}]
  max: 2
  priceCap: "45.00"
  idleTTL: 10m
  powerOffAfter: 48h

apiVersion: muster.sh/v1alpha1
kind: BurstPool
metadata: {name: aws-node-group}
spec:
  module: aws-node-group
  cluster: virginia
  variables:
    cluster_name: training
    instance_type: p4d.24xlarge
    subnet_id: subnet-0123456789abcdef0
    node_role_arn: arn:aws:iam::123456789012:role/training-nodes
  location: {provider: aws, region: us-east-1, zone: us-east-1a}
  priceClass: spot
  nodes: [{count: 2, cpu: "94", memory: 1100Gi, gpu: {model: NVIDIA-A100-SXM4-40GB, count: 8}}]
  max: 2
  priceCap: "45.00"
  idleTTL: 10m

# A site, a spot region, and a GPU model that has no price.
members:
- name: site
  location: {provider: onprem, region: berlin}
  priceClass: onPrem
  labels: {team: vision}
  nodes:
  - {count: 1, cpu: "96", memory: 1152Gi, gpu: {model: NVIDIA-A100-SXM4-80GB, count: 16}}
- name: cloud
  location: {provider: aws, region: us-east-1, zone: us-east-1a}
  priceClass: spot
  nodes:
  - {count: 2, cpu: "96", memory: 1152Gi, gpu: {model: NVIDIA-A100-SXM4-80GB, count: 8}}
  - {count: 1, cpu: "8", memory: 64Gi, gpu: {model: Unpriced, count: 1}}

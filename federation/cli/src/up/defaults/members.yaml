# The members of `muster up` unless --members names others: two sites, two spot regions of different clouds.
# The GPUs are only declared, so Muster labels them as simulated.
members:
- name: onprem-berlin
  location: {provider: onprem, region: berlin}
  priceClass: onPrem
  nodes: [{count: 2, cpu: "96", memory: 1152Gi, gpu: {model: NVIDIA-A100-SXM4-80GB, count: 8}}]
- name: onprem-paris
  location: {provider: onprem, region: paris}
  priceClass: onPrem
  nodes: [{count: 4, cpu: "64", memory: 512Gi, gpu: {model: NVIDIA-L4, count: 4}}]
- name: aws-use1-spot
  location: {provider: aws, region: us-east-1, zone: us-east-1a}
  priceClass: spot
  nodes: [{count: 4, cpu: "96", memory: 1152Gi, gpu: {model: NVIDIA-A100-SXM4-80GB, count: 8}}]
- name: gcp-usc1-spot
  location: {provider: gcp, region: us-central1, zone: us-central1-a}
  priceClass: spot
  nodes:
  - {count: 2, cpu: "96", memory: 1360Gi, gpu: {model: NVIDIA-A100-SXM4-80GB, count: 8}}
  - {count: 2, cpu: "208", memory: 1872Gi, gpu: {model: NVIDIA-H100-80GB-HBM3, count: 8}}

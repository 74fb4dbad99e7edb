# The members of `muster up --demo`. The default PriceBook has a price for each of them.
members:
- &berlin
  name: sim-berlin-1
  backend: simulated
  labels: {muster.sh/simulated: "true"}
  location: {provider: onprem, region: berlin}
  priceClass: onPrem
  nodes: [&a100 {count: 3, cpu: "96", memory: 1152Gi, gpu: {model: NVIDIA-A100-SXM4-80GB, count: 8}}]
- {<<: *berlin, name: sim-berlin-2}
- name: sim-paris-1
  <<: *berlin
  location: &paris {provider: onprem, region: paris}
  nodes: [&l4 {count: 6, cpu: "64", memory: 512Gi, gpu: {model: NVIDIA-L4, count: 4}}]
- name: sim-paris-2
  <<: *berlin
  location: *paris
  nodes: [{<<: *l4, count: 2}]
- name: sim-aws-spot
  <<: *berlin
  location: {provider: aws, region: us-east-1, zone: us-east-1a}
  priceClass: spot
  nodes: [{<<: *a100, count: 6}]
- name: sim-aws
  <<: *berlin
  location: {provider: aws, region: us-east-1, zone: us-east-1b}
  priceClass: onDemand
  nodes: [{<<: *a100, count: 2}]
- name: sim-gcp-spot
  <<: *berlin
  location: &gcp {provider: gcp, region: us-central1, zone: us-central1-a}
  priceClass: spot
  nodes: [&h100 {count: 3, cpu: "208", memory: 1872Gi, gpu: {model: NVIDIA-H100-80GB-HBM3, count: 8}}]
- name: sim-gcp
  <<: *berlin
  location: *gcp
  priceClass: onDemand
  nodes: [{<<: *h100, count: 1}]
  # The script's transfer takes half an hour at this speed.
  transferLimit: 18Ki

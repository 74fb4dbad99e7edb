# Patterns for the members of `muster up --simulate`. The default PriceBook has a price for each location.
members:
- &member
  name: sim
  backend: simulated
  labels: {muster.sh/simulated: "true"}
  nodes: [{count: 4, cpu: "96", memory: 1152Gi, gpu: {model: NVIDIA-A100-SXM4-80GB, count: 8}}]
  location: {provider: onprem, region: berlin}
  priceClass: onPrem
- {<<: *member, location: {provider: aws, region: us-east-1}, priceClass: spot}
- {<<: *member, location: {provider: gcp, region: us-central1}, priceClass: spot}

# A price for the GPU of the example pools.
apiVersion: muster.sh/v1alpha1
kind: PriceBook
metadata: {name: test}
spec:
  compute:
  - {provider: aws, region: us-east-1, gpuModel: NVIDIA-A100-SXM4-40GB, onDemand: "3", spot: "1", source: test, asOf: "2026-11-01T00:00:00Z"}

apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata:
  name: rent
  annotations: {muster.sh/workdir: server, muster.sh/public: "true"}
spec:
  predictor:
    storageUri: model://rent@production
    containers:
    - {name: kserve-container, image: "python:3.12", command: [python3, serve.py]}

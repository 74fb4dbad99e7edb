# The agent of a Kubernetes member, without the Secret `muster-join` that it starts from: see agent.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [rbac.yaml, fence.yaml, agent.yaml]
# An image with `muster` on its PATH:
#   images: [{name: muster, newName: registry.example/muster, newTag: 0.3.0}]

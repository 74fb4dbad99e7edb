# The hub carries out a drain by itself, so that the report does not depend on an agent's timing.
apiVersion: muster.sh/v1alpha1
kind: GameDay
metadata: {name: short}
spec:
  schedule: {cron: "0 10 29 2 *", timeZone: Europe/Berlin}
  seed: 7
  faults: [{kind: drain, for: 1s, targets: {members: {names: [cloud]}}}]
  limits: {members: 2, replicas: 1, gpus: 64, duration: 20m}
---
apiVersion: muster.sh/v1alpha1
kind: GameDay
metadata: {name: long}
spec:
  faults: [{kind: drain, for: 10m, targets: {members: {names: [cloud]}}}]
  limits: {members: 2, replicas: 1, duration: 20m}
---
apiVersion: muster.sh/v1alpha1
kind: GameDay
metadata: {name: impossible}
spec:
  faults: [{kind: drain, for: 1s, count: 9, targets: {members: {}}}]
  limits: {members: 2, replicas: 1, duration: 20m}

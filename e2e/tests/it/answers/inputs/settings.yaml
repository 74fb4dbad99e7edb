# Objects that jobs use, and one object of each other kind that Muster adds to Kubernetes.
apiVersion: muster.sh/v1alpha1
kind: Budget
metadata: {name: team}
# The limit is so high that the forecast does not depend on the day of the month.
spec: {monthlyLimit: "100000000", warnAtPercent: 80}
---
apiVersion: muster.sh/v1alpha1
kind: SchedulingPolicy
metadata: {name: default}
spec: {fairSharing: {}}
---
apiVersion: muster.sh/v1alpha1
kind: Placement
metadata: {name: capped}
spec: {spot: never, maxHourlyCost: "2.00"}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: Cohort
metadata: {name: shared}
spec: {}
---
apiVersion: v1
kind: Secret
metadata: {name: settings}
stringData: {colour: blue}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly}
spec:
  schedule: "0 3 * * *"
  suspend: true
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers: [{name: main, image: busybox, command: ["true"]}]

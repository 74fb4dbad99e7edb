# What the agent of a Kubernetes member may do, and nothing else. The tests of `cargo xtask kube` run under it.
#
#   kubectl apply -f deploy/agent/rbac.yaml
apiVersion: v1
kind: Namespace
metadata: {name: muster-system}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: muster-agent, namespace: muster-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: muster-agent}
rules:
# What all Pods take from their Nodes, and what these have.
- {apiGroups: [""], resources: [pods], verbs: [get, list, watch]}
- {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
# What drivers offer, where GPUs are allocated by claims. Without it only what device plugins advertise is counted.
- {apiGroups: [resource.k8s.io], resources: [deviceclasses, resourceslices, resourceclaims], verbs: [list, watch]}
# Whether the API server gives such devices to Pods that ask for them as for others: its metrics name the features that are on.
- {nonResourceURLs: [/metrics], verbs: [get]}
# `kubectl cordon` and `drain` at the hub. Without it they are refused there, and everything else works.
- {apiGroups: [""], resources: [nodes], verbs: [patch]}
# kube-system stands for the cluster.
- {apiGroups: [""], resources: [namespaces], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: muster-agent}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: muster-agent}
subjects:
- {kind: ServiceAccount, name: muster-agent, namespace: muster-system}
---
# What the agent does in the namespaces of jobs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: muster-agent-jobs}
rules:
- {apiGroups: [""], resources: [pods], verbs: [create, patch, delete]}
- {apiGroups: [""], resources: [pods/log], verbs: [get]}
# Commands that people run in them by the hub, whose audit log has each. API servers before 1.35 ask for get, later ones for create.
- {apiGroups: [""], resources: [pods/exec, pods/attach], verbs: [get, create]}
# Each Pod gets a Job as its owner. That Job and the kubelet's events show how a Pod ended that went while the agent was down.
- {apiGroups: [batch], resources: [jobs], verbs: [get, create, delete]}
- {apiGroups: [""], resources: [events], verbs: [list]}
# Jobs that are moved: as a drain does it, so that disruption budgets are kept.
- {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
- {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list]}
# What templates name travels with the job, the Service among it by which pods find each other. By name only: it lists none.
- {apiGroups: [""], resources: [configmaps, secrets, serviceaccounts, services], verbs: [get, create, patch, delete]}
# Namespaces of jobs are made where they are missing. Has no effect in a namespace.
- {apiGroups: [""], resources: [namespaces], verbs: [create]}
---
# In all namespaces. To keep the agent to some, so that it cannot read Secrets elsewhere, bind the role there instead:
#
#   muster cluster join NAME --kubernetes IMAGE --namespaces team-a,team-b
#
# prints it so, and the Helm chart does it for its value `namespaces`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: muster-agent-jobs}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: muster-agent-jobs}
subjects:
- {kind: ServiceAccount, name: muster-agent, namespace: muster-system}
---
# Where several agents stand by, one works at a time.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: muster-agent, namespace: muster-system}
rules:
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: muster-agent, namespace: muster-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: muster-agent}
subjects:
- {kind: ServiceAccount, name: muster-agent, namespace: muster-system}

# The permissions of a Kubernetes member's agent. The tests of `cargo xtask kube` run with exactly these.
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
# The requests of all Pods, and the capacity of Nodes.
- {apiGroups: [""], resources: [pods], verbs: [get, list, watch]}
- {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
# Devices of DRA drivers. Without this rule, only those of device plugins are counted.
- {apiGroups: [resource.k8s.io], resources: [deviceclasses, resourceslices, resourceclaims], verbs: [list, watch]}
# The API server's metrics show whether Pods can request DRA devices as extended resources.
- {nonResourceURLs: [/metrics], verbs: [get]}
# `muster burst discover`.
- {apiGroups: [karpenter.sh], resources: [nodepools], verbs: [list]}
# `kubectl cordon` and `drain` at the hub, and holding an autoscaler's Nodes. Everything else works without it.
- {apiGroups: [""], resources: [nodes], verbs: [patch]}
# The uid of kube-system identifies the cluster.
- {apiGroups: [""], resources: [namespaces], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: muster-agent}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: muster-agent}
subjects:
- {kind: ServiceAccount, name: muster-agent, namespace: muster-system}
---
# The agent's permissions in the namespaces of jobs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: muster-agent-jobs}
rules:
- {apiGroups: [""], resources: [pods], verbs: [create, patch, delete]}
- {apiGroups: [""], resources: [pods/log], verbs: [get]}
# Exec, attach and port forwarding through the hub, which audits them. Exec also carries working folders, datasets and outputs.
# API servers before 1.35 ask for get, later ones for create.
- {apiGroups: [""], resources: [pods/exec, pods/attach, pods/portforward], verbs: [get, create]}
# Each Pod gets a Job as its owner. That Job and the kubelet's events show the result of a Pod that was deleted while the agent was down.
- {apiGroups: [batch], resources: [jobs], verbs: [get, create, delete]}
- {apiGroups: [""], resources: [events], verbs: [list]}
# Jobs are moved by eviction, which respects disruption budgets.
- {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
- {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list]}
# The agent copies the objects that a template names. It accesses them by name and cannot list them.
- {apiGroups: [""], resources: [configmaps, secrets, serviceaccounts, services], verbs: [get, create, patch, delete]}
# It also copies a job's claims, which it never deletes, and the budgets and policies that select its pods. Without these rules,
# jobs run without those objects and get a warning.
- {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, create, patch]}
- {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, create, patch, delete]}
- {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [get, create, patch, delete]}
# Copies of the ResourceClaimTemplates that jobs name. Without this rule, such jobs wait.
- {apiGroups: [resource.k8s.io], resources: [resourceclaimtemplates], verbs: [get, create, patch, delete]}
# Asking the Cluster Autoscaler for all Nodes of a gang or none.
- {apiGroups: [autoscaling.x-k8s.io], resources: [provisioningrequests], verbs: [get, list, create]}
- {apiGroups: [""], resources: [podtemplates], verbs: [create]}
# `muster cluster remove` deletes the teams' caches, and names the other claims.
- {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list]}
- {apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: [muster-cache], verbs: [delete]}
# Namespaces of jobs are made where they are missing. Has no effect in a namespace.
- {apiGroups: [""], resources: [namespaces], verbs: [create]}
---
# In all namespaces. To keep the agent to some, so that it cannot read Secrets elsewhere, bind the role there instead:
#
#   muster cluster join NAME --kubernetes IMAGE --namespaces team-a,team-b
#
# prints such bindings, and the Helm chart creates them from its value `namespaces`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: muster-agent-jobs}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: muster-agent-jobs}
subjects:
- {kind: ServiceAccount, name: muster-agent, namespace: muster-system}
---
# Leader election among several agents.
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

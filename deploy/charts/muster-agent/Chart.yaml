apiVersion: v2
name: muster-agent
description: The agent that makes this cluster a member of a Muster federation
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.29-0"

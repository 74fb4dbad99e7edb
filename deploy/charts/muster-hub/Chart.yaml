apiVersion: v2
name: muster-hub
description: The hub of a Muster federation, inside of a cluster
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.29-0"

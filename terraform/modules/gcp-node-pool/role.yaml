title: Muster gcp-node-pool
stage: GA
includedPermissions:
- compute.instanceGroupManagers.get
- compute.instanceGroupManagers.list
- compute.machineTypes.list
- container.clusters.get
- container.clusters.update
- container.operations.get

# Set by the pool, in spec.variables.

variable "cluster_name" {
  description = "Name of the EKS cluster."
  type        = string
}

variable "instance_type" {
  description = "Type of the GPU machines, such as p4d.24xlarge."
  type        = string
}

variable "subnet_id" {
  description = "A subnet in spec.location.zone."
  type        = string
}

variable "node_role_arn" {
  description = "IAM role of the cluster's Nodes."
  type        = string
}

variable "release_version" {
  description = "Version of the EKS machine image. The newest for the cluster's version if not set."
  type        = string
  default     = null
}

variable "disk_gib" {
  description = "Size of each machine's disk."
  type        = number
  default     = 200
}

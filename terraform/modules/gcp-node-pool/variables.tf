# Set by the pool, in spec.variables.

variable "project" {
  description = "Id of the Google Cloud project."
  type        = string
}

variable "cluster_name" {
  description = "Name of the GKE cluster."
  type        = string
}

variable "cluster_location" {
  description = "Zone or region of the cluster's control plane."
  type        = string
}

variable "machine_type" {
  description = "Type of the GPU machines, such as a2-highgpu-8g."
  type        = string
}

variable "accelerator" {
  description = "Google's name of the GPU, such as nvidia-tesla-a100."
  type        = string
}

variable "service_account" {
  description = "Email address of the Nodes' service account."
  type        = string
}

variable "disk_gib" {
  description = "Size of each machine's disk."
  type        = number
  default     = 200
}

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

variable "driver_version" {
  description = "The NVIDIA driver that GKE installs: DEFAULT, LATEST, or INSTALLATION_DISABLED if you install your own."
  type        = string
  default     = "DEFAULT"
  nullable    = false

  validation {
    condition     = contains(["DEFAULT", "LATEST", "INSTALLATION_DISABLED"], var.driver_version)
    error_message = "The variable driver_version must be DEFAULT, LATEST or INSTALLATION_DISABLED."
  }
}

variable "disk_gib" {
  description = "Size of each machine's disk."
  type        = number
  default     = 200
}

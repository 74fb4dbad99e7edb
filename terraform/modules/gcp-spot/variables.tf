# Set by the pool, in spec.variables.

variable "project" {
  description = "Id of the Google Cloud project."
  type        = string
}

variable "machine_type" {
  description = "Type of the GPU machines, such as a2-highgpu-8g."
  type        = string
}

variable "subnetwork" {
  description = "Name of a subnetwork in spec.location.region. That of the default network if not set."
  type        = string
  default     = null
}

variable "image" {
  description = "A Debian or Ubuntu image with NVIDIA's driver and container toolkit: PROJECT/IMAGE. Google's Deep Learning VM image if not set."
  type        = string
  default     = null
}

variable "muster_url" {
  description = "URL of an executable `muster` of the hub's version, for machines that cannot run the hub's own."
  type        = string
  default     = null
}

variable "muster_sha256" {
  description = "SHA-256 of that executable. Set it together with muster_url."
  type        = string
  default     = null
}

variable "hub_url" {
  description = "URLs of the hub's agent ports as the machines reach them, separated by commas. The replicas' own addresses if not set."
  type        = string
  default     = null
}

variable "kubernetes_url" {
  description = "Where the machines download kubeadm, kubelet and kubectl."
  type        = string
  default     = "https://dl.k8s.io/release"
}

variable "control_type" {
  description = "Type of the on-demand machine that runs the control plane and the agent."
  type        = string
  default     = "e2-medium"
}

variable "disk_gib" {
  description = "Size of each machine's disk."
  type        = number
  default     = 200
}

variable "public_ip" {
  description = "Whether the machines get public addresses. Without them the subnet needs NAT. If not set, they do only without subnetwork."
  type        = bool
  default     = null
}

variable "preemption_notice" {
  description = "Whether spot machines get a notice 120 s before Google shuts them down. Needs the provider hashicorp/google-beta."
  type        = bool
  default     = false
}

variable "power_off_after_seconds" {
  description = "Seconds without the hub after which the machines power themselves off; 0 for never."
  type        = number
  default     = 0
}

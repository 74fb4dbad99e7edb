# Renders the boot scripts of a small Kubernetes cluster: one control machine with the agent, and the GPU machines.

variable "member" { type = string }
variable "members_entry" { type = string }
variable "join_url" { type = string }
variable "ca_pin" { type = string }
variable "kubernetes_url" { type = string }
variable "location" { type = object({ provider = string, region = string, zone = string }) }
variable "shape" { type = object({ count = number, gpu = object({ model = string, count = number }) }) }

variable "join_token" {
  type      = string
  sensitive = true
}

variable "muster_url" {
  description = "URL of the executable `muster`. The hub serves its own if this is not set."
  type        = string
  default     = null
}

variable "muster_sha256" {
  description = "SHA-256 of the file at muster_url."
  type        = string
  default     = null
}

variable "control_address" {
  description = "Private address of the control machine. Only the output `workers` depends on it."
  type        = string
}

variable "notice_seconds" {
  description = "The preemption notice that the GPU machines have requested from Google Cloud; 0 for none."
  type        = number
  default     = 0
}

variable "power_off_after_seconds" {
  description = "Seconds without the hub after which the machines power off; 0 for never."
  type        = number
  default     = 0
  nullable    = false

  validation {
    condition     = can(regex("^[0-9]{1,15}$", var.power_off_after_seconds))
    error_message = "The variable power_off_after_seconds must be a whole number of seconds, or 0 for never."
  }
}

# The secret with which Nodes join the cluster. It must stay the same when a later run brings a new join token.
resource "terraform_data" "secret" {
  input = sha256("nodes ${var.join_token}")

  lifecycle {
    ignore_changes = [input]

    precondition {
      condition     = !can(regex("^https://(127\\.|localhost|\\[::1\\])", var.join_url))
      error_message = "No machine reaches the hub at ${var.join_url}: set the variable hub_url."
    }
    precondition {
      condition     = (var.muster_url == null) == (var.muster_sha256 == null)
      error_message = "Set both muster_url and muster_sha256, or neither: the machines then get the executable from the hub."
    }
    precondition {
      condition     = var.muster_sha256 == null || can(regex("^[0-9a-f]{64}$", var.muster_sha256))
      error_message = "The variable muster_sha256 must be 64 hexadecimal digits, as sha256sum prints them."
    }
    precondition {
      condition     = var.shape.count <= 200
      error_message = "The pod network has room for 200 Nodes: lower the count in spec.nodes."
    }
  }
}

locals {
  secret = sensitive(terraform_data.secret.output)

  # The control machine fills in its address. No registry can have this image's name, so nobody else can supply it.
  fence = { address = "CONTROL_ADDRESS:7460", image = "muster.invalid/helper:agent" }

  team_cache = { storageClass = "muster-cache" }

  common = {
    NODE_TOKEN      = "${substr(local.secret, 0, 6)}.${substr(local.secret, 6, 16)}"
    CONSOLE         = "/dev/console"
    HELPER_IMAGE    = local.fence.image
    KUBERNETES_URL  = var.kubernetes_url
    POWER_OFF_AFTER = var.power_off_after_seconds
  }

  place = "topology.kubernetes.io/region=${var.location.region},topology.kubernetes.io/zone=${var.location.zone}"

  control = merge(local.common, {
    ROLE       = "control"
    NODE       = "${var.member}-control"
    LABELS     = local.place
    WORKERS    = var.shape.count
    GPUS       = var.shape.gpu.count
    MEMBER     = var.member
    ENTRY      = jsonencode(merge(jsondecode(var.members_entry), { nodes = [], fence = local.fence, teamCache = local.team_cache }))
    JOIN_URL   = var.join_url
    JOIN_TOKEN = var.join_token
    CA_PIN     = var.ca_pin

    CACHE_CLASS   = local.team_cache.storageClass
    MUSTER_URL    = var.muster_url == null ? "" : var.muster_url
    MUSTER_SHA256 = var.muster_sha256 == null ? "" : var.muster_sha256
  })

  workers = [for index in range(var.shape.count) : merge(local.common, {
    ROLE    = "worker"
    NODE    = "${var.member}-${index}"
    LABELS  = "${local.place},nvidia.com/gpu.product=${var.shape.gpu.model}"
    CLOUD   = var.location.provider
    CONTROL = var.control_address

    NOTICE_SECONDS = var.notice_seconds
  })]

  # Google Cloud runs the script at every boot, so it returns early on a machine that is set up.
  wrapper = <<-EOT
    #!/bin/bash
    set -eu
    [ ! -e /etc/muster/machine.env ] || exit 0
    install -D -m 600 /dev/stdin /etc/muster/machine.env <<'END_OF_SETTINGS'
    %s
    END_OF_SETTINGS
    base64 -d <<'END_OF_SCRIPT' | gunzip | install -D -m 700 /dev/stdin /usr/local/sbin/muster-machine
    %s
    END_OF_SCRIPT
    exec /usr/local/sbin/muster-machine boot
  EOT

  source = join("", [for name in ["executable.sh", "boot.sh"] : file("${path.module}/${name}")])

  # EC2 takes only 16 KB of user data, so the script is compressed and has no comments.
  script = base64gzip(replace(local.source, "/(?m)^ *#( .*)?\n/", ""))
}

output "control" {
  description = "Boot script of the control machine."
  sensitive   = true
  value = format(local.wrapper, join("\n", [
    for name, value in local.control : "${name}='${replace(value, "'", "'\\''")}'"
  ]), local.script)
}

output "workers" {
  description = "Boot script of each GPU machine."
  sensitive   = true
  value = [for worker in local.workers : format(local.wrapper, join("\n", [
    for name, value in worker : "${name}='${replace(value, "'", "'\\''")}'"
  ]), local.script)]
}

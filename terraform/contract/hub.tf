# The variables that the hub gives to every module. Copy this file into your own module; see README.md beside it.

variable "hub" {
  description = "Id of the federation: 32 hexadecimal digits."
  type        = string
}

variable "pool" {
  description = "Name of the burst pool."
  type        = string
}

variable "intent" {
  description = "Id of this member's request: 16 hexadecimal digits."
  type        = string
}

variable "member" {
  description = "Name of the new member, or of the Node group."
  type        = string
}

variable "join_url" {
  description = "URLs of the hub's agent ports, separated by commas. Their order differs between runs."
  type        = string
}

variable "ca_pin" {
  description = "Fingerprint of the hub's certificate authority: sha256:HEX."
  type        = string
}

variable "join_token" {
  description = "One-time token of the agent, new in each run. Empty during removal and for Node groups."
  type        = string
  sensitive   = true
}

variable "members_entry" {
  description = "The JSON for `muster agent --members-entry`."
  type        = string
}

variable "muster" {
  description = "Path of the executable `muster` on the leader's machine."
  type        = string
}

variable "location" {
  description = "The pool's spec.location."
  type        = object({ provider = string, region = string, zone = optional(string) })
}

variable "price_class" {
  description = "The pool's spec.priceClass: spot, onDemand or onPrem."
  type        = string
}

variable "price_cap" {
  description = "The pool's spec.priceCap: USD per hour for all Nodes of this member together."
  type        = number
}

variable "nodes" {
  description = "The pool's spec.nodes."
  type = list(object({
    count  = number
    cpu    = string
    memory = string
    gpu    = optional(object({ model = string, count = number }))
  }))
}

locals {
  # Tags of all resources. member.sh finds them by these, without the state.
  tags = { muster-hub = var.hub, muster-pool = var.pool, muster-intent = var.intent }

  # A resource name of 32 characters that is unique in the cloud account.
  name = "muster-${substr(var.hub, 0, 8)}-${var.intent}"
}

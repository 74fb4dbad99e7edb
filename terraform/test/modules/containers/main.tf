# Like the spot modules, but each machine is a systemd container on this machine.

variable "downloads" { type = string }
variable "muster_url" { default = null }
variable "muster_sha256" { default = null }
variable "hub_url" { default = null }

# Bad input.
variable "wrong_token" { default = null }
variable "has_driver" { default = true }

module "machines" {
  source          = "./machines"
  member          = var.member
  members_entry   = var.members_entry
  join_url        = coalesce(var.hub_url, var.join_url)
  join_token      = coalesce(var.wrong_token, var.join_token, "removal")
  ca_pin          = var.ca_pin
  muster_url      = var.muster_url
  muster_sha256   = var.muster_sha256
  kubernetes_url  = var.downloads
  location        = var.location
  shape           = var.nodes[0]
  control_address = "192.0.2.10"
}

resource "terraform_data" "machine" {
  count = var.nodes[0].count + 1
  input = local.tags

  provisioner "local-exec" {
    command     = "sh member.sh create ${10 + count.index}"
    environment = { USER_DATA = concat([module.machines.control], module.machines.workers)[count.index] }
  }
}

# Like the spot modules, but each machine is a systemd container on this machine.

variable "downloads" { type = string }
variable "muster_sha256" { type = string }

module "machines" {
  source          = "./machines"
  member          = var.member
  members_entry   = var.members_entry
  join_url        = var.join_url
  join_token      = var.join_token
  ca_pin          = var.ca_pin
  muster_url      = "${var.downloads}/muster"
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

# Creates a member on Compute Engine: an on-demand control machine and the GPU machines, without any service account.
# Names are unique, so a run fails instead of creating a machine twice.

terraform {
  required_version = ">= 1.5.0"
  required_providers {
    google = { source = "hashicorp/google", version = "7.33.0" }
  }
}

provider "google" {
  project = var.project
  region  = var.location.region
  zone    = var.location.zone
}

locals {
  shape   = var.nodes[0]
  is_spot = var.price_class == "spot"

  # The hub gives no token to a removal. `terraform destroy` still reads data sources and checks their conditions, so those that
  # only a new member needs are left out then.
  is_removal = nonsensitive(var.join_token == "")

  # overrides/preemption_notice.tf replaces this.
  notice_seconds = 0

  # G2 and A3 refuse the default, pd-standard. Series after these take only Hyperdisk.
  persistent_disk_types = "^(custom|a2|a3-(high|mega|edge)gpu|c2d?|c3d?|e2|f1|g1|g2|h3|m[123]|n1|n2d?|t2[ad]|z3)-"
  disk_types = {
    for role, type in { control = var.control_type, gpu = var.machine_type } :
    role => can(regex(local.persistent_disk_types, type)) ? "pd-balanced" : "hyperdisk-balanced"
  }
}

locals {
  uses_default_network = var.subnetwork == null
  public_ip            = coalesce(var.public_ip, local.uses_default_network)

  # A removal looks up no defaults, but the provider still demands a network.
  subnetwork = try(
    data.google_compute_subnetwork.this[0],
    data.google_compute_subnetworks.default[0].subnetworks[0],
    { network = "default", self_link = "default" },
  )
  image = try(data.google_compute_image.default[0].self_link, var.image)
}

data "google_compute_subnetwork" "this" {
  count = local.uses_default_network ? 0 : 1
  name  = var.subnetwork
}

# Unlike a single subnetwork, a list can be empty without an error of the provider, so the message can name the next step.
data "google_compute_subnetworks" "default" {
  count  = local.uses_default_network && !local.is_removal ? 1 : 0
  filter = "name = \"default\""

  lifecycle {
    precondition {
      condition     = local.public_ip
      error_message = "Machines without public addresses need Cloud NAT: remove the variable public_ip, or set subnetwork to one with NAT."
    }
    postcondition {
      condition     = try(length(self.subnetworks), 0) > 0
      error_message = "${var.project} has no default subnetwork in ${var.location.region}: set the variable subnetwork, or run `gcloud compute networks create default`."
    }
  }
}

# The provider cannot list routes, so gcloud checks them before the first machine is bought.
resource "terraform_data" "route" {
  count = local.uses_default_network ? 1 : 0

  provisioner "local-exec" {
    command = "sh member.sh route ${basename(local.subnetwork.network)}"
  }
}

data "google_compute_image" "default" {
  count   = var.image == null && !local.is_removal ? 1 : 0
  project = "deeplearning-platform-release"
  family  = "common-cu129-ubuntu-2404-nvidia-580"
}

data "google_compute_machine_types" "gpu" {
  zone   = var.location.zone
  filter = "name = \"${var.machine_type}\""

  lifecycle {
    postcondition {
      condition     = sum(concat([0], flatten(self.machine_types[*].accelerators[*].guest_accelerator_count))) == local.shape.gpu.count
      error_message = "${var.location.zone} offers no ${var.machine_type} with ${local.shape.gpu.count} GPUs: choose another type or zone, or correct spec.nodes."
    }
  }
}

module "machines" {
  source          = "./machines"
  member          = var.member
  members_entry   = var.members_entry
  join_url        = coalesce(var.hub_url, var.join_url)
  join_token      = var.join_token
  ca_pin          = var.ca_pin
  muster_url      = var.muster_url
  muster_sha256   = var.muster_sha256
  kubernetes_url  = var.kubernetes_url
  location        = var.location
  shape           = local.shape
  control_address = google_compute_instance.control.network_interface[0].network_ip

  notice_seconds          = local.notice_seconds
  power_off_after_seconds = var.power_off_after_seconds
}

# Firewall rules have no labels, so member.sh finds this one by its description.
resource "google_compute_firewall" "member" {
  name        = local.name
  description = "${var.hub}/${var.pool}/${var.intent}"
  network     = local.subnetwork.network
  source_tags = [local.name]
  target_tags = [local.name]

  allow {
    protocol = "all"
  }
}

# The rules that come with the default network open SSH to the internet, with the priority 65534. This rule outranks only those,
# so the member's rule and an administrator's own still admit their traffic.
resource "google_compute_firewall" "others" {
  count         = local.uses_default_network ? 1 : 0
  name          = "${local.name}-others"
  description   = google_compute_firewall.member.description
  network       = local.subnetwork.network
  priority      = 65533
  source_ranges = ["0.0.0.0/0"]
  target_tags   = [local.name]

  deny {
    protocol = "all"
  }
}

resource "google_compute_instance" "control" {
  name         = "${local.name}-control"
  machine_type = var.control_type
  labels       = local.tags
  tags         = google_compute_firewall.member.target_tags
  metadata     = { startup-script = module.machines.control }
  depends_on   = [google_compute_firewall.others, terraform_data.route]

  boot_disk {
    initialize_params {
      image  = local.image
      size   = var.disk_gib
      type   = local.disk_types.control
      labels = local.tags
    }
  }

  network_interface {
    subnetwork = local.subnetwork.self_link
    dynamic "access_config" {
      for_each = local.public_ip ? [1] : []
      content {}
    }
  }

  # A repeated run has a new join token, and the pool may have been edited since the first.
  lifecycle {
    ignore_changes = all
  }
}

resource "google_compute_instance" "gpu" {
  count        = local.shape.count
  name         = "${local.name}-${count.index}"
  machine_type = var.machine_type
  labels       = local.tags
  tags         = google_compute_firewall.member.target_tags
  metadata     = { startup-script = module.machines.workers[count.index] }

  # A preempted machine stays in the listing, because its absence would not prove its end.
  # overrides/preemption_notice.tf repeats this block.
  scheduling {
    provisioning_model          = local.is_spot ? "SPOT" : "STANDARD"
    preemptible                 = local.is_spot
    instance_termination_action = local.is_spot ? "STOP" : null
    automatic_restart           = !local.is_spot
    on_host_maintenance         = "TERMINATE"
  }

  boot_disk {
    initialize_params {
      image  = local.image
      size   = var.disk_gib
      type   = local.disk_types.gpu
      labels = local.tags
    }
  }

  network_interface {
    subnetwork = local.subnetwork.self_link
    nic_type   = "GVNIC"
    dynamic "access_config" {
      for_each = local.public_ip ? [1] : []
      content {}
    }
  }

  lifecycle {
    ignore_changes = all

    precondition {
      condition     = !var.preemption_notice || local.notice_seconds > 0
      error_message = "preemption_notice needs its override file: copy overrides/preemption_notice.tf to preemption_notice_override.tf."
    }
  }
}

# Adds GPU Nodes to a GKE cluster, as a node pool of fixed size. GKE installs the driver and the device plugin.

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
}

data "google_compute_machine_types" "gpu" {
  zone   = var.location.zone
  filter = "name = \"${var.machine_type}\""

  lifecycle {
    postcondition {
      condition     = length(self.machine_types) > 0
      error_message = "${var.location.zone} does not offer ${var.machine_type}: choose another type or zone."
    }
  }
}

resource "google_container_node_pool" "gpu" {
  name           = local.name
  cluster        = var.cluster_name
  location       = var.cluster_location
  node_locations = [var.location.zone]
  node_count     = local.shape.count

  node_config {
    machine_type    = var.machine_type
    spot            = local.is_spot
    disk_size_gb    = var.disk_gib
    service_account = var.service_account
    oauth_scopes    = ["https://www.googleapis.com/auth/cloud-platform"]
    resource_labels = local.tags

    labels = {
      "muster.sh/node-group"   = var.member
      "nvidia.com/gpu.product" = local.shape.gpu.model
    }

    guest_accelerator {
      type  = var.accelerator
      count = local.shape.gpu.count
      gpu_driver_installation_config {
        gpu_driver_version = var.driver_version
      }
    }
  }

  # The hub ends a run after 30 minutes.
  timeouts {
    create = "25m"
    delete = "25m"
  }

  lifecycle {
    ignore_changes = all
  }
}

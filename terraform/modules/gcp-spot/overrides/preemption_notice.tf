# Requests Google's preemption notice. Only the beta provider has the field, and a variable cannot select a provider, so the hub adds
# this file as an override when the pool sets preemption_notice.

terraform {
  required_providers {
    google = { source = "hashicorp/google-beta", version = "7.33.0" }
  }
}

locals {
  # Google offers no other period.
  notice_seconds = 120
}

resource "google_compute_instance" "gpu" {
  # An override replaces the whole block.
  scheduling {
    provisioning_model          = local.is_spot ? "SPOT" : "STANDARD"
    preemptible                 = local.is_spot
    instance_termination_action = local.is_spot ? "STOP" : null
    automatic_restart           = !local.is_spot
    on_host_maintenance         = "TERMINATE"

    dynamic "preemption_notice_duration" {
      for_each = local.is_spot ? [1] : []
      content {
        seconds = local.notice_seconds
      }
    }
  }
}

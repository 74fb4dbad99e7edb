# Run with terraform/test/run, which supplies the provider and the hub's variables.

mock_provider "google" {
  mock_data "google_compute_image" {
    defaults = { self_link = "newest" }
  }
  mock_data "google_compute_subnetworks" {
    defaults = { subnetworks = [{
      name        = "default", self_link = "found", network = "default", network_name = "default", network_self_link = "default",
      description = "", ip_cidr_range = "10.128.0.0/20", private_ip_google_access = false
    }] }
  }
  mock_data "google_compute_machine_types" {
    defaults = {
      machine_types = [{
        name                     = "a2-highgpu-8g", description = "", guest_cpus = 96, memory_mb = 696320, self_link = "", is_shared_cpus = false,
        maximum_persistent_disks = 1, maximum_persistent_disks_size_gb = 1, deprecated = [], bundled_local_ssds = [],
        accelerators             = [{ guest_accelerator_count = 8, guest_accelerator_type = "nvidia-tesla-a100" }]
      }]
    }
  }
}

variables {
  location     = { provider = "gcp", region = "us-central1", zone = "us-central1-a" }
  project      = "p"
  machine_type = "a2-highgpu-8g"
  subnetwork   = "default"
  image        = "image"
}

run "buys_on_demand" {
  command = plan
  variables {
    price_class = "onDemand"
  }
  assert {
    condition     = google_compute_instance.gpu[0].scheduling[0].provisioning_model == "STANDARD"
    error_message = "An on-demand pool must not ask for spot machines."
  }
}

run "uses_hyperdisk_where_the_series_needs_it" {
  command = plan
  variables {
    machine_type = "a3-ultragpu-8g"
  }
  assert {
    condition     = google_compute_instance.gpu[0].boot_disk[0].initialize_params[0].type == "hyperdisk-balanced"
    error_message = "A3 Ultra takes no Persistent Disk."
  }
  assert {
    condition     = google_compute_instance.control.boot_disk[0].initialize_params[0].type == "pd-balanced"
    error_message = "E2 takes no Hyperdisk."
  }
}

run "refuses_a_notice_that_it_cannot_request" {
  command = plan
  variables {
    preemption_notice = true
  }
  expect_failures = [google_compute_instance.gpu]
}

run "keeps_a_named_subnetwork_and_image" {
  command = plan
  assert {
    condition = alltrue([
      for one in concat([google_compute_instance.control], google_compute_instance.gpu) :
      one.boot_disk[0].initialize_params[0].image == "image" && length(one.network_interface[0].access_config) == 0
    ])
    error_message = "The machines must use what the pool names, without public addresses."
  }
  assert {
    condition     = length(data.google_compute_subnetworks.default) + length(data.google_compute_image.default) + length(google_compute_firewall.others) == 0
    error_message = "Such a pool must need no further permission or quota."
  }
}

run "finds_subnetwork_and_image" {
  command = plan
  variables {
    subnetwork = null
    image      = null
  }
  assert {
    condition = alltrue([
      for one in concat([google_compute_instance.control], google_compute_instance.gpu) :
      one.boot_disk[0].initialize_params[0].image == "newest" && length(one.network_interface[0].access_config) == 1
    ])
    error_message = "The machines must get the newest image and public addresses."
  }
  assert {
    condition     = google_compute_instance.gpu[0].network_interface[0].subnetwork == "found"
    error_message = "The machines must be in the default subnetwork."
  }
  assert {
    condition     = google_compute_firewall.others[0].priority < 65534 && one(google_compute_firewall.others[0].deny).protocol == "all"
    error_message = "The default rules must not open the machines to the internet."
  }
}

run "refuses_without_a_default_network" {
  command = plan
  variables {
    subnetwork = null
  }
  override_data {
    target = data.google_compute_subnetworks.default
    values = { subnetworks = [] }
  }
  expect_failures = [data.google_compute_subnetworks.default]
}

run "refuses_private_machines_without_a_subnetwork" {
  command = plan
  variables {
    subnetwork = null
    public_ip  = false
  }
  expect_failures = [data.google_compute_subnetworks.default]
}

run "removes_without_lookups" {
  command = plan
  variables {
    subnetwork = null
    image      = null
    public_ip  = false
    join_token = ""
  }
  assert {
    condition     = length(data.google_compute_subnetworks.default) + length(data.google_compute_image.default) == 0
    error_message = "A failed lookup must not prevent a removal."
  }
}

run "buys_spot_without_credentials" {
  variables {
    machine_type            = "g2-standard-96"
    power_off_after_seconds = 172800
  }
  assert {
    condition     = google_compute_instance.gpu[0].boot_disk[0].initialize_params[0].type == "pd-balanced"
    error_message = "G2 takes neither the default disk nor a Hyperdisk to boot from."
  }
  assert {
    condition     = alltrue([for one in concat([google_compute_instance.control], google_compute_instance.gpu) : strcontains(one.metadata["startup-script"], "POWER_OFF_AFTER='172800'")])
    error_message = "Every machine must know when to power off."
  }
  assert {
    condition     = google_compute_instance.gpu[1].scheduling[0].provisioning_model == "SPOT"
    error_message = "The GPU machines must be spot machines."
  }
  assert {
    condition     = length(google_compute_instance.gpu[0].service_account) == 0
    error_message = "Machines must have no service account."
  }
  assert {
    condition     = strcontains(google_compute_instance.gpu[1].metadata["startup-script"], "CLOUD='gcp'")
    error_message = "GPU machines must watch Google's notices."
  }
  assert {
    condition     = strcontains(google_compute_instance.gpu[1].metadata["startup-script"], "NOTICE_SECONDS='0'")
    error_message = "Machines must not count on a notice that was not requested."
  }
}

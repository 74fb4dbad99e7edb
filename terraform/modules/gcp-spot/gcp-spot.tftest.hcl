# Run with terraform/test/run, which supplies the provider and the hub's variables.

mock_provider "google" {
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
  location      = { provider = "gcp", region = "us-central1", zone = "us-central1-a" }
  project       = "p"
  machine_type  = "a2-highgpu-8g"
  subnetwork    = "default"
  image         = "image"
  muster_url    = "https://example.com/muster"
  muster_sha256 = "0000000000000000000000000000000000000000000000000000000000000000"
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

run "buys_spot_without_credentials" {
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
}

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
  location         = { provider = "gcp", region = "us-central1", zone = "us-central1-a" }
  project          = "p"
  machine_type     = "a2-highgpu-8g"
  cluster_name     = "training"
  cluster_location = "us-central1"
  accelerator      = "nvidia-tesla-a100"
  service_account  = "nodes@example.com"
}

run "installs_the_default_driver" {
  command = plan
  assert {
    condition     = google_container_node_pool.gpu.node_config[0].guest_accelerator[0].gpu_driver_installation_config[0].gpu_driver_version == "DEFAULT"
    error_message = "A pool that names no driver must get GKE's default."
  }
}

run "installs_the_chosen_driver" {
  command = plan
  variables {
    driver_version = "LATEST"
  }
  assert {
    condition     = google_container_node_pool.gpu.node_config[0].guest_accelerator[0].gpu_driver_installation_config[0].gpu_driver_version == "LATEST"
    error_message = "GKE must get the pool's choice."
  }
}

run "refuses_a_driver_number" {
  command = plan
  variables {
    driver_version = "580"
  }
  expect_failures = [var.driver_version]
}

run "labels_its_nodes" {
  command = plan
  assert {
    condition     = google_container_node_pool.gpu.node_config[0].labels["muster.sh/node-group"] == var.member
    error_message = "The hub finds the Nodes by this label."
  }
  assert {
    condition     = google_container_node_pool.gpu.node_count == 2 && length(google_container_node_pool.gpu.node_locations) == 1
    error_message = "GKE creates node_count Nodes in each zone."
  }
}

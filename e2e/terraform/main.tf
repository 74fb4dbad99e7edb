# What a team keeps in Terraform: typed resources, and custom kinds through `kubernetes_manifest`, which applies server-side.
terraform {
  required_providers {
    kubernetes = { source = "hashicorp/kubernetes", version = "3.1.0" }
  }
}

variable "epochs" {
  type = number
}

resource "kubernetes_namespace_v1" "team" {
  metadata {
    name = "terraform"
  }
}

locals {
  namespace = kubernetes_namespace_v1.team.metadata[0].name
}

resource "kubernetes_config_map_v1" "settings" {
  metadata {
    name      = "settings"
    namespace = local.namespace
  }
  data = { EPOCHS = var.epochs }
}

resource "kubernetes_secret_v1" "token" {
  metadata {
    name      = "token"
    namespace = local.namespace
  }
  data = { TOKEN = "not-a-secret" }
}

resource "kubernetes_service_account_v1" "trainer" {
  metadata {
    name      = "trainer"
    namespace = local.namespace
  }
}

resource "kubernetes_role_binding_v1" "viewers" {
  metadata {
    name      = "viewers"
    namespace = local.namespace
  }
  role_ref {
    api_group = "rbac.authorization.k8s.io"
    kind      = "ClusterRole"
    name      = "view"
  }
  subject {
    kind = "Group"
    name = "research"
  }
}

resource "kubernetes_job_v1" "train" {
  metadata {
    name      = "train"
    namespace = local.namespace
  }
  spec {
    backoff_limit = 0
    template {
      metadata {}
      spec {
        container {
          name    = "main"
          image   = "busybox"
          command = ["sh", "-c", "echo \"$EPOCHS epochs\"; test -n \"$CUDA_VISIBLE_DEVICES\""]
          env_from {
            config_map_ref {
              name = kubernetes_config_map_v1.settings.metadata[0].name
            }
          }
          resources {
            limits = { "nvidia.com/gpu" = 1 }
          }
        }
      }
    }
  }
  wait_for_completion = true
}

resource "kubernetes_cron_job_v1" "report" {
  metadata {
    name      = "report"
    namespace = local.namespace
  }
  spec {
    schedule = "30 2 29 2 *"
    job_template {
      metadata {}
      spec {
        template {
          metadata {}
          spec {
            container {
              name    = "main"
              image   = "busybox"
              command = ["echo", "${var.epochs} epochs"]
            }
          }
        }
      }
    }
  }
}

resource "kubernetes_manifest" "limits" {
  manifest = {
    apiVersion = "v1"
    kind       = "ConfigMap"
    metadata   = { name = "limits", namespace = local.namespace }
    data       = { epochs = tostring(var.epochs) }
  }
}

resource "kubernetes_manifest" "priority" {
  manifest = {
    apiVersion = "kueue.x-k8s.io/v1beta2"
    kind       = "WorkloadPriorityClass"
    metadata   = { name = "terraform" }
    value      = var.epochs
  }
}

resource "kubernetes_manifest" "placement" {
  manifest = {
    apiVersion = "muster.sh/v1alpha1"
    kind       = "Placement"
    metadata   = { name = "training", namespace = local.namespace }
    spec       = { expectedDuration = "${var.epochs}h" }
  }
}

# Adds GPU Nodes to an EKS cluster, as a managed node group of fixed size.

terraform {
  required_version = ">= 1.5.0"
  required_providers {
    aws = { source = "hashicorp/aws", version = "6.46.0" }
  }
}

provider "aws" {
  region = var.location.region
  # The default of 25 would retry a zone without capacity for an hour.
  max_retries = 5

  default_tags {
    tags = local.tags
  }
}

locals {
  shape   = var.nodes[0]
  is_spot = var.price_class == "spot"
}

module "offer" {
  source        = "./offer"
  instance_type = var.instance_type
  subnet_id     = var.subnet_id
  zone          = var.location.zone
  is_spot       = local.is_spot
  price_cap     = var.price_cap
  shape         = local.shape
}

resource "aws_eks_node_group" "gpu" {
  cluster_name    = var.cluster_name
  node_group_name = local.name
  node_role_arn   = var.node_role_arn
  subnet_ids      = [var.subnet_id]
  instance_types  = [var.instance_type]
  capacity_type   = local.is_spot ? "SPOT" : "ON_DEMAND"
  ami_type        = "AL2023_x86_64_NVIDIA"
  release_version = var.release_version
  disk_size       = var.disk_gib
  depends_on      = [module.offer]

  labels = {
    "muster.sh/node-group"   = var.member
    "nvidia.com/gpu.product" = local.shape.gpu.model
  }

  # Pods without GPUs stay off these Nodes, which the hub removes when no job uses them.
  taint {
    key    = "nvidia.com/gpu"
    value  = "present"
    effect = "NO_SCHEDULE"
  }

  scaling_config {
    desired_size = local.shape.count
    min_size     = local.shape.count
    max_size     = local.shape.count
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

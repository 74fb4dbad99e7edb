# Creates a member on EC2: an on-demand control machine and the GPU machines, without any IAM role.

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

  # The hub gives no token to a removal. `terraform destroy` still reads data sources and checks their conditions, so those that
  # only a new member needs are left out then.
  is_removal = nonsensitive(var.join_token == "")

  # A machine that only stops would keep its disk, which is billed.
  on_shutdown = var.power_off_after_seconds > 0 ? "terminate" : null
}

# The defaults for a pool that names no subnet or no image. Other pools make none of these calls, and need no permission for them.
locals {
  finds_subnet = var.subnet_id == null && !local.is_removal
  finds_image  = var.image == null && !local.is_removal
  image_name   = "Deep Learning Base OSS Nvidia Driver GPU AMI (Ubuntu 24.04)"

  subnet_id = try(data.aws_subnet.default[0].id, var.subnet_id)
  # The newest image is listed first. The provider demands an image even for a removal.
  image = try(data.aws_ami_ids.default[0].ids[0], coalesce(var.image, "unused"))

  # An internet gateway serves only machines with public addresses. Any other default route is taken to lead to NAT.
  default_routes    = [for route in flatten(data.aws_route_table.default[*].routes) : route if route.cidr_block == "0.0.0.0/0"]
  internet_gateways = [for route in local.default_routes : route.gateway_id if can(regex("^igw-", route.gateway_id))]
  public_ip         = coalesce(var.public_ip, length(local.internet_gateways) > 0)
}

data "aws_ami_ids" "default" {
  count  = local.finds_image ? 1 : 0
  owners = ["amazon"]

  filter {
    name   = "name"
    values = ["${local.image_name} ????????"]
  }

  filter {
    name   = "state"
    values = ["available"]
  }

  lifecycle {
    postcondition {
      condition     = length(self.ids) > 0
      error_message = "${var.location.region} has no ${local.image_name}: set the variable image to an AMI with NVIDIA's driver and container toolkit."
    }
  }
}

# Unlike a single subnet, a list can be empty without an error of the provider, so the message can name the next step.
data "aws_subnets" "default" {
  count = local.finds_subnet ? 1 : 0

  filter {
    name   = "availability-zone"
    values = [var.location.zone]
  }

  filter {
    name   = "default-for-az"
    values = ["true"]
  }

  lifecycle {
    postcondition {
      condition     = length(self.ids) > 0
      error_message = "${var.location.zone} has no default subnet: set the variable subnet_id, or run `aws ec2 create-default-vpc` (`create-default-subnet` if that VPC exists)."
    }
  }
}

data "aws_subnet" "default" {
  count = local.finds_subnet ? 1 : 0
  id    = one(data.aws_subnets.default[0].ids)
}

data "aws_route_tables" "associated" {
  count = local.finds_subnet ? 1 : 0

  filter {
    name   = "association.subnet-id"
    values = [local.subnet_id]
  }
}

data "aws_route_table" "default" {
  count          = local.finds_subnet ? 1 : 0
  vpc_id         = data.aws_subnet.default[0].vpc_id
  route_table_id = one(data.aws_route_tables.associated[0].ids)

  # A subnet without a table of its own uses the VPC's main table.
  dynamic "filter" {
    for_each = length(data.aws_route_tables.associated[0].ids) == 0 ? [1] : []
    content {
      name   = "association.main"
      values = ["true"]
    }
  }

  lifecycle {
    postcondition {
      condition     = contains(self.routes[*].cidr_block, "0.0.0.0/0")
      error_message = "The default subnet has no route to the internet: route 0.0.0.0/0 in ${self.id} to an internet gateway, or set the variable subnet_id."
    }
  }
}

# A route stays in its table when its gateway is detached or deleted.
data "aws_internet_gateway" "default" {
  count               = local.finds_subnet ? length(local.internet_gateways) : 0
  internet_gateway_id = local.internet_gateways[0]

  lifecycle {
    precondition {
      condition     = local.public_ip
      error_message = "The default subnet reaches the internet only with public addresses: remove the variable public_ip, or set subnet_id to a subnet with NAT."
    }
    postcondition {
      condition     = contains(self.attachments[*].vpc_id, data.aws_subnet.default[0].vpc_id)
      error_message = "${self.internet_gateway_id} is detached from the default VPC: run `aws ec2 attach-internet-gateway`, or set the variable subnet_id."
    }
  }
}

module "offer" {
  source        = "./offer"
  count         = local.is_removal ? 0 : 1
  instance_type = var.instance_type
  subnet_id     = local.subnet_id
  zone          = var.location.zone
  is_spot       = local.is_spot
  price_cap     = var.price_cap
  shape         = local.shape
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
  control_address = aws_instance.control.private_ip

  power_off_after_seconds = var.power_off_after_seconds
}

resource "aws_security_group" "member" {
  name        = local.name
  description = "Traffic between the machines of ${var.member}"
  vpc_id      = one(module.offer[*].vpc_id)

  ingress {
    protocol  = "-1"
    from_port = 0
    to_port   = 0
    self      = true
  }

  egress {
    protocol    = "-1"
    from_port   = 0
    to_port     = 0
    cidr_blocks = ["0.0.0.0/0"]
  }
}

resource "aws_instance" "control" {
  ami                         = local.image
  instance_type               = var.control_type
  subnet_id                   = local.subnet_id
  vpc_security_group_ids      = [aws_security_group.member.id]
  associate_public_ip_address = local.public_ip
  user_data                   = module.machines.control
  tags                        = { Name = "${var.member}-control" }

  instance_initiated_shutdown_behavior = local.on_shutdown

  root_block_device {
    volume_size = var.disk_gib
    volume_type = "gp3"
    encrypted   = true
  }

  metadata_options {
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }

  # A repeated run has a new join token, and the pool may have been edited since the first.
  lifecycle {
    ignore_changes = all
  }
}

resource "aws_instance" "gpu" {
  count                       = local.shape.count
  ami                         = local.image
  instance_type               = var.instance_type
  subnet_id                   = local.subnet_id
  vpc_security_group_ids      = [aws_security_group.member.id]
  associate_public_ip_address = local.public_ip
  user_data                   = module.machines.workers[count.index]
  tags                        = { Name = "${var.member}-${count.index}" }

  # The provider sets this again after the launch, and EC2 refuses that call for a spot machine. One-time spot machines
  # terminate on shutdown anyway.
  instance_initiated_shutdown_behavior = local.is_spot ? null : local.on_shutdown

  dynamic "instance_market_options" {
    for_each = local.is_spot ? [1] : []
    content {
      market_type = "spot"
      spot_options {
        max_price                      = format("%.4f", var.price_cap / local.shape.count)
        spot_instance_type             = "one-time"
        instance_interruption_behavior = "terminate"
      }
    }
  }

  root_block_device {
    volume_size = var.disk_gib
    volume_type = "gp3"
    encrypted   = true
  }

  metadata_options {
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }

  lifecycle {
    ignore_changes = all
  }
}

# Instances have no unique names, so a killed run may have created some that the state lacks. The hub then removes all by tag.
data "aws_instances" "tagged" {
  instance_tags        = local.tags
  instance_state_names = ["pending", "running"]
  depends_on           = [aws_instance.control, aws_instance.gpu]

  lifecycle {
    postcondition {
      condition     = length(self.ids) <= local.shape.count + 1
      error_message = "An interrupted run left machines that the state lacks."
    }
  }
}

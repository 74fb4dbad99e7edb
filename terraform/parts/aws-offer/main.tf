# Checks, before anything is created, that the zone offers the pool's GPUs at a price below its cap.

terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "instance_type" { type = string }
variable "subnet_id" { type = string }
variable "zone" { type = string }
variable "is_spot" { type = bool }
variable "price_cap" { type = number }
variable "shape" { type = object({ count = number, gpu = object({ count = number }) }) }

data "aws_subnet" "this" {
  id = var.subnet_id

  lifecycle {
    postcondition {
      condition     = self.availability_zone == var.zone
      error_message = "The subnet is in ${self.availability_zone}, but spec.location.zone is ${var.zone}: choose a subnet of that zone."
    }
  }
}

data "aws_ec2_instance_type_offerings" "zones" {
  location_type = "availability-zone"

  filter {
    name   = "instance-type"
    values = [var.instance_type]
  }

  lifecycle {
    postcondition {
      condition     = contains(self.locations, var.zone)
      error_message = "${var.zone} does not offer ${var.instance_type}: choose another type or zone. Zones of this region with it: ${coalesce(join(", ", sort(self.locations)), "none")}."
    }
  }
}

data "aws_ec2_instance_type" "this" {
  instance_type = var.instance_type
  depends_on    = [data.aws_ec2_instance_type_offerings.zones]

  lifecycle {
    postcondition {
      condition     = sum(concat([0], [for gpu in self.gpus : gpu.count])) == var.shape.gpu.count
      error_message = "${var.instance_type} does not have ${var.shape.gpu.count} GPUs: correct spec.nodes or the type."
    }
  }
}

data "aws_ec2_spot_price" "now" {
  count             = var.is_spot ? 1 : 0
  instance_type     = data.aws_ec2_instance_type.this.instance_type
  availability_zone = var.zone

  filter {
    name   = "product-description"
    values = ["Linux/UNIX"]
  }

  lifecycle {
    postcondition {
      condition     = self.spot_price * var.shape.count <= var.price_cap
      error_message = "${var.shape.count} ${var.instance_type} cost ${self.spot_price * var.shape.count} USD per hour now, and spec.priceCap is ${var.price_cap}: raise it, or wait."
    }
  }
}

output "vpc_id" {
  value = data.aws_subnet.this.vpc_id
}

# Run with terraform/test/run, which supplies the provider and the hub's variables.

mock_provider "aws" {
  mock_data "aws_subnet" {
    defaults = { availability_zone = "us-east-1a" }
  }
  mock_data "aws_ec2_instance_type_offerings" {
    defaults = { locations = ["us-east-1a"] }
  }
  mock_data "aws_ec2_instance_type" {
    defaults = { gpus = [{ count = 8, manufacturer = "NVIDIA", memory_size = 40960, name = "A100" }] }
  }
  mock_data "aws_ec2_spot_price" {
    defaults = { spot_price = "12.5" }
  }
}

variables {
  location      = { provider = "aws", region = "us-east-1", zone = "us-east-1a" }
  cluster_name  = "training"
  instance_type = "p4d.24xlarge"
  subnet_id     = "subnet-1"
  node_role_arn = "arn:aws:iam::123456789012:role/nodes"
  missing_role  = "arn:aws:iam::*:role/AWSServiceRoleForAmazonEKSNodegroup"
}

# The ARN is a variable because Terraform refuses an assertion without any reference.
run "may_look_for_a_missing_service_role" {
  command = plan
  assert {
    condition = contains(
      flatten([for one in jsondecode(file("policy.json")).Statement : one.Resource if contains(one.Action, "iam:GetRole")]),
      var.missing_role
    )
    error_message = "IAM checks a role that does not exist yet by its name without a path."
  }
}

run "labels_its_nodes" {
  command = plan
  assert {
    condition     = aws_eks_node_group.gpu.labels["muster.sh/node-group"] == var.member
    error_message = "The hub finds the Nodes by this label."
  }
  assert {
    condition     = aws_eks_node_group.gpu.capacity_type == "SPOT" && aws_eks_node_group.gpu.scaling_config[0].desired_size == 2
    error_message = "The group must have the Nodes of the pool."
  }
}

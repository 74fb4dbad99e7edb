# Run with terraform/test/run, which supplies the provider and the hub's variables.

mock_provider "aws" {
  mock_data "aws_subnet" {
    defaults = { availability_zone = "us-east-1a", vpc_id = "vpc-1" }
  }
  mock_data "aws_ec2_instance_type_offerings" {
    defaults = { locations = ["us-east-1a"] }
  }
  mock_data "aws_ec2_instance_type" {
    defaults = { gpus = [{ count = 8, manufacturer = "NVIDIA", memory_size = 40960, name = "A100" }] }
  }
  mock_data "aws_ami_ids" {
    defaults = { ids = ["ami-new", "ami-old"] }
  }
  mock_data "aws_subnets" {
    defaults = { ids = ["subnet-default"] }
  }
  mock_data "aws_route_tables" {
    defaults = { ids = [] }
  }
  mock_data "aws_route_table" {
    defaults = { routes = [{
      cidr_block                 = "0.0.0.0/0", gateway_id = "igw-1", nat_gateway_id = "", carrier_gateway_id = "", core_network_arn = "",
      destination_prefix_list_id = "", egress_only_gateway_id = "", instance_id = "", ipv6_cidr_block = "", local_gateway_id = "",
      network_interface_id       = "", odb_network_arn = "", transit_gateway_id = "", vpc_endpoint_id = "", vpc_peering_connection_id = ""
    }] }
  }
  mock_data "aws_internet_gateway" {
    defaults = { attachments = [{ state = "available", vpc_id = "vpc-1" }] }
  }
  mock_data "aws_ec2_spot_price" {
    defaults = { spot_price = "12.5" }
  }
}

variables {
  location      = { provider = "aws", region = "us-east-1", zone = "us-east-1a" }
  instance_type = "p4d.24xlarge"
  subnet_id     = "subnet-1"
  image         = "image"
}

run "buys_on_demand" {
  command = plan
  variables {
    price_class = "onDemand"
  }
  assert {
    condition     = length(aws_instance.gpu[0].instance_market_options) == 0
    error_message = "An on-demand pool must not ask for spot machines."
  }
}

run "terminates_on_demand_machines_that_power_off" {
  command = plan
  variables {
    price_class             = "onDemand"
    power_off_after_seconds = 172800
  }
  assert {
    condition     = alltrue([for one in concat([aws_instance.control], aws_instance.gpu) : one.instance_initiated_shutdown_behavior == "terminate"])
    error_message = "A machine that only stops keeps its disk."
  }
}

run "removes_at_any_price" {
  command = plan
  variables {
    join_token = ""
    price_cap  = 1
  }
}

run "keeps_a_named_subnet_and_image" {
  command = plan
  assert {
    condition     = alltrue([for one in concat([aws_instance.control], aws_instance.gpu) : one.subnet_id == "subnet-1" && one.ami == "image" && !one.associate_public_ip_address])
    error_message = "The machines must use what the pool names, without public addresses."
  }
  assert {
    condition     = length(data.aws_ami_ids.default) + length(data.aws_subnets.default) + length(data.aws_route_tables.associated) + length(data.aws_route_table.default) == 0
    error_message = "The policy of such a pool may not allow the lookups."
  }
}

run "finds_subnet_and_image" {
  command = plan
  variables {
    subnet_id = null
    image     = null
  }
  assert {
    condition     = alltrue([for one in concat([aws_instance.control], aws_instance.gpu) : one.subnet_id == "subnet-default" && one.ami == "ami-new" && one.associate_public_ip_address])
    error_message = "The machines must get the default subnet, the newest image and public addresses."
  }
}

run "stays_private_behind_nat" {
  command = plan
  variables {
    subnet_id = null
  }
  override_data {
    target = data.aws_route_tables.associated
    values = { ids = ["rtb-own"] }
  }
  override_data {
    target = data.aws_route_table.default
    values = { routes = [{
      cidr_block                 = "0.0.0.0/0", gateway_id = "", nat_gateway_id = "nat-1", carrier_gateway_id = "", core_network_arn = "",
      destination_prefix_list_id = "", egress_only_gateway_id = "", instance_id = "", ipv6_cidr_block = "", local_gateway_id = "",
      network_interface_id       = "", odb_network_arn = "", transit_gateway_id = "", vpc_endpoint_id = "", vpc_peering_connection_id = ""
    }] }
  }
  assert {
    condition     = data.aws_route_table.default[0].route_table_id == "rtb-own" && !aws_instance.control.associate_public_ip_address
    error_message = "The subnet's own table leads to NAT, which needs no public addresses."
  }
}

run "refuses_without_default_subnet_and_image" {
  command = plan
  variables {
    subnet_id = null
    image     = null
  }
  override_data {
    target = data.aws_subnets.default
    values = { ids = [] }
  }
  override_data {
    target = data.aws_ami_ids.default
    values = { ids = [] }
  }
  expect_failures = [data.aws_subnets.default, data.aws_ami_ids.default]
}

run "refuses_without_a_route" {
  command = plan
  variables {
    subnet_id = null
  }
  override_data {
    target = data.aws_route_table.default
    values = { routes = [] }
  }
  expect_failures = [data.aws_route_table.default]
}

run "refuses_a_detached_gateway" {
  command = plan
  variables {
    subnet_id = null
  }
  override_data {
    target = data.aws_internet_gateway.default
    values = { attachments = [] }
  }
  expect_failures = [data.aws_internet_gateway.default]
}

run "refuses_private_machines_behind_a_gateway" {
  command = plan
  variables {
    subnet_id = null
    public_ip = false
  }
  expect_failures = [data.aws_internet_gateway.default]
}

run "removes_without_lookups" {
  command = plan
  variables {
    subnet_id  = null
    image      = null
    join_token = ""
  }
  assert {
    condition     = length(data.aws_ami_ids.default) + length(data.aws_subnets.default) + length(data.aws_route_tables.associated) + length(data.aws_route_table.default) == 0
    error_message = "A failed lookup must not prevent a removal."
  }
}

run "buys_spot_within_the_cap" {
  assert {
    condition     = aws_instance.gpu[1].instance_market_options[0].spot_options[0].max_price == "15.0000"
    error_message = "Each machine must bid its share of the cap."
  }
  assert {
    condition     = strcontains(aws_instance.control.user_data, var.join_token) && !strcontains(aws_instance.gpu[0].user_data, var.join_token)
    error_message = "Only the control machine may know the join token."
  }
  assert {
    condition     = strcontains(aws_instance.gpu[0].user_data, aws_instance.control.private_ip)
    error_message = "GPU machines must know the control machine."
  }
  assert {
    condition     = strcontains(aws_instance.gpu[0].user_data, "POWER_OFF_AFTER='0'")
    error_message = "Machines must not power off by default."
  }
  assert {
    condition     = length(aws_instance.control.user_data) < 12000
    error_message = "EC2 takes 16 KB of user data, and the entry of a pool needs room."
  }
}

# Existing machines ignore changes, so this run replaces them. The mock invents a value for an argument that is not set.
run "leaves_the_shutdown_of_spot_machines_alone" {
  plan_options {
    replace = [aws_instance.control, aws_instance.gpu[0]]
  }
  variables {
    power_off_after_seconds = 172800
  }
  assert {
    condition     = aws_instance.gpu[0].instance_initiated_shutdown_behavior != "terminate"
    error_message = "EC2 refuses to set the shutdown behavior of a spot machine."
  }
  assert {
    condition     = aws_instance.control.instance_initiated_shutdown_behavior == "terminate"
    error_message = "The control machine is on demand, and would keep its disk."
  }
}

run "refuses_twins" {
  command = plan
  override_data {
    target = data.aws_instances.tagged
    values = { ids = ["a", "b", "c", "d"] }
  }
  expect_failures = [data.aws_instances.tagged]
}

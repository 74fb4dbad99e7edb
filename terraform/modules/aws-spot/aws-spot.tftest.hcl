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
  instance_type = "p4d.24xlarge"
  subnet_id     = "subnet-1"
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
    condition     = length(aws_instance.control.user_data) < 14000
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
  override_data {
    target = data.aws_instances.tagged
    values = { ids = ["a", "b", "c", "d"] }
  }
  expect_failures = [data.aws_instances.tagged]
}

# Runs one member as processes on this machine. It uses only the built-in `terraform_data`, so no provider is downloaded.
# The agent reads its join token from MUSTER_JOIN_TOKEN, which keeps the token out of plans and states.

terraform {
  required_version = ">= 1.5.0"
}

resource "terraform_data" "member" {
  # A destroy-time provisioner can read only these values.
  input = {
    script  = abspath("${path.module}/member.sh")
    root    = var.root
    pool    = var.pool
    intent  = var.intent
    member  = var.member
    muster  = var.muster
    url     = var.join_url
    pin     = var.ca_pin
    entry   = var.members_entry
    log     = var.log_level
    seconds = tostring(var.stop_seconds)
  }

  # The next leader has other paths and lists the hub's addresses in another order. That must not replace the member.
  lifecycle {
    ignore_changes = [input]
  }

  provisioner "local-exec" {
    command = "sh \"$${BURST_SCRIPT:-$SCRIPT}\" create"
    environment = {
      SCRIPT        = self.input.script
      BURST_ROOT    = self.input.root
      BURST_POOL    = self.input.pool
      BURST_INTENT  = self.input.intent
      BURST_MEMBER  = self.input.member
      BURST_MUSTER  = self.input.muster
      BURST_URL     = self.input.url
      BURST_PIN     = self.input.pin
      BURST_ENTRY   = self.input.entry
      BURST_SECONDS = self.input.seconds
      MUSTER_LOG    = self.input.log
    }
  }

  provisioner "local-exec" {
    when    = destroy
    command = "sh \"$${BURST_SCRIPT:-$SCRIPT}\" destroy"
    environment = {
      SCRIPT        = self.input.script
      BURST_ROOT    = self.input.root
      BURST_POOL    = self.input.pool
      BURST_INTENT  = self.input.intent
      BURST_SECONDS = self.input.seconds
    }
  }
}

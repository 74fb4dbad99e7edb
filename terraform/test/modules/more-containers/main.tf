# Adds one Node to the cluster of the module `containers`, with the boot script of one of its GPU machines.

variable "user_data" { type = string }

resource "terraform_data" "machine" {
  input = local.tags

  provisioner "local-exec" {
    command = "sh member.sh create 20"
    environment = {
      USER_DATA = replace(file(var.user_data), "/\nNODE='.*'/", join("\n", [
        "", "NODE=${var.member}", "LABELS=muster.sh/node-group=${var.member},nvidia.com/gpu.product=${var.nodes[0].gpu.model}",
      ]))
    }
  }
}

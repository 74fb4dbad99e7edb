output "intent" {
  description = "Tag of the created resources."
  value       = terraform_data.member.input.intent
}

output "folder" {
  description = "Folder of the member's state and log."
  value       = "${var.root}/${var.pool}/${var.intent}"
}

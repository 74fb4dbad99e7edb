# The hub's variables for `terraform test`.
hub           = "0123456789abcdef0123456789abcdef"
pool          = "gpus"
intent        = "00000000000000aa"
member        = "gpus-00000000"
join_url      = "https://hub.example.com:7451"
ca_pin        = "sha256:00"
join_token    = "one-time-token"
members_entry = "{\"name\": \"it's\"}"
muster        = "/usr/bin/muster"
price_class   = "spot"
price_cap     = 30
nodes         = [{ count = 2, cpu = "94", memory = "640Gi", gpu = { model = "NVIDIA-A100-SXM4-40GB", count = 8 } }]

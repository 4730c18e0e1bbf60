# One VM, managed through the remote API. See docs/operations/remote.md.
terraform {
  required_providers {
    restapi = {
      source  = "Mastercard/restapi"
      version = "~> 3.0"
    }
  }
}

variable "url" {
  description = "The remote API of one server, like https://192.0.2.1:7443"
  type        = string
}

variable "key" {
  description = "A key from `n3xctl key create`"
  type        = string
  sensitive   = true
}

variable "memory_mib" {
  type    = number
  default = 512
}

variable "power" {
  type    = string
  default = "running"
}

provider "restapi" {
  uri          = var.url
  bearer_token = var.key
  root_ca_file = "${path.module}/n3x-ca.pem"
  id_attribute = "name"
  # Stay below api.requests_per_second.
  rate_limit = 40
}

resource "restapi_object" "web" {
  path = "/v1/vms"
  # n3x adds defaults and the status.
  ignore_server_additions = true
  data = jsonencode({
    name  = "shop.web"
    power = var.power
    spec = {
      source    = { kind = "inline" }
      memoryMib = var.memory_mib
    }
  })
}

# A database with its volume and password, and three web servers. See docs/guides/opentofu.md.
terraform {
  required_version = ">= 1.11"
  required_providers {
    n3x = { source = "n3x.internal/n3x/n3x" }
  }
}

# A plan file would have the value of any other variable.
variable "password" {
  type      = string
  sensitive = true
  ephemeral = true
}

resource "n3x_network" "backend" {
  name = "backend"
  spec {
    ipv4 { subnet = "10.20.0.0/24" }
    link { vxlan = "auto" }
  }
}

resource "n3x_secret" "password" {
  name             = "db-password"
  value_wo         = var.password
  value_wo_version = 1
}

resource "n3x_volume" "data" {
  name     = "data"
  size_mib = 10240
}

# To log in, add ssh_keys to each source.
resource "n3x_vm" "db" {
  name = "db"
  spec {
    memory_mib = 1024
    secrets    = [n3x_secret.password.name]
    source {
      kind = "inline"
      interfaces {
        type    = "tap"
        network = n3x_network.backend.name
      }
      # A replacement of the VM gets the same volume.
      volumes {
        name        = "data"
        from        = n3x_volume.data.id
        size_mib    = n3x_volume.data.size_mib
        mount_point = "/var/lib"
      }
    }
  }
}

resource "n3x_vm_set" "web" {
  name     = "web"
  replicas = 3
  template {
    source {
      kind = "inline"
      interfaces {
        type    = "tap"
        network = n3x_network.backend.name
      }
    }
  }
}

output "db_address" {
  value = n3x_vm.db.addresses[0]
}

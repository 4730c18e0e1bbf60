# Change these values to yours.
{
  # Your login on the hosts, and the public key of your laptop. The user can control the whole cluster.
  user = "alice";
  sshKey = "ssh-ed25519 AAAA... alice@laptop";

  # The gateway and name server of your LAN.
  router = "192.168.1.1";

  # An NFS export for backups, on which root of each host may write.
  nas = "192.168.1.5:/export/homelab";

  # nic, address: as `ip -brief address` shows them. With a wrong value, the host boots without a network.
  # disk: an XFS file system for the VMs, which this flake mounts and never formats. Write null if / is XFS or btrfs.
  hosts = {
    n1 = { nic = "eno1"; address = "192.168.1.11/24"; disk = "/dev/disk/by-label/vms"; };
    n2 = { nic = "eno1"; address = "192.168.1.12/24"; disk = "/dev/disk/by-label/vms"; };
    n3 = { nic = "eno1"; address = "192.168.1.13/24"; disk = "/dev/disk/by-label/vms"; };
  };
}

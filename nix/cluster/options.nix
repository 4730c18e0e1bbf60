# Generated from the flags of n3xctl: npm run generate
{
  networks = {
    ipv4 = { type = "string"; description = "IPv4 subnet, for example 10.0.0.0/24"; };
    ipv6 = { type = "string"; description = "IPv6 subnet, for example fd00:1::/64"; };
    vxlan = {
      type = "autoOrInt";
      description = "connect the VMs of all hosts through a VXLAN: auto, or a number of your own";
    };
    vlan = {
      type = "int";
      description = "connect the VMs through this VLAN: on `bridge`, or else on the trunk of each host";
    };
    bridge = {
      type = "string";
      description = "connect the VMs to this bridge, which the hosts already have";
    };
    trunk = {
      type = "words";
      description = "with `bridge`, for routers: the VLANs that VMs get with tags, such as [ \"untagged\" 20 \"30-32\" ]";
    };
    dhcp = {
      type = { choices = [ "external" ]; };
      description = "with `bridge`, and its default: your router gives out the addresses";
    };
    allow = {
      type = {
        entries = {
          from = {
            type = "strings";
            description = "KEY=VALUE, vm:NAME or project:NAME. A VM must match each (default: all VMs)";
          };
          to = {
            type = "strings";
            description = "the same, or outside:SUBNET or outside:internet";
          };
          ports = {
            type = "words";
            description = "like 443, \"8000-8099\" or \"53/udp\" (default: all)";
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
      };
      description = "the connections that its VMs may open (default: all)";
    };
    mtu = {
      type = "int";
      description = "largest packet of the VMs (default: up to 1430 with `vxlan`, as the hosts allow, and 1500 with `vlan`)";
    };
    gateway = {
      type = "strings";
      description = "gateway of the guests, one per IP version. With `vlan` it is your router, and external means the first address";
    };
    dns = { type = "strings"; description = "name server of the guests"; };
    exclude = {
      type = "strings";
      description = "addresses that no VM gets: FIRST-LAST, a subnet or one address";
    };
    hold = {
      type = "duration";
      description = "how long to reserve an address after its VM is gone (default: 10m)";
    };
    extra = {
      type = "fields";
      description = "fields as in a YAML file, for settings that have no option. Sets are merged, other values replace, and null removes";
    };
  };
  projects = {
    vcpu = { type = "quota"; description = "quota for the vcpu of its VMs"; };
    memory = { type = "quota"; description = "quota for the memory of its VMs"; };
    disk = { type = "quota"; description = "quota for the disk of its VMs"; };
    vms = { type = "quota"; description = "quota for the number of its VMs"; };
    snapshots = { type = "quota"; description = "maximum space for its snapshots"; };
    strategy = {
      type = {
        choices = [ "most-available" "least-available" "round-robin" "manual" ];
      };
      description = "how to choose hosts for its VMs";
    };
    sources = {
      type = "strings";
      description = "let users with the role member use this flake, or with REF#NAME one output";
    };
    networks = {
      type = "strings";
      description = "let users with the role member use this network";
    };
    images = {
      type = "strings";
      description = "let users with the role member download this image";
    };
    extra = {
      type = "fields";
      description = "fields as in a YAML file, for settings that have no option. Sets are merged, other values replace, and null removes";
    };
  };
  backupTargets = {
    repository = {
      type = "string";
      description = "/PATH, sftp:USER@HOST:PATH, s3:HOST/BUCKET or rest:https://HOST/PATH";
      required = true;
    };
    keyFile = {
      type = "hostFile";
      description = "a file with the password of the repository (default: the target has its own key)";
    };
    credentialsFile = { type = "hostFile"; description = "lines of NAME=VALUE for S3 or REST"; };
    caFile = { type = "hostFile"; description = "the CA certificate of the server"; };
    sshKeyFile = {
      type = "hostFile";
      description = "the ssh key for SFTP (default: root's)";
    };
    knownHostsFile = {
      type = "hostFile";
      description = "the ssh keys of SFTP servers (default: root's)";
    };
    extra = {
      type = "fields";
      description = "fields as in a YAML file, for settings that have no option. Sets are merged, other values replace, and null removes";
    };
  };
  backupSchedules = {
    select = {
      type = "pairs";
      description = "only VMs with this label; default: all with volumes";
    };
    at = {
      type = "words";
      description = "times of the day, like \"02:30\" or [ \"06:00\" \"18:00\" ]";
      required = true;
    };
    keep = {
      type = "retention";
      description = "which backups to keep";
      required = true;
    };
    timeZone = { type = "string"; description = "the zone of `at` (default: UTC)"; };
    target = {
      type = "string";
      description = "the backup target (default: the only one of the collection)";
    };
    quiesce = {
      type = "bool";
      description = "flush and freeze the file systems of the guest first (default: if its agent answers)";
    };
    copyTo = { type = "string"; description = "copy each backup to this second target"; };
    verify = {
      type = "duration";
      description = "read all data of its targets this often, like 7d";
    };
    test = {
      type = "duration";
      description = "boot the last backup of each VM this often, like 30d";
    };
    extra = {
      type = "fields";
      description = "fields as in a YAML file, for settings that have no option. Sets are merged, other values replace, and null removes";
    };
  };
  images = {
    source = {
      type = "string";
      description = "URL, or an entry of the catalogue like debian/13";
    };
    sha256 = { type = "string"; description = "refuse a source with another digest"; };
    arch = {
      type = { choices = [ "x86_64" "amd64" "aarch64" "arm64" ]; };
      description = "architecture of the system in it";
    };
    raw = {
      type = "bool";
      description = "take the source as a raw disk, whatever it looks like";
    };
    extra = {
      type = "fields";
      description = "fields as in a YAML file, for settings that have no option. Sets are merged, other values replace, and null removes";
    };
  };
  devices = {
    hosts = {
      type.each = {
        pci = {
          type = "pairs";
          description = "PCI passthrough: the id of each function of its IOMMU group, like { \"0000:01:00.0\" = \"10de:1b80\"; }";
        };
        rom = {
          type = "hostFile";
          description = "with `pci`: a file on that host with an option ROM for the device";
        };
        usb = {
          type = "string";
          description = "USB passthrough: the id as VENDOR:PRODUCT. It needs serial or port";
        };
        serial = { type = "string"; description = "serial number of the USB device"; };
        folder = {
          type = "hostFile";
          description = "a folder within shares.roots of the host";
        };
        port = { type = "string"; description = "port of the USB device, like 1-2"; };
      };
      description = "what it is on each host";
      required = true;
    };
    grant = {
      type = "strings";
      description = "projects whose VMs may use it (default: the project default)";
    };
    extra = {
      type = "fields";
      description = "fields as in a YAML file, for settings that have no option. Sets are merged, other values replace, and null removes";
    };
  };
  vms = {
    flake = {
      type = "string";
      description = "flake that defines the whole guest: .#NAME for nixosConfigurations.NAME of this flake, or REF#NAME";
    };
    vcpu = {
      type = { range = [ 1 1024 ]; };
      description = "virtual CPUs (default: 1). With `flake`, set microvm.vcpu there instead";
    };
    memory = {
      type = "size";
      description = "memory (default: 1G). With `flake`, set microvm.mem there instead";
    };
    disk = {
      type = "size";
      description = "a new VM keeps all its files on a disk of this size, from 256M (default: it starts empty each time; with `image`, 10G or the size of a larger image)";
    };
    volumes = {
      type = {
        entries = {
          name = {
            type = "string";
            description = "name of the volume (default: the name of the entry)";
          };
          size = {
            type = "size";
            description = "it can grow, but never shrink";
            required = true;
          };
          mountPoint = {
            type = "string";
            description = "where the guest mounts it (default: nowhere)";
          };
          fsType = {
            type = { choices = [ "ext4" "xfs" "btrfs" "ext2" "ext3" "vfat" "none" ]; };
            description = "default: ext4, and none for a disk that an image-based VM does not mount";
          };
          pool = {
            type = "string";
            description = "pool on its host (default: default)";
          };
          keep = { type = "bool"; description = "keep it when the VM is deleted"; };
          from = {
            type = "string";
            description = "uid of a detached volume, which a new VM takes";
          };
          image = {
            type = "string";
            description = "of an image-based VM: the image to create it from";
          };
          bus = {
            type = { choices = [ "virtio" "scsi" "sata" "ide" ]; };
            description = "of an image-based VM (default: that of its other disks)";
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
      };
      description = "further disks";
    };
    forwards = {
      type = {
        entries = {
          guestPort = {
            type = { range = [ 1 65535 ]; };
            description = "port of the guest";
            required = true;
          };
          hostPort = {
            type = { range = [ 1 65535 ]; };
            description = "port of its host (default: n3x chooses)";
          };
          clusterPort = {
            type = { range = [ 1 65535 ]; };
            description = "port of the cluster's virtual IP, in place of `hostPort`";
          };
          protocol = {
            type = { choices = [ "tcp" "udp" ]; };
            description = "default: tcp";
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
      };
      description = "ports that lead to the guest. A number in a list is a guest's port";
    };
    modules = {
      type = "modules";
      description = "NixOS modules of the guest. A string is FLAKE#ATTRIBUTE of another flake";
    };
    sshKeys = {
      type = "contents";
      description = "public ssh keys that may log in as root (default: none)";
    };
    host = { type = "string"; description = "run only on this host"; };
    labels = { type = "pairs"; description = "label of the VM"; };
    hypervisor = {
      type = {
        choices = [
          "qemu"
          "cloud-hypervisor"
          "firecracker"
          "crosvm"
          "kvmtool"
          "stratovirt"
          "alioth"
        ];
      };
      description = "hypervisor (default: qemu)";
    };
    cpu = {
      type = "string";
      description = "host, x86-64-v2, x86-64-v2-AES, x86-64-v3, x86-64-v4 or a model of QEMU, then any ,+FLAG or ,-FLAG (default: the best that its hosts share)";
    };
    secrets = {
      type = "strings";
      description = "secret of the VM's project, as a file in /run/n3x/secrets";
    };
    devices = {
      type = "strings";
      description = "PCI or USB passthrough: a device from \"n3xctl device list\"";
    };
    shares = {
      type = {
        entries = {
          name = {
            type = "string";
            description = "device that is a folder (default: the name of the entry)";
          };
          mountPoint = {
            type = "string";
            description = "where the guest mounts it";
            required = true;
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
        short = "mountPoint";
      };
      description = "folders from \"n3xctl device list\"";
    };
    switch = {
      type = "bool";
      description = "a NixOS guest switches to each new build in place, and reboots only if it must";
    };
    nixpkgs = {
      type = "string";
      description = "nixpkgs to build the guest from: a flake reference, or \"default\" for the cluster's own (default: the input of this name, if the flake has one)";
    };
    microvm = {
      type = "string";
      description = "microvm.nix to build the guest with: a flake reference, or \"default\" for the cluster's own (default: the input of this name, if the flake has one)";
    };
    image = {
      type = "string";
      description = "source of its disk: an image, or an entry of the catalogue like debian/13";
    };
    iso = {
      type = "strings";
      description = "images in its CD-ROM drives; a change reaches the VM while it runs";
    };
    boot = {
      type = "words";
      description = "boot order of disk, cdrom and net; net alone means disk,net (default: disk,cdrom)";
    };
    userData = {
      type = "content";
      description = "user-data for cloud-init, which runs most of it only at the first boot";
    };
    passwordHash = {
      type = "string";
      description = "root password for the VNC console, from \"openssl passwd -6\"; set at the first boot";
    };
    cloudInit = {
      type = "bool";
      description = "give it its name, ssh keys and addresses through cloud-init (default: on with `image`)";
    };
    os = {
      type = { choices = [ "linux" "windows" "other" ]; };
      description = "windows gets Secure Boot, a TPM, local time, and devices that need no drivers (default: linux)";
    };
    firmware = {
      type = { choices = [ "uefi" "secure" "bios" ]; };
      description = "secure is UEFI with Secure Boot (default: uefi)";
    };
    tpm = { type = "bool"; description = "give it a TPM 2.0"; };
    machine = {
      type = "string";
      description = "q35, i440fx, or a version like pc-q35-9.2 (default: q35)";
    };
    diskBus = {
      type = { choices = [ "virtio" "scsi" "sata" "ide" ]; };
      description = "bus of its disks (default: virtio)";
    };
    nic = {
      type = { choices = [ "virtio" "e1000" "e1000e" "rtl8139" "vmxnet3" ]; };
      description = "model of its NICs (default: virtio)";
    };
    netQueues = {
      type = { range = [ 1 64 ]; };
      description = "queues of each virtio NIC on a tap or a network of n3x (default: one for each vCPU, up to 8)";
    };
    hardware = {
      type = { range = [ 1 3 ]; };
      description = "revision of its virtual hardware (new VMs: 3)";
    };
    diskCache = {
      type = { choices = [ "none" "writeback" ]; };
      description = "writeback uses the host's page cache (default: none, which is direct I/O)";
    };
    diskRate = {
      type = "size";
      description = "maximum throughput per second of all its volumes together, for example 100M";
    };
    diskIops = {
      type = { range = [ 1 10000000 ]; };
      description = "maximum IOPS of all its volumes together";
    };
    net = {
      type = {
        entries = {
          network = {
            type = "string";
            description = "network of n3x (default: the name of the entry, if that has no `type`, `bridge` or `link`)";
          };
          type = {
            type = { choices = [ "user" "tap" "bridge" "macvtap" ]; };
            description = "default: what the other fields imply. The names user and tap mean these types";
          };
          address = {
            type = "strings";
            description = "its addresses on the network, one per IP version (default: free ones)";
          };
          mac = {
            type = "string";
            description = "MAC address (default: n3x chooses)";
          };
          bridge = { type = "string"; description = "bridge of the hosts"; };
          link = {
            type = "string";
            description = "interface of the hosts, for macvtap";
          };
          mode = {
            type = { choices = [ "bridge" "private" "vepa" "passthru" ]; };
            description = "of macvtap (default: bridge)";
          };
          routed = {
            type = "bool";
            description = "the host routes the addresses to this tap";
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
      };
      description = "network interfaces (default: one with user networking)";
    };
    networks = {
      type = {
        entries = {
          network = {
            type = "string";
            description = "network of n3x (default: the name of the entry)";
          };
          address = {
            type = "strings";
            description = "its addresses on the network, one per IP version (default: free ones)";
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
      };
      description = "with `flake`: reserve addresses of these networks";
    };
    hostAccess = {
      type = "bool";
      description = "let it act as its host: reach the loopback, the storage network and n3x's ports";
    };
    zone = {
      type = "string";
      description = "run only in this zone; short for `require` zone=ZONE";
    };
    require = { type = "pairs"; description = "run only on hosts with this label"; };
    system = {
      type = { choices = [ "x86_64-linux" "aarch64-linux" ]; };
      description = "run only on hosts of this system";
    };
    emulate = {
      type = "bool";
      description = "with `system` aarch64-linux: hosts of x86_64 may emulate the guest, which is slow";
    };
    features = {
      type = "strings";
      description = "run only on hosts with this feature, for example kvm";
    };
    near = {
      type = {
        entries = {
          key = {
            type = "string";
            description = "key of the label (default: the name of the entry)";
          };
          value = { type = "string"; description = "its value"; required = true; };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
        short = "value";
      };
      description = "affinity: run only beside another VM with this label";
    };
    apart = {
      type = {
        entries = {
          key = {
            type = "string";
            description = "key of the label (default: the name of the entry)";
          };
          value = { type = "string"; description = "its value"; required = true; };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
        short = "value";
      };
      description = "anti-affinity: never run beside another VM with this label";
    };
    atMost = {
      type = {
        entries = {
          key = {
            type = "string";
            description = "key of the label (default: the name of the entry)";
          };
          value = { type = "string"; description = "its value"; required = true; };
          max = {
            type = { range = [ 1 10000 ]; };
            description = "maximum number of such VMs";
            required = true;
          };
          per = {
            type = { choices = [ "host" "zone" ]; };
            description = "default: host";
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
      };
      description = "limit the VMs with this label per host or zone";
    };
    strategy = {
      type = {
        choices = [ "most-available" "least-available" "round-robin" "manual" ];
      };
      description = "how to choose the host (default: the cluster's)";
    };
    prefer = {
      type = {
        entries = {
          key = {
            type = "string";
            description = "key of the label (default: the name of the entry)";
          };
          value = { type = "string"; description = "its value"; required = true; };
          weight = { type = { range = [ 1 1000 ]; }; description = "default: 50"; };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
        short = "value";
      };
      description = "prefer hosts with this label";
    };
    spread = {
      type = {
        entries = {
          key = {
            type = "string";
            description = "key of the label (default: the name of the entry)";
          };
          value = { type = "string"; description = "its value"; required = true; };
          per = {
            type = { choices = [ "host" "zone" ]; };
            description = "default: host";
          };
          weight = { type = { range = [ 1 1000 ]; }; description = "default: 50"; };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
        short = "value";
      };
      description = "prefer to spread the VMs with this label";
    };
    pack = {
      type = {
        entries = {
          key = {
            type = "string";
            description = "key of the label (default: the name of the entry)";
          };
          value = { type = "string"; description = "its value"; required = true; };
          per = {
            type = { choices = [ "host" "zone" ]; };
            description = "default: host";
          };
          weight = { type = { range = [ 1 1000 ]; }; description = "default: 50"; };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
        short = "value";
      };
      description = "prefer to pack the VMs with this label together";
    };
    costWeight = {
      type = { range = [ 1 1000 ]; };
      description = "prefer cheap hosts, 1 to 1000";
    };
    priority = {
      type = "int";
      description = "scheduling priority, -1000 to 1000; higher may preempt lower (default: 0)";
    };
    reserve = {
      type = "bool";
      description = "keep its vCPUs and memory while it is stopped, so that it can always start";
    };
    disposable = {
      type = "bool";
      description = "any move, failover or preemption may delete its disks";
    };
    sharedStorage = {
      type = "strings";
      description = "all hosts have the same data in this path, so images and shares there do not prevent a move";
    };
    carrySecrets = {
      type = "bool";
      description = "take its credentialFiles and its shares of sops-nix or agenix to its other hosts";
    };
    backupExclude = {
      type = "strings";
      description = "an image, share, shared folder or device outside its volumes that backups may lack";
    };
    failover = {
      type = { choices = [ "restart" "off" "stay" ]; };
      description = "high availability: after its host fails, restart elsewhere, or wait for it with off. stay is off, and drains skip the VM too (default: restart; off for VMs with volumes, their own flake or `host`)";
    };
    hostLossGrace = {
      type = "duration";
      description = "how long it runs on a host that is cut off, before the restart elsewhere";
    };
    maxLoss = {
      type = "duration";
      description = "replicate its volumes, and restart elsewhere if at most this much of its writes is lost";
    };
    after = {
      type = "strings";
      description = "start when this VM or set of its project is ready, and stop before it";
    };
    afterTimeout = {
      type = "duration";
      description = "start anyway after waiting this long for `after` (default: 5m)";
    };
    ready = {
      type = "string";
      description = "how to tell that the guest has booted: process, notify, agent, console:REGEX, tcp:PORT, http:PORT[/PATH], command:PROGRAM [ARGUMENT...]";
    };
    readyTimeout = {
      type = "duration";
      description = "time limit for the boot; then the VM is unhealthy (default: 2m; image-based VM: 5m)";
    };
    health = {
      type = "string";
      description = "how to tell that a booted guest is healthy (default: same as `ready`)";
    };
    healthInterval = {
      type = "duration";
      description = "time between two health checks (default: 5s)";
    };
    healthTimeout = {
      type = "duration";
      description = "time limit of one health check (default: 2s)";
    };
    healthFailures = {
      type = { range = [ 1 100 ]; };
      description = "failed checks in a row until the VM is unhealthy (default: 3)";
    };
    healthSuccesses = {
      type = { range = [ 1 100 ]; };
      description = "successful checks in a row until it is healthy again (default: 1)";
    };
    restart = {
      type = { choices = [ "always" "on-failure" "never" ]; };
      description = "when to restart a VM whose process ended (default: always; on-failure for a new image-based VM)";
    };
    restartMax = {
      type = { range = [ 1 64 ]; };
      description = "give up after this many restarts within the window (default: 10)";
    };
    restartWindow = {
      type = "duration";
      description = "window in which restarts are counted (default: 10m)";
    };
    restartUnhealthy = {
      type = "duration";
      description = "restart a VM that has been unhealthy this long (default: never)";
    };
    stopTimeout = {
      type = "duration";
      description = "kill the VM if a shutdown takes longer (default: the stop of a VM with data fails after 1m; image-based VM: 8m)";
    };
    power = {
      type = { choices = [ "running" "stopped" ]; };
      description = "whether it runs (default: a new one runs, and an existing one stays as it is)";
    };
    atNextStart = {
      type = "bool";
      description = "an apply does not restart its guest: changes that need it stay pending until the next start";
    };
    protected = {
      type = "bool";
      description = "nobody can delete it or its data; only `n3xctl vm unprotect` ends that";
    };
    protection = {
      type.each = {
        replicate = { type = "string"; description = "time between two replicas, or off"; };
        replicas = {
          type = { range = [ 1 4 ]; };
          description = "number of hosts with a replica";
        };
        snapshots = {
          type = "duration";
          description = "time between two scheduled snapshots";
        };
        keep = {
          type = "retention";
          description = "which scheduled snapshots to keep";
        };
        backup = {
          type = "bool";
          description = "whether the backups of its VM include it (default: true)";
        };
      };
      description = "settings of `n3xctl volume set` for each volume. The volume of `disk` is root";
    };
    extra = {
      type = "fields";
      description = "fields as in a YAML file, for settings that have no option. Sets are merged, other values replace, and null removes";
    };
  };
  sets = {
    flake = {
      type = "string";
      description = "flake that defines the whole guest: .#NAME for nixosConfigurations.NAME of this flake, or REF#NAME";
    };
    vcpu = {
      type = { range = [ 1 1024 ]; };
      description = "virtual CPUs (default: 1). With `flake`, set microvm.vcpu there instead";
    };
    memory = {
      type = "size";
      description = "memory (default: 1G). With `flake`, set microvm.mem there instead";
    };
    disk = {
      type = "size";
      description = "a new VM keeps all its files on a disk of this size, from 256M (default: it starts empty each time; with `image`, 10G or the size of a larger image)";
    };
    volumes = {
      type = {
        entries = {
          name = {
            type = "string";
            description = "name of the volume (default: the name of the entry)";
          };
          size = {
            type = "size";
            description = "it can grow, but never shrink";
            required = true;
          };
          mountPoint = {
            type = "string";
            description = "where the guest mounts it (default: nowhere)";
          };
          fsType = {
            type = { choices = [ "ext4" "xfs" "btrfs" "ext2" "ext3" "vfat" "none" ]; };
            description = "default: ext4, and none for a disk that an image-based VM does not mount";
          };
          pool = {
            type = "string";
            description = "pool on its host (default: default)";
          };
          keep = { type = "bool"; description = "keep it when the VM is deleted"; };
          from = {
            type = "string";
            description = "uid of a detached volume, which a new VM takes";
          };
          image = {
            type = "string";
            description = "of an image-based VM: the image to create it from";
          };
          bus = {
            type = { choices = [ "virtio" "scsi" "sata" "ide" ]; };
            description = "of an image-based VM (default: that of its other disks)";
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
      };
      description = "further disks";
    };
    forwards = {
      type = {
        entries = {
          guestPort = {
            type = { range = [ 1 65535 ]; };
            description = "port of the guest";
            required = true;
          };
          hostPort = {
            type = { range = [ 1 65535 ]; };
            description = "port of its host (default: n3x chooses)";
          };
          clusterPort = {
            type = { range = [ 1 65535 ]; };
            description = "port of the cluster's virtual IP, in place of `hostPort`";
          };
          protocol = {
            type = { choices = [ "tcp" "udp" ]; };
            description = "default: tcp";
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
      };
      description = "ports that lead to the guest. A number in a list is a guest's port";
    };
    modules = {
      type = "modules";
      description = "NixOS modules of the guest. A string is FLAKE#ATTRIBUTE of another flake";
    };
    sshKeys = {
      type = "contents";
      description = "public ssh keys that may log in as root (default: none)";
    };
    host = { type = "string"; description = "run only on this host"; };
    labels = { type = "pairs"; description = "label of the VM"; };
    hypervisor = {
      type = {
        choices = [
          "qemu"
          "cloud-hypervisor"
          "firecracker"
          "crosvm"
          "kvmtool"
          "stratovirt"
          "alioth"
        ];
      };
      description = "hypervisor (default: qemu)";
    };
    cpu = {
      type = "string";
      description = "host, x86-64-v2, x86-64-v2-AES, x86-64-v3, x86-64-v4 or a model of QEMU, then any ,+FLAG or ,-FLAG (default: the best that its hosts share)";
    };
    secrets = {
      type = "strings";
      description = "secret of the VM's project, as a file in /run/n3x/secrets";
    };
    devices = {
      type = "strings";
      description = "PCI or USB passthrough: a device from \"n3xctl device list\"";
    };
    shares = {
      type = {
        entries = {
          name = {
            type = "string";
            description = "device that is a folder (default: the name of the entry)";
          };
          mountPoint = {
            type = "string";
            description = "where the guest mounts it";
            required = true;
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
        short = "mountPoint";
      };
      description = "folders from \"n3xctl device list\"";
    };
    switch = {
      type = "bool";
      description = "a NixOS guest switches to each new build in place, and reboots only if it must";
    };
    nixpkgs = {
      type = "string";
      description = "nixpkgs to build the guest from: a flake reference, or \"default\" for the cluster's own (default: the input of this name, if the flake has one)";
    };
    microvm = {
      type = "string";
      description = "microvm.nix to build the guest with: a flake reference, or \"default\" for the cluster's own (default: the input of this name, if the flake has one)";
    };
    image = {
      type = "string";
      description = "source of its disk: an image, or an entry of the catalogue like debian/13";
    };
    iso = {
      type = "strings";
      description = "images in its CD-ROM drives; a change reaches the VM while it runs";
    };
    boot = {
      type = "words";
      description = "boot order of disk, cdrom and net; net alone means disk,net (default: disk,cdrom)";
    };
    userData = {
      type = "content";
      description = "user-data for cloud-init, which runs most of it only at the first boot";
    };
    passwordHash = {
      type = "string";
      description = "root password for the VNC console, from \"openssl passwd -6\"; set at the first boot";
    };
    cloudInit = {
      type = "bool";
      description = "give it its name, ssh keys and addresses through cloud-init (default: on with `image`)";
    };
    os = {
      type = { choices = [ "linux" "windows" "other" ]; };
      description = "windows gets Secure Boot, a TPM, local time, and devices that need no drivers (default: linux)";
    };
    firmware = {
      type = { choices = [ "uefi" "secure" "bios" ]; };
      description = "secure is UEFI with Secure Boot (default: uefi)";
    };
    tpm = { type = "bool"; description = "give it a TPM 2.0"; };
    machine = {
      type = "string";
      description = "q35, i440fx, or a version like pc-q35-9.2 (default: q35)";
    };
    diskBus = {
      type = { choices = [ "virtio" "scsi" "sata" "ide" ]; };
      description = "bus of its disks (default: virtio)";
    };
    nic = {
      type = { choices = [ "virtio" "e1000" "e1000e" "rtl8139" "vmxnet3" ]; };
      description = "model of its NICs (default: virtio)";
    };
    netQueues = {
      type = { range = [ 1 64 ]; };
      description = "queues of each virtio NIC on a tap or a network of n3x (default: one for each vCPU, up to 8)";
    };
    hardware = {
      type = { range = [ 1 3 ]; };
      description = "revision of its virtual hardware (new VMs: 3)";
    };
    diskCache = {
      type = { choices = [ "none" "writeback" ]; };
      description = "writeback uses the host's page cache (default: none, which is direct I/O)";
    };
    diskRate = {
      type = "size";
      description = "maximum throughput per second of all its volumes together, for example 100M";
    };
    diskIops = {
      type = { range = [ 1 10000000 ]; };
      description = "maximum IOPS of all its volumes together";
    };
    net = {
      type = {
        entries = {
          network = {
            type = "string";
            description = "network of n3x (default: the name of the entry, if that has no `type`, `bridge` or `link`)";
          };
          type = {
            type = { choices = [ "user" "tap" "bridge" "macvtap" ]; };
            description = "default: what the other fields imply. The names user and tap mean these types";
          };
          address = {
            type = "strings";
            description = "its addresses on the network, one per IP version (default: free ones)";
          };
          mac = {
            type = "string";
            description = "MAC address (default: n3x chooses)";
          };
          bridge = { type = "string"; description = "bridge of the hosts"; };
          link = {
            type = "string";
            description = "interface of the hosts, for macvtap";
          };
          mode = {
            type = { choices = [ "bridge" "private" "vepa" "passthru" ]; };
            description = "of macvtap (default: bridge)";
          };
          routed = {
            type = "bool";
            description = "the host routes the addresses to this tap";
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
      };
      description = "network interfaces (default: one with user networking)";
    };
    networks = {
      type = {
        entries = {
          network = {
            type = "string";
            description = "network of n3x (default: the name of the entry)";
          };
          address = {
            type = "strings";
            description = "its addresses on the network, one per IP version (default: free ones)";
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
      };
      description = "with `flake`: reserve addresses of these networks";
    };
    hostAccess = {
      type = "bool";
      description = "let it act as its host: reach the loopback, the storage network and n3x's ports";
    };
    zone = {
      type = "string";
      description = "run only in this zone; short for `require` zone=ZONE";
    };
    require = { type = "pairs"; description = "run only on hosts with this label"; };
    system = {
      type = { choices = [ "x86_64-linux" "aarch64-linux" ]; };
      description = "run only on hosts of this system";
    };
    emulate = {
      type = "bool";
      description = "with `system` aarch64-linux: hosts of x86_64 may emulate the guest, which is slow";
    };
    features = {
      type = "strings";
      description = "run only on hosts with this feature, for example kvm";
    };
    near = {
      type = {
        entries = {
          key = {
            type = "string";
            description = "key of the label (default: the name of the entry)";
          };
          value = { type = "string"; description = "its value"; required = true; };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
        short = "value";
      };
      description = "affinity: run only beside another VM with this label";
    };
    apart = {
      type = {
        entries = {
          key = {
            type = "string";
            description = "key of the label (default: the name of the entry)";
          };
          value = { type = "string"; description = "its value"; required = true; };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
        short = "value";
      };
      description = "anti-affinity: never run beside another VM with this label";
    };
    atMost = {
      type = {
        entries = {
          key = {
            type = "string";
            description = "key of the label (default: the name of the entry)";
          };
          value = { type = "string"; description = "its value"; required = true; };
          max = {
            type = { range = [ 1 10000 ]; };
            description = "maximum number of such VMs";
            required = true;
          };
          per = {
            type = { choices = [ "host" "zone" ]; };
            description = "default: host";
          };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
      };
      description = "limit the VMs with this label per host or zone";
    };
    strategy = {
      type = {
        choices = [ "most-available" "least-available" "round-robin" "manual" ];
      };
      description = "how to choose the host (default: the cluster's)";
    };
    prefer = {
      type = {
        entries = {
          key = {
            type = "string";
            description = "key of the label (default: the name of the entry)";
          };
          value = { type = "string"; description = "its value"; required = true; };
          weight = { type = { range = [ 1 1000 ]; }; description = "default: 50"; };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
        short = "value";
      };
      description = "prefer hosts with this label";
    };
    spread = {
      type = {
        entries = {
          key = {
            type = "string";
            description = "key of the label (default: the name of the entry)";
          };
          value = { type = "string"; description = "its value"; required = true; };
          per = {
            type = { choices = [ "host" "zone" ]; };
            description = "default: host";
          };
          weight = { type = { range = [ 1 1000 ]; }; description = "default: 50"; };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
        short = "value";
      };
      description = "prefer to spread the VMs with this label";
    };
    pack = {
      type = {
        entries = {
          key = {
            type = "string";
            description = "key of the label (default: the name of the entry)";
          };
          value = { type = "string"; description = "its value"; required = true; };
          per = {
            type = { choices = [ "host" "zone" ]; };
            description = "default: host";
          };
          weight = { type = { range = [ 1 1000 ]; }; description = "default: 50"; };
          enable = { type = "bool"; description = "false leaves the entry out"; };
          order = {
            type = "int";
            description = "lower numbers come first, and entries without a number come last";
          };
        };
        short = "value";
      };
      description = "prefer to pack the VMs with this label together";
    };
    costWeight = {
      type = { range = [ 1 1000 ]; };
      description = "prefer cheap hosts, 1 to 1000";
    };
    priority = {
      type = "int";
      description = "scheduling priority, -1000 to 1000; higher may preempt lower (default: 0)";
    };
    reserve = {
      type = "bool";
      description = "keep its vCPUs and memory while it is stopped, so that it can always start";
    };
    disposable = {
      type = "bool";
      description = "any move, failover or preemption may delete its disks";
    };
    sharedStorage = {
      type = "strings";
      description = "all hosts have the same data in this path, so images and shares there do not prevent a move";
    };
    carrySecrets = {
      type = "bool";
      description = "take its credentialFiles and its shares of sops-nix or agenix to its other hosts";
    };
    backupExclude = {
      type = "strings";
      description = "an image, share, shared folder or device outside its volumes that backups may lack";
    };
    failover = {
      type = { choices = [ "restart" "off" "stay" ]; };
      description = "high availability: after its host fails, restart elsewhere, or wait for it with off. stay is off, and drains skip the VM too (default: restart; off for VMs with volumes, their own flake or `host`)";
    };
    hostLossGrace = {
      type = "duration";
      description = "how long it runs on a host that is cut off, before the restart elsewhere";
    };
    maxLoss = {
      type = "duration";
      description = "replicate its volumes, and restart elsewhere if at most this much of its writes is lost";
    };
    after = {
      type = "strings";
      description = "start when this VM or set of its project is ready, and stop before it";
    };
    afterTimeout = {
      type = "duration";
      description = "start anyway after waiting this long for `after` (default: 5m)";
    };
    ready = {
      type = "string";
      description = "how to tell that the guest has booted: process, notify, agent, console:REGEX, tcp:PORT, http:PORT[/PATH], command:PROGRAM [ARGUMENT...]";
    };
    readyTimeout = {
      type = "duration";
      description = "time limit for the boot; then the VM is unhealthy (default: 2m; image-based VM: 5m)";
    };
    health = {
      type = "string";
      description = "how to tell that a booted guest is healthy (default: same as `ready`)";
    };
    healthInterval = {
      type = "duration";
      description = "time between two health checks (default: 5s)";
    };
    healthTimeout = {
      type = "duration";
      description = "time limit of one health check (default: 2s)";
    };
    healthFailures = {
      type = { range = [ 1 100 ]; };
      description = "failed checks in a row until the VM is unhealthy (default: 3)";
    };
    healthSuccesses = {
      type = { range = [ 1 100 ]; };
      description = "successful checks in a row until it is healthy again (default: 1)";
    };
    restart = {
      type = { choices = [ "always" "on-failure" "never" ]; };
      description = "when to restart a VM whose process ended (default: always; on-failure for a new image-based VM)";
    };
    restartMax = {
      type = { range = [ 1 64 ]; };
      description = "give up after this many restarts within the window (default: 10)";
    };
    restartWindow = {
      type = "duration";
      description = "window in which restarts are counted (default: 10m)";
    };
    restartUnhealthy = {
      type = "duration";
      description = "restart a VM that has been unhealthy this long (default: never)";
    };
    stopTimeout = {
      type = "duration";
      description = "kill the VM if a shutdown takes longer (default: the stop of a VM with data fails after 1m; image-based VM: 8m)";
    };
    maxUnavailable = {
      type = "int";
      description = "how many VMs of a set an update may stop at the same time (new sets: 1)";
    };
    onFailure = {
      type = { choices = [ "rollback" "pause" "keep" ]; };
      description = "if an update fails on one VM, roll back all, only that one, or none (new sets: rollback)";
    };
    count = {
      type = { range = [ 0 256 ]; };
      description = "number of its VMs: NAME-0, NAME-1 and so on";
      required = true;
    };
    power = {
      type = { choices = [ "running" "stopped" ]; };
      description = "whether it runs (default: a new one runs, and an existing one stays as it is)";
    };
    extra = {
      type = "fields";
      description = "fields as in a YAML file, for settings that have no option. Sets are merged, other values replace, and null removes";
    };
  };
}

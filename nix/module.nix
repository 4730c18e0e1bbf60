# NixOS module: `services.n3x.enable = true` turns the machine into a host of n3x.
{
  config,
  lib,
  options,
  pkgs,
  ...
}:
let
  inherit (lib)
    literalExpression
    mkDefault
    mkEnableOption
    mkIf
    mkMerge
    mkOption
    optional
    types
    ;
  cfg = config.services.n3x;
  # For options that shared profiles such as srvos set with mkDefault. Two such values would conflict.
  mkSuggestion = lib.mkOverride 1100;
  toml = pkgs.formats.toml { };

  # microvm.nix's host module has a unit for each VM. Without it n3xd supervises them itself.
  hasHostModule = options ? microvm && options.microvm ? host && config.microvm.host.enable;
  separateUnits =
    hasHostModule
    && (cfg.settings.microvm.supervisor or "auto") != "direct"
    && cfg.settings.microvm.state_dir == config.microvm.stateDir;

  # Evaluates flakes, which could otherwise copy what only root can read into the Nix store.
  nixUser = "n3x-nix";
  nixHome = "/var/lib/${nixUser}";

  usesSoftdog = cfg.settings.fence.kernel_watchdog != false;
  hasIpmiWatchdog = builtins.elem "ipmi_watchdog" config.boot.kernelModules;

  guestSources = import ./guest-sources.nix { inherit config lib options pkgs; };

  written = toml.generate "n3xd.toml" cfg.settings;
  # Wrong settings fail when the system is built, not when n3xd starts.
  checked = pkgs.runCommand "n3xd.toml" { preferLocalBuild = true; } ''
    cp ${written} $out
    ${lib.getExe' cfg.package "n3xd"} --config $out --check-config
  '';
  canCheck = pkgs.stdenv.buildPlatform.canExecute pkgs.stdenv.hostPlatform;

  # `/ip4/ADDRESS/tcp/PORT`, or `ADDRESS:PORT` for FleetLock and the remote API.
  portsOf =
    addresses:
    lib.unique (
      lib.concatMap (
        address:
        let
          port = builtins.match ".*(/tcp/|:)([0-9]+)" address;
        in
        optional (port != null && lib.last port != "0") (lib.toInt (lib.last port))
      ) addresses
    );

  # Agents never listen, so all hosts can share one setting.
  apiAddresses = lib.optionals ((cfg.settings.role or "auto") != "agent") cfg.settings.api.listen;

  # Opens ports on one interface of `hostNetwork`, or on all if it has no such interface.
  names = if cfg.hostNetwork == null then { } else (import ./host-network cfg.hostNetwork).names or { };
  runDirectory = dirOf (cfg.settings.api.socket or "/run/n3x/n3xd.sock");
  savedTables = "${runDirectory}/tables";
  hasFirewalld = config.services.firewalld.enable or false;
  openOn = role: ports: {
    networking.firewall = mkIf cfg.openFirewall (mkMerge [
      (mkIf (!names ? ${role}) ports)
      { interfaces = lib.optionalAttrs (names ? ${role} && !hasFirewalld) { ${names.${role}} = ports; }; }
    ]);
  };

  inherit
    (import ./service.nix {
      n3x = cfg.package;
      inherit (pkgs) coreutils;
      inherit (cfg) joinTokenFile;
      inherit separateUnits;
      blockDevices = lib.any (pool: (pool.type or "directory") != "directory") (cfg.settings.pools or [ ]);
      dataDir = cfg.settings.data_dir;
      mounts = [ cfg.settings.microvm.state_dir ];
      wantedMounts =
        lib.catAttrs "path" (cfg.settings.pools or [ ])
        ++ lib.catAttrs "directory" [ (cfg.settings.audit or { }) ];
      path = [
        config.nix.package
        config.systemd.package
        # Starts VMs without a separate unit.
        pkgs.coreutils
        pkgs.findutils
        pkgs.gnugrep
        pkgs.gnused
        pkgs.kmod
        # The part of the fencing watchdog that is locked in memory.
        pkgs.perl
        # Fetches flakes, including over ssh.
        pkgs.git
        pkgs.openssh
        # Networks: links, firewall, names and addresses.
        pkgs.iproute2
        pkgs.nftables
        pkgs.conntrack-tools
        pkgs.dnsmasq
        # Announces the cluster's address.
        pkgs.iputils
        # Switches the power of other hosts.
        pkgs.ipmitool
        # Reads the health of disks.
        pkgs.smartmontools
        # Connects to guests over vsock.
        pkgs.socat
        # Backups. They also need setpriv from util-linux.
        cfg.resticPackage
        # Copies folders between hosts.
        pkgs.rsync
        # File systems of volumes, and the extents and flags of their images.
        pkgs.e2fsprogs
        pkgs.dosfstools
        # Confines the programs that read the images of users and guests.
        pkgs.bubblewrap
        # Packs the store paths that a guest needs for a switch, if necessary from its store disk.
        pkgs.gnutar
        pkgs.erofs-utils
        pkgs.squashfsTools
        # Makes holes in copies of volumes.
        pkgs.util-linux
      ]
      ++ optional (cfg.settings.shares.roots or [ ] != [ ]) pkgs.virtiofsd
      # For trial boots. With UEFI, NixOS itself does not install these tools.
      ++ optional (config.boot.loader.grub.enable or false) (
        if config.boot.loader.grub.efiSupport then pkgs.grub2_efi else pkgs.grub2
      )
      # Takes the snapshots of folders on btrfs and ZFS.
      ++ config.system.fsPackages or [ ]
      ++ cfg.extraPackages
      # Serves disks to cloud-hypervisor. A QEMU among the extra packages has the same programs, and comes first.
      ++ [ pkgs.qemu-utils ];
      environment =
        # The Nix daemon fetches no flakes. Its client does, and n3xd starts that.
        lib.mapAttrs (_: mkDefault) config.networking.proxy.envVars
        // lib.optionalAttrs config.nix.enable { NIX_REMOTE = "daemon"; };
      runDir = dirOf (cfg.settings.api.socket or "/run/n3x/n3xd.sock");
      shell = pkgs.runtimeShell;
    })
    services
    ;
in
{
  imports = [
    ./adopted-vms.nix
    ./block-pools.nix
    ./collisions.nix
    ./deploy.nix
    ./hooks.nix
    ./host-network.nix
    ./k3s.nix
    ./mirrors.nix
    ./netboot.nix
    ./qemu.nix
  ];

  options.services.n3x = {
    enable = mkEnableOption "n3xd, which makes this machine a host of an n3x cluster";

    package = mkOption {
      type = types.package;
      default = pkgs.callPackage ./package.nix { };
      defaultText = literalExpression "pkgs.n3x";
      description = "The package with n3xd and n3xctl.";
    };

    resticPackage = mkOption {
      type = types.package;
      default = pkgs.restic;
      defaultText = literalExpression "pkgs.restic";
      description = "The restic that makes the backups of VMs. See `docs/guides/backups.md` of n3x.";
    };

    settings = mkOption {
      default = { };
      example = literalExpression ''
        {
          labels.zone = "cupboard";
          reserve.memory = "2G";
        }
      '';
      description = ''
        The configuration file of n3xd: `docs/reference/configuration.md` of n3x describes every key. The system build checks
        it. Changes to keys that n3xd can reload do not restart it.
      '';
      type = types.submodule {
        freeformType = toml.type;
        options = {
          data_dir = mkOption {
            type = types.path;
            default = "/var/lib/n3x";
            description = "Directory for the host's identity, log and state.";
          };
          listen.addresses = mkOption {
            type = types.listOf types.str;
            default = [
              "/ip4/0.0.0.0/tcp/7420"
              "/ip6/::/tcp/7420"
            ];
            description = "Addresses on which n3xd accepts connections from other hosts.";
          };
          api.socket_group = mkOption {
            type = types.str;
            default = "n3x";
            description = "Group whose members may use n3xctl. They can do all that root can on every host of the cluster.";
          };
          api.listen = mkOption {
            type = types.listOf types.str;
            default = [ ];
            example = [
              "0.0.0.0:7443"
              "[::]:7443"
            ];
            description = "Addresses of the remote API, which is off without any. See `docs/guides/remote.md` of n3x.";
          };
          fence.kernel_watchdog = mkOption {
            type = types.enum [
              true
              false
              "auto"
            ];
            # A container has no kernel of its own, and watchdogd would get softdog in place of the hardware watchdog.
            default =
              if (config.boot.isContainer or false) || (config.services.watchdogd.enable or false) then false else "auto";
            defaultText = lib.literalMD "`\"auto\"`, or `false` in a container and with `services.watchdogd`";
            description = ''
              Whether the kernel resets this host when a guest executes past its lease. If softdog cannot be used, `"auto"` gives
              a warning, and `true` keeps the VMs that may fail over off this host. See `docs/guides/failover.md` of n3x.
            '';
          };
          nix.user = mkOption {
            type = types.str;
            # Nix takes some settings, such as caches, from root only.
            default = if config.nix.enable && (cfg.settings.nix.extra_config or "") == "" then nixUser else "root";
            defaultText = lib.literalMD "`\"n3x-nix\"`, or `\"root\"` with `nix.extra_config`";
            description = ''
              User that evaluates and fetches the flakes of VMs. To give it access to private flakes, see `docs/concepts/security.md`
              of n3x.
            '';
          };
          nix.nixpkgs = mkOption {
            type = types.str;
            default = guestSources.nixpkgs;
            defaultText = lib.literalMD "the nixpkgs that this host is built from";
            description = ''
              Flake reference of nixpkgs for guests without a flake. The cluster takes it at its first build, and with
              `n3xctl cluster update-sources`.
            '';
          };
          nix.microvm = mkOption {
            type = types.str;
            default = guestSources.microvm;
            defaultText = lib.literalMD "the microvm.nix of this host's module, or `\"github:microvm-nix/microvm.nix\"` without it";
            description = "Flake reference of microvm.nix for such guests.";
          };
          microvm.state_dir = mkOption {
            type = types.path;
            default = if hasHostModule then config.microvm.stateDir else "/var/lib/microvms";
            defaultText = literalExpression "config.microvm.stateDir";
            description = "One directory for each VM, in the layout of microvm.nix.";
          };
        };
      };
    };

    pools = mkOption {
      type = types.attrsOf (types.submodule { freeformType = toml.type; });
      default = { };
      example = literalExpression ''
        {
          fast.path = "/mnt/nvme/n3x";
          fast.replicate = "5m";
        }
      '';
      description = ''
        The pools for volumes, by name. Each becomes an entry of `settings.pools`. `docs/reference/configuration.md` of n3x describes
        their keys.
      '';
    };

    joinTokenFile = mkOption {
      type = types.nullOr types.externalPath;
      default = null;
      example = "/run/secrets/n3x-token";
      description = ''
        File with a token from `n3xctl token create` on a member. A host that belongs to no cluster joins that one.
        So does a host that is alone in its own, and it brings its guests, volumes and backups.
        The file may be deleted once the host is a member. To create a cluster instead, see `settings.cluster.init`.
      '';
    };

    openFirewall = mkOption {
      type = types.bool;
      default = false;
      description = ''
        Whether to open the ports of `settings.listen.addresses` to the other hosts, and the one of
        `settings.listen.discovery`. If `settings.fleetlock.listen` or `settings.network.storage` is set, its port is
        opened too, and so are the ports of `settings.api.listen` that are not on loopback.
        With `hostNetwork`, the ports for other hosts are open only on `cluster` and `storage`.
        The port of a DRBD volume is open only to its peer.
      '';
    };

    metrics.enable = mkEnableOption "the port for Prometheus. See `docs/guides/monitoring.md` of n3x";
    metrics.listen = mkOption {
      type = types.str;
      default = "0.0.0.0:9420";
      example = "[::]:9420";
      description = "Address and port that serve `/metrics`.";
    };
    metrics.tokenFile = mkOption {
      type = types.nullOr types.externalPath;
      default = null;
      example = "/run/secrets/n3x-metrics";
      description = "File with a token that Prometheus must send. It is required once the cluster has users or keys.";
    };
    metrics.openFirewall = mkOption {
      type = types.bool;
      default = false;
      description = "Whether to open this port on all interfaces. `services.n3x.openFirewall` leaves it closed.";
    };

    restartAfterFailedBoot = mkOption {
      type = types.bool;
      default = false;
      description = ''
        Whether this host restarts by itself when its kernel or initrd fails. A rollout starts a system with another
        kernel only once, so the restart brings the previous system back. Without this option, such a host waits until
        somebody restarts it. To cover a kernel that hangs, also turn on a hardware watchdog, with systemd's setting
        `RuntimeWatchdogSec`.
      '';
    };

    allowAutoUpgrade = mkOption {
      type = types.bool;
      default = false;
      description = ''
        Whether `system.autoUpgrade` may be on without a warning. Set it if you use no rollouts, and each host upgrades
        at another time.
      '';
    };

    extraPackages = mkOption {
      type = types.listOf types.package;
      default = [ ];
      example = literalExpression "[ pkgs.xfsprogs pkgs.btrfs-progs ]";
      description = "Additional programs for n3xd, such as `mkfs` for the file systems of volumes.";
    };
  };

  config = mkIf cfg.enable (mkMerge [
    (mkIf (cfg.pools != { }) {
      services.n3x.settings.pools = lib.mapAttrsToList (name: pool: pool // { inherit name; }) cfg.pools;
    })
    (mkIf cfg.metrics.enable {
      services.n3x.settings.metrics = {
        inherit (cfg.metrics) listen;
      }
      // lib.optionalAttrs (cfg.metrics.tokenFile != null) { token_file = cfg.metrics.tokenFile; };
      networking.firewall.allowedTCPPorts = mkIf cfg.metrics.openFirewall (portsOf [ cfg.metrics.listen ]);
    })
    {
      assertions = [
        {
          assertion = (cfg.settings.microvm.supervisor or "auto") != "systemd" || hasHostModule;
          message = ''
            services.n3x.settings.microvm.supervisor is "systemd", and the units that it needs are missing: import the module
            microvm.nixosModules.host of microvm.nix, or leave the setting out.
          '';
        }
        {
          assertion = !(cfg.openFirewall && hasFirewalld && (names ? cluster || names ? storage));
          message = ''
            services.n3x.openFirewall opens ports only on the interfaces of services.n3x.hostNetwork, and NixOS cannot do
            that with firewalld: turn openFirewall off, and open the ports in services.firewalld.zones.
          '';
        }
      ];

      environment.systemPackages = [ cfg.package ];
      environment.etc."n3x/n3xd.toml".source = if canCheck then checked else written;
      users.groups.${cfg.settings.api.socket_group} = { };
      networking.firewall.allowedTCPPorts = mkIf cfg.openFirewall (
        portsOf (lib.toList (cfg.settings.fleetlock.listen or [ ]))
        ++ portsOf (lib.filter (address: !lib.hasPrefix "127." address && !lib.hasPrefix "[::1]" address) apiAddresses)
      );

      systemd.services.n3xd = services.n3xd // {
        # Its VMs run under a lease, so n3xd must be down as briefly as possible.
        stopIfChanged = false;
        restartTriggers = [ (builtins.toJSON ((import ./settings.nix).needRestart cfg.settings)) ];
        reloadTriggers = [ config.environment.etc."n3x/n3xd.toml".source ];
      };

      # When memory runs out, the kernel must end a build before a guest. The daemon survives its builders.
      systemd.services.nix-daemon = mkIf config.nix.enable {
        serviceConfig.OOMScoreAdjust = mkSuggestion 1000;
        serviceConfig.OOMPolicy = mkSuggestion "continue";
        # Builds get what n3xd and the guests leave.
        serviceConfig.CPUWeight = mkSuggestion 20;
        serviceConfig.IOWeight = mkSuggestion 20;
      };

      # For the copies of guests' secrets. sops-nix and agenix keep theirs out of the swap too.
      systemd.mounts = [
        {
          what = "ramfs";
          type = "ramfs";
          where = "${runDirectory}/guest-secrets";
          options = "mode=0700,nosuid,nodev";
          before = [ "n3xd.service" ];
          wantedBy = [ "n3xd.service" ];
        }
      ];

      # Passes the minimums of n3xd and of the fencing watchdog on.
      systemd.slices.system.sliceConfig.MemoryMin = mkSuggestion "320M";

      systemd.services.n3x-rollout-boot = services.n3x-rollout-boot;
      systemd.services."n3x-secret@" = services."n3x-secret@";
    }

    # The groups of further sockets, unless they are given by number.
    {
      users.groups = lib.genAttrs (lib.filter (group: builtins.match "[0-9]+" group == null) (
        lib.catAttrs "group" (cfg.settings.api.sockets or [ ])
      )) (_: { });
    }

    (openOn "cluster" {
      allowedTCPPorts = portsOf cfg.settings.listen.addresses;
      allowedUDPPorts =
        optional (cfg.settings.listen.discovery or true) 7420
        # VXLANs between hosts. n3xd drops what is not from its cluster.
        ++ [ 7421 ];
    })
    (openOn "storage" {
      allowedTCPPorts = optional (cfg.settings ? network.storage) (cfg.settings.network.storage_port or 7422);
    })

    # n3xd's own links, of which each host's network manager must keep off.
    {
      environment.etc."systemd/network/00-n3x.network".text = ''
        [Match]
        Name=n3-* n3shape-*
        [Link]
        Unmanaged=yes
      '';
      networking.dhcpcd.denyInterfaces = [ "n3-*" "n3shape-*" ];
      networking.networkmanager.unmanaged = [ "interface-name:n3-*" "interface-name:n3shape-*" ];
    }

    # Guests ask their host for names and addresses. n3xd marks the packets for ports of the cluster's address,
    # and those of carried networks.
    (mkIf config.networking.nftables.enable {
      networking.firewall.extraInputRules = ''
        iifname "n3-br*" meta l4proto { tcp, udp } th dport 53 accept
        iifname "n3-br*" udp dport 67 accept
        meta mark 0x6e3378 accept
      '';
      # Only counts with `filterForward`.
      networking.firewall.extraForwardRules = ''iifname "n3-br*" accept'';
      # With br_netfilter, this filter also sees what another host has routed to a guest. n3xd checks those sources.
      # A carried guest's IPv6 gateway may have an address that this host has too.
      networking.firewall.extraReversePathFilterRules = ''
        iifname "n3-br*" fib daddr type != local accept
        iifname "n3-br*" meta nfproto ipv6 accept
      '';
    })
    # `flushRuleset` removes n3xd's tables too. These lines follow the flush, in the same transaction.
    (mkIf (config.networking.nftables.enable && config.networking.nftables.flushRuleset) {
      networking.nftables.extraDeletions = ''include "${savedTables}/*.nft"'';
      # The table for user networking names control groups. If one is gone, it fails, and must not fail the firewall. So
      # the transaction has only a stricter stand-in.
      systemd.services.nftables.serviceConfig = lib.genAttrs [ "ExecStart" "ExecReload" ] (
        _: lib.mkAfter [ "-${pkgs.nftables}/bin/nft 'include \"${savedTables}/*.exact\"'" ]
      );
    })
    (mkIf (!config.networking.nftables.enable && !hasFirewalld) {
      networking.firewall.extraCommands = ''
        iptables -w -A nixos-fw -m mark --mark 0x6e3378 -j nixos-fw-accept
        # The same exception from the reverse path filter as for nftables. Without that filter, the chain is missing.
        ip46tables -t mangle -I nixos-fw-rpfilter -i n3-br+ -m addrtype ! --dst-type LOCAL -j RETURN 2>/dev/null || true
        ip6tables -w -t mangle -I nixos-fw-rpfilter -i n3-br+ -j RETURN 2>/dev/null || true
      '';
      networking.firewall.interfaces."n3-br+" = {
        allowedTCPPorts = [ 53 ];
        allowedUDPPorts = [
          53
          67
        ];
      };
    })

    (mkIf (cfg.settings.nix.user == nixUser) {
      users.users.${nixUser} = {
        isSystemUser = true;
        group = nixUser;
        home = nixHome;
        createHome = true;
      };
      users.groups.${nixUser} = { };
      # Adds to `allowed-users`, whose default is `*`. It must be last in nix.conf, since a later `allowed-users` would undo it.
      nix.extraOptions = lib.mkAfter "extra-allowed-users = ${nixUser}";
      # Git refuses repositories of other users, such as root's in /etc/nixos.
      environment.etc."n3x/gitconfig".text = "[safe]\n\tdirectory = *\n";
      systemd.tmpfiles.settings."10-n3x"."${nixHome}/.gitconfig".L.argument = "/etc/n3x/gitconfig";
    })

    { boot.kernelModules = optional usesSoftdog "softdog"; }
    (mkIf usesSoftdog {
      # systemd would take the first watchdog, which is usually softdog, and only one program can have that.
      services.udev.packages = lib.mkAfter [
        (pkgs.writeTextDir "lib/udev/rules.d/60-n3x-watchdog.rules" ''
          SUBSYSTEM=="watchdog", ATTR{identity}=="?*", ATTR{identity}!="Software Watchdog", SYMLINK+="watchdog-hardware"
        '')
      ];
      # The driver for IPMI has only the old device, which udev does not list as a watchdog.
      systemd.settings.Manager.WatchdogDevice = mkSuggestion (
        if hasIpmiWatchdog then "/dev/watchdog" else "/dev/watchdog-hardware"
      );
      # A switch applies no new rule to existing devices. systemd would lose its hardware watchdog until the next boot.
      systemd.services.n3x-watchdog-link = {
        description = "Link to the hardware watchdog";
        wantedBy = [ "multi-user.target" ];
        after = [ "systemd-udevd.service" ];
        serviceConfig = {
          Type = "oneshot";
          RemainAfterExit = true;
          ExecStart = map (words: "-${config.systemd.package}/bin/udevadm ${words}") [
            "control --reload"
            "trigger --subsystem-match=watchdog"
          ];
        };
      };
    })

    # The driver for IPMI asks for its device only once it has an interface, and gives up if softdog has taken it by then.
    (mkIf (usesSoftdog && hasIpmiWatchdog) {
      environment.etc."modprobe.d/n3x-softdog.conf".text = "softdep softdog pre: ipmi_si ipmi_ssif ipmi_watchdog\n";
    })

    (mkIf cfg.restartAfterFailedBoot {
      boot.kernelParams = [
        "panic=30"
        "boot.panic_on_fail"
      ];
    })

    # The host module gives this directory to the VMs' user, who could then replace the scripts that root runs.
    (mkIf (hasHostModule && cfg.settings.microvm.state_dir == config.microvm.stateDir) {
      systemd.tmpfiles.settings."10-microvm".${config.microvm.stateDir}.d = {
        user = lib.mkForce "root";
        group = mkDefault "kvm";
        mode = lib.mkForce "0755";
      };
    })

    # Requirements of microvm.nix's runners that its host module would provide.
    (mkIf (!hasHostModule) {
      users.users.microvm = {
        isSystemUser = true;
        group = "kvm";
      };
      boot.kernelModules = [
        "tap"
        "vhost_net"
      ];
      systemd.tmpfiles.settings."10-n3x".${cfg.settings.microvm.state_dir}.d = {
        user = "root";
        group = "kvm";
        mode = "0755";
      };
      security.wrappers.qemu-bridge-helper = mkIf (!config.virtualisation.libvirtd.enable) {
        source = "${pkgs.qemu-utils}/libexec/qemu-bridge-helper";
        owner = "root";
        group = "root";
        capabilities = "cap_net_admin+ep";
      };
      environment.etc."qemu/bridge.conf".text = mkDefault "allow all\n";
    })
  ]);
}

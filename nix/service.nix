# n3xd as a systemd service: `services` in the form of NixOS's `systemd.services`, and `files` with the same content as unit
# files, for other distributions. `nixosFiles` has the units that only NixOS needs. Needs no nixpkgs:
#
#   nix-instantiate --eval --strict --json -E '(import ./nix/service.nix { n3x = "/opt/n3x"; }).files'
{
  # Folder of the package, with n3xd in its `bin`.
  n3x,
  # Folder with `bin/kill`.
  coreutils ? "/usr",
  # Packages whose programs n3xd calls: nix, git, systemd, iproute2, nftables, dnsmasq, iputils, coreutils, findutils, grep, sed, perl, and the mkfs tools.
  path ? [ "/usr" ],
  environment ? { },
  configFile ? "/etc/n3x/n3xd.toml",
  dataDir ? "/var/lib/n3x",
  # Further directories on disks that must be mounted before n3xd starts.
  mounts ? [ "/var/lib/microvms" ],
  # The same for disks without which n3xd must still start.
  wantedMounts ? [ ],
  # File with a join token. Only systemd reads it. It may be deleted once the host is a member.
  joinTokenFile ? null,
  # Whether all VMs run in separate units, from microvm.nix's host module. VMs that n3xd starts itself inherit its limits.
  separateUnits ? false,
  # Whether n3xd manages block devices, as it does for pools on LVM or ZFS.
  blockDevices ? false,
  # Directory of n3xd's socket.
  runDir ? "/run/n3x",
  shell ? "/bin/sh",
  rolloutBoot ? ./rollout-boot.sh,
}:
let
  inherit (builtins)
    attrNames
    concatMap
    concatStringsSep
    head
    isBool
    isList
    map
    match
    replaceStrings
    ;

  stateDirectory = match "/var/lib/([^/].*[^/]|[^/])/*" dataDir;

  # No setting here may give n3xd a separate mount namespace. VMs that n3xd starts must share the host's mounts. And in a
  # container, such a namespace hides the container's boot id, so a rollout would restart the host again and again.
  hardening = {
    LockPersonality = true;
    SystemCallArchitectures = "native";
  }
  // (if separateUnits then ofAlone else ofVms);

  # For an n3xd that starts VMs itself. They inherit its limits.
  ofVms = {
    # VMs need the rest: for networks, devices, files and processes of other users, and namespaces for Nix and virtiofsd.
    CapabilityBoundingSet = "~CAP_AUDIT_CONTROL CAP_AUDIT_READ CAP_BLOCK_SUSPEND CAP_MAC_ADMIN CAP_MAC_OVERRIDE CAP_SYSLOG CAP_SYS_BOOT CAP_SYS_PACCT CAP_SYS_TIME CAP_SYS_TTY_CONFIG CAP_WAKE_ALARM";
    RestrictAddressFamilies = "AF_UNIX AF_INET AF_INET6 AF_NETLINK AF_PACKET AF_VSOCK";
  };

  # For an n3xd whose VMs have units.
  ofAlone = {
    # Keeps n3xd in memory while the host swaps. It counts only as far as `system.slice` has such a minimum too.
    MemoryMin = "256M";
    # Twice the share of all VMs together, of which an idle n3xd uses almost nothing.
    CPUWeight = 200;
    IOWeight = 200;
    CapabilityBoundingSet = concatStringsSep " " ([
      # Files of VMs, of the user `microvm`, and of other owners.
      "CAP_CHOWN CAP_DAC_OVERRIDE CAP_DAC_READ_SEARCH CAP_FOWNER CAP_FSETID CAP_SYS_RESOURCE"
      # EFI variables, which are protected from accidents.
      "CAP_LINUX_IMMUTABLE"
      # Recognises and ends processes of VMs, and starts some as other users.
      "CAP_KILL CAP_SETGID CAP_SETUID CAP_SYS_PTRACE"
      # Removes taps that VMs left, listens on any port, and lets a rollout's checks use ping.
      "CAP_NET_ADMIN CAP_NET_BIND_SERVICE CAP_NET_RAW"
    ]
    # The device mapper and ZFS demand the first. LVM makes nodes of devices, and stays in memory while one is suspended.
    ++ (if blockDevices then [ "CAP_SYS_ADMIN CAP_MKNOD CAP_IPC_LOCK CAP_SYS_NICE" ] else [ ]));
    NoNewPrivileges = true;
    RestrictAddressFamilies = "AF_UNIX AF_INET AF_INET6 AF_NETLINK AF_VSOCK";
    RestrictNamespaces = true;
    RestrictRealtime = true;
    RestrictSUIDSGID = true;
    SystemCallErrorNumber = "EPERM";
    SystemCallFilter = "~@clock @cpu-emulation @debug @module @mount @obsolete @raw-io @reboot @swap";
  };

  n3xd = {
    description = "n3x: control plane of this host's microVMs";
    wantedBy = [ "multi-user.target" ];
    wants = [ "network-online.target" ];
    after = [
      "network-online.target"
      "nix-daemon.socket"
    ];
    inherit path environment;
    unitConfig = {
      # With an empty directory instead of its disk, n3xd would start as a new host without a cluster.
      RequiresMountsFor = [ dataDir ] ++ mounts;
      # Always restart, however often it fails: without n3xd, nothing manages this host's VMs.
      StartLimitIntervalSec = 0;
    }
    // (if wantedMounts == [ ] then { } else { WantsMountsFor = wantedMounts; });
    serviceConfig = {
      Type = "notify";
      # n3xd uses systemd-notify. It can speak for n3xd only with CAP_SYS_ADMIN. Otherwise systemd must listen to all
      # processes of the unit, which is safe without VMs.
      NotifyAccess = if separateUnits then "all" else "main";
      # Restarts n3xd when it hangs. Its VMs keep running, unless their fencing watchdog has frozen them before.
      WatchdogSec = 180;
      WatchdogSignal = "SIGKILL";
      ExecStart = "${n3x}/bin/n3xd --config ${configFile}";
      # With an invalid file, the reload fails and changes nothing.
      ExecReload = [
        "${n3x}/bin/n3xd --config ${configFile} --check-config"
        "${coreutils}/bin/kill -HUP $MAINPID"
      ];
      Restart = "always";
      # Restart soon, because its VMs are frozen at the end of its lease.
      RestartSec = "500ms";
      # The configuration is invalid, so a restart would not help.
      RestartPreventExitStatus = 2;
      TimeoutStartSec = 300;
      TimeoutStopSec = 30;

      # VMs outlive n3xd. The ones that it supervises itself are in its control group.
      KillMode = "process";
      OOMPolicy = "continue";
      TasksMax = "infinity";
      LimitNOFILE = 1048576;
      LimitMEMLOCK = "infinity";

      # The fencing watchdog is in this directory and works while n3xd is down.
      RuntimeDirectory = "n3x";
      RuntimeDirectoryPreserve = true;
    }
    // (
      if stateDirectory == null then
        { }
      else
        {
          StateDirectory = head stateDirectory;
          StateDirectoryMode = "0700";
        }
    )
    // (
      if joinTokenFile == null then
        { }
      else
        {
          LoadCredential = "join-token:${toString joinTokenFile}";
          # Replaces a missing file, without which systemd would not start n3xd.
          SetCredential = "join-token:none";
        }
    )
    // hardening;
  };

  # Takes the host back when a rollout has restarted it into a system that does not work. It must not need what such a
  # system may lack, so it has no dependencies, and runs in emergency mode too.
  n3x-rollout-boot = {
    description = "n3x: guard of a system that is tried for one boot";
    wantedBy = [
      "sysinit.target"
      "emergency.target"
      "rescue.target"
    ];
    wants = [ ];
    # Not after all local disks: a new one may wait for a passphrase for ever.
    after = [ "systemd-remount-fs.service" ];
    path = [ ];
    environment = { };
    unitConfig = {
      Before = "n3xd.service";
      DefaultDependencies = false;
      WantsMountsFor = [ dataDir ];
    };
    serviceConfig = {
      Type = "oneshot";
      # Every switch to another configuration starts what its targets want, and this is only for boots.
      RemainAfterExit = true;
      TimeoutStartSec = 120;
      # n3xd looks for this path before it tries a system: the record must be where this unit expects it.
      ExecStart = "${shell} ${rolloutBoot} ${dataDir}/rollout/change";
    };
  };

  # Other units require an instance of this one to wait for a secret of the host.
  secret = {
    description = "n3x: secret %i of this host";
    wantedBy = [ ];
    wants = [ ];
    after = [ ];
    path = [ coreutils ];
    environment = { };
    unitConfig = { };
    serviceConfig = {
      Type = "oneshot";
      TimeoutStartSec = 300;
      ExecStart = "${shell} -c 'until [ -e ${runDir}/secrets/%i ]; do sleep 0.5; done'";
    };
  };

  # The text of a unit file; systemd.syntax(7).
  value = v: if isBool v then (if v then "yes" else "no") else toString v;
  all = v: if isList v then v else [ v ];
  lines =
    settings:
    concatStringsSep "" (
      concatMap (key: map (v: "${key}=${value v}\n") (all settings.${key})) (attrNames settings)
    );
  quote = text: "\"${replaceStrings [ "\\" "\"" "%" ] [ "\\\\" "\\\"" "%%" ] (toString text)}\"";
  unitFile =
    unit:
    let
      variables = {
        PATH = concatStringsSep ":" (concatMap (folder: [ "${folder}/bin" "${folder}/sbin" ]) unit.path);
      }
      // unit.environment;
    in
    ''
      [Unit]
      Description=${unit.description}
      ${lines (
        {
          Wants = unit.wants;
          After = unit.after;
        }
        // unit.unitConfig
      )}
      [Service]
      ${lines ({ Environment = map (name: quote "${name}=${toString variables.${name}}") (attrNames variables); } // unit.serviceConfig)}
      [Install]
      WantedBy=${concatStringsSep " " unit.wantedBy}
    '';
in
{
  services = {
    inherit n3xd n3x-rollout-boot;
    "n3x-secret@" = secret;
  };
  files = {
    "n3xd.service" = unitFile n3xd;
    "n3x-secret@.service" = unitFile secret;
  };
  nixosFiles = {
    "n3x-rollout-boot.service" = unitFile (
      n3x-rollout-boot
      // {
        path = [
          coreutils
          "/run/current-system/sw"
        ];
      }
    );
  };
}

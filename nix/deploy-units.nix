# The unit that hands a host's configuration to n3xd, and the guards that keep microvm.nix's units from n3x's guests. They have
# the form of NixOS's `systemd.services`. Needs no nixpkgs.
{
  # Folders with `bin/n3xctl`, `bin/install` and `bin/flock`.
  n3x,
  coreutils ? "/usr",
  util-linux ? "/usr",
  shell ? "/bin/sh",
  # What the configuration declares.
  file,
  # n3xd's socket, if it is not the default.
  socket ? null,
  stateDir ? "/var/lib/microvms",
}:
let
  # Every start of a microVM needs microvm-set-booted@. A virtiofsd that started alone would keep serving an empty folder.
  guarded = [
    "microvm-set-booted@"
    "microvm-virtiofsd@"
  ];

  # n3xd writes both files.
  wanted = "/run/systemd/system/microvm@%i.service.d/n3x-wants-it";
  startConditions = [
    "|!${stateDir}/%i/n3x-only"
    "|${wanted}"
  ];

  # The wish ends with the guest's run, also if n3xd is gone by then.
  lastingGuard =
    unit:
    builtins.toFile "n3x-guard.conf" ''
      # From n3x. It has no effect on a microVM without the file n3x-only.
      [Unit]
      ${builtins.concatStringsSep "\n" (map (one: "AssertPathExists=${one}") startConditions)}
      [Service]
      ${if unit == "microvm-set-booted@" then "ExecStopPost=-+/usr/bin/env rm -f ${wanted}" else ""}
    '';

  # Only switch-to-configuration holds this lock.
  handOver = builtins.toFile "n3x-deploy.sh" ''
    "$1" --shared --nonblock --conflict-exit-code 11 /run/nixos/switch-to-configuration.lock "$2" -c : 2>/dev/null
    found=$?
    shift 2
    [ $found = 11 ] || exec "$@" --at-boot
    exec "$@"
  '';
in
{
  # It does not stay active, so every switch starts it, and waits for it.
  deploy = {
    description = "n3x: deploy of this host's guests";
    wantedBy = [ "multi-user.target" ];
    wants = [ "n3xd.service" ];
    after = [ "n3xd.service" ];
    environment = if socket == null then { } else { N3X_SOCKET = socket; };
    unitConfig.StartLimitIntervalSec = 0;
    serviceConfig = {
      Type = "oneshot";
      SyslogIdentifier = "n3x-deploy";
      # NixOS leaves this folder alone, so the guard also holds in generations without n3x.
      ExecStartPre = map (
        unit:
        "-${coreutils}/bin/install -C -D -m 644 ${lastingGuard unit} /etc/systemd/system.control/${unit}.service.d/40-n3x.conf"
      ) guarded;
      ExecStart = "${shell} ${handOver} ${util-linux}/bin/flock ${shell} ${n3x}/bin/n3xctl host deploy --file ${file}";
    };
  };

  # For the section [Unit] of each of `guarded`.
  inherit guarded;
  startGuard.AssertPathExists = startConditions;

  # For install-microvm-NAME, which would replace the runner of n3x.
  installGuard = name: {
    unitConfig.X-YieldsToN3x = true;
    preStart = ''
      if [ -e ${stateDir}/${name}/n3x.json ] || [ -e ${stateDir}/${name}/current/moved-by-n3x ]; then
        echo "n3x still has ${name}, so this deploy leaves it as it is: give it back with 'n3xctl vm release --all', or 'n3xctl vm release ${name}'" >&2
        exit 1
      fi
    '';
  };
}

# The unit that hands a host's configuration to n3xd, and the guards that keep microvm.nix's units from n3x's guests. They have
# the form of NixOS's `systemd.services`. Needs no nixpkgs.
{
  # Folders with `bin/n3xctl`, `bin/install` and `bin/systemctl`.
  n3x,
  coreutils ? "/usr",
  systemd ? "/usr",
  shell ? "/bin/sh",
  # What the configuration declares.
  file,
  # n3xd's socket, if it is not the default.
  socket ? null,
  stateDir ? "/var/lib/microvms",
}:
let
  # Every start of a microVM needs the unit microvm-set-booted@. n3xd writes both files.
  startConditions = [
    "|!${stateDir}/%i/n3x-only"
    "|/run/systemd/system/microvm@%i.service.d/n3x-wants-it"
  ];

  lastingGuard = builtins.toFile "n3x-guard.conf" ''
    # From n3x. It has no effect on a microVM without the file n3x-only.
    [Unit]
    ${builtins.concatStringsSep "\n" (map (one: "AssertPathExists=${one}") startConditions)}
  '';

  handOver = builtins.toFile "n3x-deploy.sh" ''
    systemctl=$1
    shift
    case $("$systemctl" is-system-running) in initializing | starting) exec "$@" --at-boot ;; esac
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
      ExecStartPre = "-${coreutils}/bin/install -C -D -m 644 ${lastingGuard} /etc/systemd/system.control/microvm-set-booted@.service.d/40-n3x.conf";
      ExecStart = "${shell} ${handOver} ${systemd}/bin/systemctl ${n3x}/bin/n3xctl host deploy --file ${file}";
    };
  };

  # For the section [Unit] of microvm-set-booted@.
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

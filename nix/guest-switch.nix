# Lets n3x switch this guest in place, and see its failed units. It needs QEMU.
{
  imports = [
    (
      # Lets the host freeze this guest's file systems for a snapshot.
      { config, pkgs, ... }:
      let
        # Options may follow the name of the machine.
        machine = builtins.head (builtins.split "," config.microvm.qemu.machine);
        bus = if builtins.elem machine [ "microvm" "virt" ] then "device" else "pci";
      in
      {
        # A generated guest may import this module too, and must get it only once.
        key = "n3x-agent";
        microvm.qemu.extraArgs = [
          "-chardev"
          "socket,id=n3x-agent,path=n3x-agent.sock,server=on,wait=off"
          "-device"
          "virtio-serial-${bus},id=n3x-serial,max_ports=2"
          "-device"
          "virtserialport,bus=n3x-serial.0,chardev=n3x-agent,name=n3x.agent"
        ];

        services.udev.extraRules = ''
          SUBSYSTEM=="virtio-ports", ATTR{name}=="n3x.agent", TAG+="systemd", ENV{SYSTEMD_WANTS}+="n3x-agent.service"
        '';

        systemd.services.n3x-agent = {
          description = "n3x: freezes file systems for snapshots";
          path = [ pkgs.util-linux ];
          serviceConfig = {
            ExecStart = "${pkgs.qemu_kvm.ga}/bin/qemu-ga --path=/dev/virtio-ports/n3x.agent --statedir=/run/n3x-agent --pidfile=/run/n3x-agent/pid --fsfreeze-hook=/etc/n3x/freeze-hook";
            RuntimeDirectory = "n3x-agent";
            Restart = "always";
            # The timer must outlive an agent that crashes.
            KillMode = "process";
          };
        };

        # Thaws the guest after a minute if the host does not.
        environment.etc."n3x/freeze-hook" = {
          mode = "0555";
          text = ''
            #!/bin/sh
            timer=/run/n3x-agent/timer
            if [ -e $timer ]; then kill "$(cat $timer)" 2>/dev/null; fi
            rm -f $timer
            [ "$1" = freeze ] || exit 0
            (
              sleep 60
              rm -f $timer
              while read -r device path _; do
                case $device in /dev/*) fsfreeze --unfreeze "$(printf %b "$path")" ;; esac
              done </proc/mounts
            ) </dev/null >/dev/null 2>&1 &
            echo $! >$timer
          '';
        };
      }
    )
    (
      # Tells the host which units have failed.
      {
        key = "n3x-units";
        systemd.services.n3x-units = {
          description = "n3x: reports failed units";
          wantedBy = [ "basic.target" ];
          # The host must know that a list will follow before any probe finds the guest ready.
          before = [ "basic.target" "shutdown.target" ];
          after = [ "sysinit.target" ];
          conflicts = [ "shutdown.target" ];
          unitConfig.DefaultDependencies = false;
          serviceConfig.Restart = "on-failure";
          serviceConfig.RestartSec = 15;
          preStart = "echo 'n3x: failed units: not known yet' >/dev/console";
          script = ''
            named_units() { grep -Ev '^([0-9a-f]{64}[-.]|run-(u|r|p[0-9]+-i)[0-9a-f]+[.])' || true; }
            units_in() {
              systemctl list-units --state="$1" --plain --full --no-legend | named_units | while read -r unit _; do
                [ "$(systemctl show --property=Result --value -- "$unit")" = success ] || printf '%s\n' "$unit"
              done
            }
            failures_since() {
              journalctl --quiet --boot --since="@$1" --output=cat --output-fields=UNIT _PID=1 MESSAGE_ID=d9b373ed55a64feb8242e02dbe79a49c | named_units
            }
            failed_since() {
              { units_in failed,auto-restart; failures_since "$1" | sort | uniq -d; } | sort -u
            }
            timeout 100 systemctl is-system-running --wait >/dev/null || true
            for _ in $(seq 6); do
              sleep 5
              since=$(($(date +%s) - 10))
              [ -n "$(units_in auto-restart; failures_since "$since")" ] || break
            done
            last=unknown
            while true; do
              now=$(failed_since "$since" | sed -n 1,32p | paste -sd ' ')
              [ "$now" = "$last" ] || printf 'n3x: failed units: [%s]\n' "$now" >/dev/console
              last=$now
              sleep 15
              minute_ago=$(($(date +%s) - 60))
              since=$((minute_ago > since ? minute_ago : since))
            done
          '';
        };
      }
    )
    (
      # Keeps switch-to-configuration, which microvm.nix leaves out of most guests.
      { lib, ... }:
      {
        system.switch.enable = lib.mkOverride 999 true;
      }
    )
  ];
}

# Runs the table of switching.json against NixOS: `nix build .#checks.x86_64-linux.switching`. The lab runs the same
# script against the double.
{ lib, pkgs, ... }:
let
  table = builtins.fromJSON (builtins.readFile ../../tests/nixos/switching.json);

  textOf =
    unit:
    if builtins.isString unit then
      unit
    else
      builtins.replaceStrings
        [
          "@version@"
          "@unit@"
          "@service@"
          "@install@"
        ]
        [
          (toString unit.version)
          (unit.unit or "")
          (unit.service or "")
          (unit.install or table.install)
        ]
        table.service;

  # NixOS makes the links for `[Install]` itself.
  unitOf =
    unit:
    let
      text = textOf unit;
      wanted = builtins.match ".*\nWantedBy=([^\n]*)\n.*" text;
    in
    {
      inherit text;
      wantedBy = if wanted == null then [ ] else wanted;
    };

  # `NAME.d/overrides.conf` is the drop-in that NixOS makes for NAME.
  unitsOf = lib.mapAttrs' (
    file: unit:
    let
      name = lib.removeSuffix ".d/overrides.conf" file;
    in
    lib.nameValuePair name (unitOf unit // lib.optionalAttrs (name != file) { overrideStrategy = "asDropin"; })
  );

  # All units of one side of the table.
  side = which: {
    systemd.units = lib.mkMerge (map (row: unitsOf row.${which}) table.units);
    system.activationScripts.said = "echo activate >>/run/said";
  };

  configurationOf = settings: {
    systemd.units = unitsOf (settings.units or { });
    systemd.user.units = unitsOf (settings.userUnits or { });
    systemd.settings.Manager = settings.manager or { };
    # A test's machine takes its file systems from here.
    virtualisation.fileSystems = settings.fileSystems or { };
    systemd.services.systemd-logind.enable = lib.mkIf (lib.elem "no-logind" (settings.faults or [ ])) false;
    system = {
      activationScripts = lib.optionalAttrs (settings ? activation) { said = settings.activation; };
      preSwitchChecks = lib.optionalAttrs (settings ? check) { said = settings.check; };
      switch.inhibitors = settings.inhibitors or { };
    };
    systemd.package = lib.mkIf (settings ? initInterface) (
      pkgs.systemd // { interfaceVersion = lib.toInt (lib.removePrefix "systemd " settings.initInterface); }
    );
  };

  switches = lib.imap0 (i: row: {
    "from-${toString i}" = configurationOf (row.before or { });
    "to-${toString i}" = configurationOf row.after;
  }) table.switches;
in
{
  name = "n3x-switching";

  nodes.machine = {
    system.switch.enable = true;
    specialisation = builtins.mapAttrs (_: configuration: { inherit configuration; }) (
      lib.mergeAttrsList switches
      // {
        before = side "before";
        after = side "after";
      }
    );
  };

  testScript = ''
    import json

    with open("${../../tests/nixos/switching.json}") as file:
        table = json.load(file)
    machine.wait_for_unit("multi-user.target")
    booted = machine.succeed("readlink -f /run/booted-system").strip()

    def system(name):
        return machine.succeed(f"readlink -f {booted}/specialisation/{name}").strip()

    def switch_to(name):
        return machine.execute(f"{system(name)}/bin/switch-to-configuration test 2>&1")

    def same(found, expected, rule):
        assert found == expected, f"{rule}: {found} instead of {expected}"

    with subtest("units"):
        same(switch_to("before")[0], 0, "before")
        for row in table["units"]:
            for verb, list in [("start", "started"), ("stop", "stopped")]:
                for unit in row.get(list, []):
                    machine.succeed(f"systemctl {verb} {unit}")
        machine.succeed("rm /run/said")
        same(switch_to("after")[0], 0, "after")
        said = machine.succeed("cat /run/said").strip().split("\n")
        for row in table["units"]:
            names = [unit.split("@")[0].split(".")[0] for unit in [*row["before"], *row["after"]]]
            found = [line for line in said if line == "activate" or line.split(" ")[0] in names]
            same(found, row["does"], row["rule"])

    for number, row in enumerate(table["switches"]):
        with subtest(row["rule"]):
            same(switch_to(f"from-{number}")[0], 0, "before")
            machine.succeed(row.get("first", "true"))
            code, output = switch_to(f"to-{number}")
            if row["exit"] is None:
                assert code != 0, f"{row['rule']}: {output}"
            else:
                same(code, row["exit"], f"{row['rule']}: {output}")
            for part in row.get("says", []):
                assert part in output, f"{row['rule']}: no {part!r} in {output}"
            machine.succeed(row.get("holds", "true"))
            current = system(f"to-{number}" if row["isCurrent"] else f"from-{number}")
            same(machine.succeed("readlink /run/current-system").strip(), current, row["rule"])
  '';
}

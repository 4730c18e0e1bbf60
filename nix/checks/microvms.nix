# A host with microvm.nix's host module turns `manageMicrovms` on, deploys a good and a bad change, and gets its guest back.
{ lib, microvm, ... }:
let
  guest =
    { pkgs, ... }:
    {
      system.stateVersion = lib.trivial.release;
      nix.enable = false;
      services.getty.greetingLine = lib.mkOverride 500 "version=1.";
      microvm = {
        # Not every builder has nested KVM.
        cpu = "max";
        qemu.package = pkgs.qemu_test;
        qemu.machine = lib.mkIf pkgs.stdenv.hostPlatform.isx86_64 "q35,i8042=off";
        shares = [
          {
            tag = "store";
            source = "/nix/store";
            mountPoint = "/nix/.ro-store";
          }
        ];
      };
    };

  managed = change: {
    configuration = {
      services.n3x = {
        enable = lib.mkOverride 10 true;
        manageMicrovms = true;
        collection.vms.wiki.readyTimeout = "10m";
      };
      microvm.vms.wiki.extraModules = [ change ];
    };
  };
in
{
  name = "n3x-microvms";

  # Not an input of the flake, which every user would then have to fetch.
  _module.args.microvm = lib.mkDefault (
    builtins.fetchTarball {
      url = "https://github.com/microvm-nix/microvm.nix/archive/2439516f8a0021296b2ffc10d5cd67f984263ae8.tar.gz";
      sha256 = "sha256-GwexaK7LLtI1jiKCI2K31xhmishSUhwZUXqPcvJS9ng=";
    }
  );

  nodes.machine = {
    imports = [
      ./shared/host.nix
      (microvm + "/nixos-modules/host")
    ];
    services.n3x.enable = lib.mkForce false;
    microvm.vms.wiki.config = guest;

    system.switch.enable = true;
    specialisation = {
      managed = managed { };
      good = managed { services.getty.greetingLine = "version=2."; };
      bad = managed { microvm.preStart = "exit 1"; };
    };
  };

  testScript = ''
    def switch(system):
        return f"/run/booted-system/{system}/bin/switch-to-configuration test 2>&1"

    def pid():
        return machine.succeed("systemctl show --value -p MainPID microvm@wiki")

    def wait_for_journal(text):
        run = machine.succeed("systemctl show --value -p InvocationID microvm@wiki").strip()
        machine.wait_until_succeeds(f"journalctl --all _SYSTEMD_INVOCATION_ID={run} | grep -F '{text}'")

    machine.wait_for_unit("microvm@wiki.service")
    wait_for_journal("version=1.")

    with subtest("the option takes the running guest"):
        before = pid()
        machine.succeed(switch("specialisation/managed"))
        machine.succeed("n3xctl vm list | grep 'wiki *running'")
        assert pid() == before, "the guest was restarted"

    with subtest("a deploy updates it"):
        machine.succeed(switch("specialisation/good"))
        machine.succeed("n3xctl vm logs wiki | grep -F version=2.")

    with subtest("a bad change fails the deploy, and is taken back"):
        output = machine.fail(switch("specialisation/bad"))
        assert "n3x-deploy" in output, output
        machine.wait_until_succeeds("n3xctl vm list | grep 'wiki *running'")
        machine.succeed("n3xctl vm logs wiki | grep -o 'version=[0-9]' | tail -n 1 | grep 2")

    with subtest("microvm.nix gets it back"):
        machine.succeed("n3xctl vm release --all")
        machine.succeed(switch("."))
        wait_for_journal("version=1.")
  '';
}

# Lets n3x move this guest while it runs. n3xd writes the file before each start.
{ config, lib, ... }:
{
  microvm.extraArgsScript = lib.mkIf (config.microvm.hypervisor == "qemu") (
    lib.mkDefault "if [ -e n3x.args ]; then read -r words <n3x.args; echo $words; fi"
  );
}

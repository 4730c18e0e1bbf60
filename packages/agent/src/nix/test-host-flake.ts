/**
 * A `flake.nix` for a copy of the tiny guest. Its host `n1` has a guest of each kind in `microvm.vms`, in the form to which
 * microvm.nix's host module evaluates them. `wiki` has a vsock id, and `mail` has static addresses.
 */
export const HOST_FLAKE = `{
  outputs = { self }:
    let
      guest = name: mem: module: import ./nixos-system.nix {
        system = "x86_64-linux";
        modules = [ (import ./microvm-module.nix) { networking.hostName = name; microvm.mem = mem; } module ];
      };
      block = { config = null; evaluatedConfig = null; flake = null; };
    in
    {
      nixosConfigurations.dns = guest "dns" 162 { };
      nixosConfigurations.n1.config.microvm.vms = {
        wiki = block // { config = guest "wiki" 160 { microvm.vsock.cid = 77; }; };
        dns = block // { flake = self; };
        mail = block // {
          evaluatedConfig = guest "mail" 161 {
            microvm.interfaces = [ { type = "tap"; id = "vm-mail"; mac = "02:00:00:00:01:02"; } ];
            systemd.network.networks.lan = { matchConfig.MACAddress = "02:00:00:00:01:02"; address = [ "10.177.0.2/24" "fe80::2/64" ]; };
          };
        };
      };
      n3x.guests.chat = guest "chat" 163 { };
    };
}
`;

# Two hosts become a cluster by their configuration alone.
{
  name = "n3x";

  defaults = ./shared/host.nix;

  nodes = {
    n1.services.n3x.settings.cluster = {
      init = true;
      name = "home";
    };
    n2.services.n3x.joinTokenFile = "/var/keys/n3x";
  };

  testScript = ''
    start_all()
    n1.wait_for_unit("n3xd.service")
    n1.wait_until_succeeds("n3xctl cluster status | grep home")

    # Without a token, n3xd runs and waits.
    n2.wait_for_unit("n3xd.service")
    n2.fail("n3xctl host list")
    token = n1.succeed("n3xctl token create | grep -o 'n3x[12]\\.[^ ]*'")
    n2.succeed("mkdir -m 700 /var/keys", f"echo {token.strip()} >/var/keys/n3x", "systemctl restart n3xd")
    n1.wait_until_succeeds("n3xctl host list | grep '^n2 *up'")

    # A member needs no token file.
    n2.succeed("rm /var/keys/n3x", "systemctl restart n3xd", "systemctl reload n3xd")
    n2.wait_until_succeeds("n3xctl host list | grep '^n1 *up'")

    # The fencing watchdog works, with softdog behind it. Its files are in /run/n3x, which systemd must keep when n3xd stops.
    for host in [n1, n2]:
        # The lab runs this script on containers, which have no kernel of their own.
        has_kernel = host.execute("systemd-detect-virt --container")[0] != 0
        backing = "backed by the kernel" if has_kernel else ""
        host.wait_until_succeeds(f"n3xctl host show $(hostname) | grep '^Fence: *works.*{backing}'")
    n2.succeed("ls -d /run/n3x/fence-*", "systemctl stop n3xd", "test -d /run/n3x")
  '';
}

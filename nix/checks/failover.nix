# A VM starts on another host when its host loses the network or its power.
{
  name = "n3x-failover";

  nodes = {
    n1 = ./shared/vm-host.nix;
    n2 = ./shared/vm-host.nix;
    n3 = ./shared/vm-host.nix;
  };

  testScript = ''
    ${builtins.readFile ./shared/cluster.py}
    ${builtins.readFile ./shared/vms.py}
    def others(lost):
        return [host for host in hosts if host is not lost]

    form_cluster()
    create_vm("--failover restart")

    with subtest("a host without a network freezes its VM, and another host starts it"):
        lost = wait_for_vm(hosts)
        lost.block()
        retry(lambda _: running_on(others(lost)) != [])
        same(running_on([lost]), [])
        guest_boot(wait_for_vm(others(lost)))
        lost.unblock()
        wait_until_whole()
        retry(lambda _: processes_on([lost]) == [])

    with subtest("another host starts the VM after a power cut"):
        lost = wait_for_vm(hosts)
        lost.crash()
        guest_boot(wait_for_vm(others(lost)))

    with subtest("the host comes back, and the VM runs once"):
        lost.start()
        wait_until_whole()
        home = wait_for_vm(hosts)
        same(running_on(hosts), [home.name])

    # The lab runs this script on containers, which have no kernel of their own.
    if home.execute("systemd-detect-virt --container")[0] != 0:
        with subtest("the kernel resets a host whose n3xd and watchdogs stand still"):
            home.succeed("systemctl kill --signal=STOP n3xd.service 'n3x-fence-*' 'n3x-resetter-*'")
            home.wait_for_console_text("softdog: Initiating system reboot")
            guest_boot(wait_for_vm(others(home)))
  '';
}

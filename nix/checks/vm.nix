# A VM is built and runs, outlives its n3xd, stops, starts and is deleted.
{
  name = "n3x-vm";

  nodes = {
    n1 = ./shared/vm-host.nix;
    n2 = ./shared/vm-host.nix;
    n3 = ./shared/vm-host.nix;
  };

  testScript = ''
    ${builtins.readFile ./shared/cluster.py}
    ${builtins.readFile ./shared/vms.py}
    form_cluster()

    with subtest("the VM runs once, and every host shows its console"):
        # Without failover it needs no lease, so a slow restart of n3xd cannot freeze it.
        create_vm("--failover stay")
        home = wait_for_vm(hosts)
        boot = guest_boot(home)
        same(running_on(hosts), [home.name])
        for host in hosts:
            host.wait_until_succeeds("n3xctl vm logs web | grep n3x-guest-ready")

    with subtest("it outlives n3xd"):
        home.succeed("systemctl restart n3xd")
        wait_until_whole()
        wait_for_vm([home])
        same(guest_boot(home), boot)

    with subtest("it stops and starts"):
        n1.succeed("n3xctl vm stop web --wait")
        same(processes_on(hosts), [])
        n1.succeed("n3xctl vm start web --wait")
        assert guest_boot(wait_for_vm(hosts)) != boot, "the guest did not boot again"

    with subtest("it is deleted"):
        n1.succeed("n3xctl vm delete web --yes --wait")
        same(processes_on(hosts), [])
        same(n1.wait_until_succeeds("n3xctl vm list --quiet"), "")
  '';
}

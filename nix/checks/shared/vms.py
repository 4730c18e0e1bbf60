# Follows cluster.py, for hosts of vm-host.nix. There is one VM, and its name is web.


def create_vm(options):
    n1.succeed(
        "n3xctl vm create web --memory 256M --no-ssh --forward 8080:80"
        f" --ready http:80 --ready-timeout 10m --stop-timeout 10s --timeout 5m {options}"
    )


def wait_for_vm(candidates):
    """Waits until the cluster says that the VM runs on one of these hosts, and returns that host."""
    by_name = {host.name: host for host in candidates}
    vm = {}

    def runs(_):
        vm.update(ask(candidates[0], "n3xctl vm show web"))
        return vm["phase"] == "running" and vm["hostName"] in by_name

    retry(runs)
    return by_name[vm["hostName"]]


def guest_boot(host):
    """Asks the guest itself for the id of its boot."""
    page = host.wait_until_succeeds("curl --silent --fail --max-time 10 http://127.0.0.1:8080/metadata.json")
    return json.loads(page)["bootId"]


def processes_on(candidates, options=""):
    """A host's name for each QEMU process of the VM. n3x is not asked."""
    search = f"pgrep {options} --full '^[^ ]*qemu-system-[^ ]* -name web '"
    return [host.name for host in candidates for _ in host.execute(search)[1].split()]


def running_on(candidates):
    """The same without frozen processes, which execute no code of the guest."""
    return processes_on(candidates, "--runstates R,S,D")

/** The parts of the benchmarks, as README.md describes them, and in its order: what guests feel comes first. */

/** The section of one part. */
export interface Section {
  readonly title: string;
  /** What is measured. It has no result. */
  readonly about: string;
  /** Figures that only the data file has. */
  readonly hidden?: RegExp;
  /** Set if the part compares n3x with etcd. */
  readonly needsEtcd?: true;
  /** The available memory without which the part is refused. */
  readonly needsGib?: number;
}

/** All sections, by the name of their part. */
export const SECTIONS = {
  boot: {
    title: 'Boot of a VM',
    about:
      'The tiny guest, which is Linux with BusyBox and 256 MiB of memory. It is emulated, so its boot takes longer than with KVM. Medians of five.',
  },
  create: {
    title: 'Creating a VM',
    about: 'The tiny guest, whose runner or template Nix has built before. Medians of seven.',
    hidden: /in times of/,
  },
  switching: {
    title: 'An update without a reboot',
    about:
      "One service changes in an emulated guest with Debian's systemd and a small store disk, whose `switch-to-configuration` is a double. The times begin after the build, and include the wait for failing units. Medians of three.",
  },
  faults: {
    title: 'Failover of VMs',
    about:
      'Rounds of [the fault test with real processes](../../docs/internals/lab.md#the-fault-test-with-real-processes), with three VMs.',
  },
  standby: {
    title: 'Failover to a standby host',
    about: "One power cut in a lab of three containers. The VM's flake takes a minute to build, and is gone.",
  },
  live: {
    title: 'Live migration',
    about:
      'An idle, emulated guest with 256 MiB of memory migrates between three daemons on loopback. The direct QEMUs do not encrypt. Medians of three. Without a limit, the two n3xd take half of the processor time to relay and encrypt, and here both hosts share two cores. The pause includes the hand-over through the log.',
  },
  snapshots: {
    title: 'Snapshots',
    about: 'Fragmented images in loop files, compared with `cp --reflink=always` and `sync`.',
    hidden: /in 10000? fragments|relative to that/,
  },
  guests: {
    title: "Guests with KVM, compared with Proxmox's options",
    about:
      "**All of this is nested**: three guests share [an emulated machine with KVM](../../docs/internals/lab.md#machines-with-kvm) and one processor. The figures compare the work of their devices, and say nothing about the speed of real hardware. One guest has n3x's runner. One is a plain QEMU with the defaults of qemu-server 9.2.6, but with the host's CPU and raw disks on virtio-blk with an I/O thread. The third has the page cache and no vhost-net, and only the data file has its figures. TCP goes to the host. Medians of 15 interleaved rounds of one second.",
    hidden: /old runner/,
  },
  networks: {
    title: 'Networks of VMs',
    about:
      'Guests are network namespaces. "By hand" is the same bridge and VXLAN without a firewall. Medians of 15. In a profile of TCP across hosts, the rules of both hosts take about 5 %, and the tracking of connections 2 %.',
  },
  carried: {
    title: 'Carried networks',
    about:
      'An emulated guest moves away from its origin five times, while each host pings it every 20 ms. The time runs from the first frame that it sends on its new host.',
  },
  limits: {
    title: 'Rules that keep guests from their host',
    about:
      'TCP from a guest to a machine on the LAN, with and without these rules. The guest on a VXLAN is a network namespace. That with user networking is an emulated QEMU. Each ratio is the median of 31 pairs of one second.',
  },
  memory: {
    title: 'Memory',
    about:
      "A cluster of three, after a minute without work. Resident memory includes Node's program file, which all Node processes share. Linux counts more of that file if it has read it as a whole, as for a backup.",
    hidden: /to an empty|shares, on n[23]/,
  },
  quiet: {
    title: 'Hosts with sleeping VMs, compared with etcd',
    about:
      "[Containers with systemd](../../docs/internals/lab.md#real-hosts) and microvm.nix's units. Everything on a host counts but its guests: n3xd, its programs and helpers, the fencing watchdog, PID 1 and the journal. The numbers of VMs are those of the cluster. Each VM has a volume and a tap on a VXLAN. Three are Linux guests with qemu-ga. The others are stubs, whose runners sleep instead of starting QEMU, and half of these may fail over. Wake-ups are the context switches of all threads. Each sample lasts a minute, after half a minute of rest, so it may or may not contain a save of the usage history.",
    needsEtcd: true,
  },
  filling: {
    title: 'Filling and rebooting a host',
    about:
      "One such host with stubs, so no guest boots. A start is `vm start --wait`, and its processor time is that of the host until 1.5 s later, without the VMs' own units. Medians of five. New VMs are one set, whose template Nix has built before. Each reboot runs once, and both start the same runners.",
  },
  idle: {
    title: 'Idle hosts',
    about: 'Three servers and their agents, all real n3xd on one machine.',
  },
  copying: {
    title: 'Copies of volumes',
    about:
      'An image goes between two processes over loopback. rsync does not encrypt. The ping uses the connection of the heartbeats.',
    hidden: /^cp |^rsync |p50|^resident/,
  },
  pools: {
    title: 'Moves between pools',
    about:
      'A full disk of an idle QEMU moves between two directories on one file system, without the cluster. Each figure ends with a durable target.',
  },
  replicas: { title: 'Replicas', about: 'A snapshot is fetched in full, and then with changes. XFS in a loop file.' },
  folders: {
    title: 'Folders',
    about:
      'Between two rounds, 200 small files change, or 200 blocks of the large one. A round of n3x takes a snapshot of a running QEMU with the folder and two images, has it read, and ends it. rsync runs over ssh and syncs, and restic reads the live folder: neither gets one moment. All is on one loop file, without the cluster.',
  },
  million: { title: 'A folder with a million files', about: 'As for the other folders, with one later round.' },
  aging: {
    title: 'Replicas of aged disks',
    about:
      'One block of a running guest changes, which also has the small volume of UEFI. Each figure covers a whole round on both hosts, without the cluster and without encryption. Writes are counted at the block device, so most are those of the journal: on ext4, the records of a round commit it 57 times. An aged disk has had a snapshot, and 40 scattered writes for each MiB. "By reflinks" is what other hypervisors get. QEMU alone copies into a local file, and has no snapshots to keep.',
    hidden: /^\w+, 256 MiB|: (?:read|sent)$/,
  },
  changes: {
    title: 'Changes after a reboot or a migration',
    about:
      "Three daemons, with pools on ext4. The volume is full of data. One block changes before each event, and one after it. What the daemons read includes their sockets and, for the migration, the guest's 64 MiB of memory on both sides. After that, each host has copied its own image once, because ext4 cannot clone it. Only the changes were sent.",
  },
  served: {
    title: 'Disks from a storage daemon',
    about:
      "`qemu-img bench` of QEMU 11 stands in for the guest: once as a client of vhost-user-blk, and once on the file itself with io_uring, as cloud-hypervisor does. A real guest pays for one virtqueue on both sides, and here only the daemon's side does: a daemon that stores nothing shows that part. Medians of seven interleaved rounds.",
  },
  zfs: {
    title: 'Replicas on ZFS',
    about:
      'n3x and `zfs send -i` over OpenSSH copy the same snapshots between two pools, in one emulated machine. The changes have 64 KiB each, and their times are medians of five. The full copy runs once.',
  },
  mirrors: {
    title: 'Writes to a mirror on DRBD',
    about:
      "One writer overwrites 128 MiB. Both ends are in one emulated machine with one processor, and each has its own virtual disk. So the figures compare the kernel's work, and hardly the disks. Medians of seven interleaved rounds. An image [syncs each write itself](../../docs/internals/decisions/mirror-images.md), which doubles the flushes.",
  },
  images: {
    title: 'Images',
    about:
      'Two daemons on loopback. VMs start on XFS in a loop file. The large image has 512 MiB of data, and then zeros. The copy has only that data, and includes the check of its SHA-256. The daemon of rsync does not encrypt.',
  },
  backups: {
    title: 'Backups and restores, compared with plain restic',
    about:
      "n3xd's code for backups runs in the benchmark's process, with a repository in a directory. Plain restic gets the same image as one file, and both restores end with a sync. The data is random, and `N3X_BACKUP_MIB` sets its size. Times are medians of three. n3x runs restic several times, once for each step of a backup, and each run derives its key anew. It also passes all data through n3xd, which checks it. The volume of 2 TiB is sparse, and has one block of data in each of its pieces.",
  },
  large: {
    title: 'A large backup',
    about:
      'One n3xd backs up a running VM whose disk is full of random data, and restores it. The repository is a directory on the same disk. The memory is the resident memory of n3xd, without restic.',
  },
  files: {
    title: 'One file from a backup',
    about:
      'A Debian disk of 20 GiB with 2 GiB of random data. All bytes that restic reads count, and its cache is empty.',
  },
  names: { title: 'Names of VMs', about: 'DNS in a lab of three containers. Medians of seven.' },
  failover: {
    title: 'Loss of the leader, compared with etcd',
    about:
      'The leader of three members is killed five times, during 200 writes per second. Failed writes are summed over the five gaps.',
    hidden: /waited over/,
    needsEtcd: true,
  },
  fleet: {
    title: 'A large cluster',
    needsGib: 8,
    about:
      'Three real n3xd are the servers. The agents run their real transport and loop in ten further processes, with one VM each and without disks or guests. The agents of a process take turns to apply entries, and their renewals and grants do not wait for that. They collect their garbage between the faults. Each fault happens three times, and lost agents are stopped processes. Its time is the longest from the end of the fault until every surviving agent had a lease and kept it. The end of a lease is needless if the fault did not touch its agent, or if the agent asked for it after the fault. The load is the highest mean of one trial, from the fault until 30 s after the recovery.',
  },
  rollout: {
    title: 'A rollout over a large cluster',
    about:
      'Such a cluster updates its agents, four at a time. They run no Nix: a build takes 10 to 50 s, and each other step half a second. The agents start with the rollout already recorded, because they would all create its records on the same two cores.',
    needsGib: 12,
  },
  apply: { title: 'Applying a file', about: 'The largest collection of stopped VMs. Medians of five.' },
  deploy: {
    title: 'Deploying a host',
    about:
      'A host with 20 running guests switches to the system that it has. It is a container with the double of NixOS. Medians of seven.',
  },
  flake: {
    title: 'Comparing a flake',
    about:
      '`n3xctl diff --flake .` as a whole command, for stopped VMs with a module each, after a commit that changes a README. With `NIXPKGS`, the flake has the typed options. Medians of five.',
  },
  tofu: {
    title: 'OpenTofu',
    about:
      'New, stopped VMs over the remote API, as whole commands. Medians of three. tofu starts its provider four times, and creates ten VMs at a time.',
  },
  startup: {
    title: 'Start of n3xctl',
    about: 'Whole commands of the installed n3xctl, on the socket of one n3xd. Medians of 41 interleaved rounds.',
  },
  list: {
    title: 'n3xctl',
    about: 'The installed n3xctl, in a cluster with 10,000 VMs. Medians of seven.',
    hidden: / -q|^cat /,
  },
  commits: {
    title: 'Writes and reads, compared with etcd',
    about:
      'Three members on one machine, values of 256 bytes, every commit synced. "In flight" is the number of requests that wait for an answer at a time. Medians of three.',
    hidden: /: .* at (16|256) in flight(?!, failed)|only HTTP(?!.*failed)|processor time/,
    needsEtcd: true,
  },
  placing: {
    title: 'Placement through Raft',
    about: 'Three n3xd with builds that never end, seen by a client that watches a follower.',
    // The writes are only its yardstick here. `commits` measures them.
    hidden: /^1000 plain writes|per second/,
  },
  access: {
    title: 'Permissions',
    about: 'A member of one project reads and annotates a VM, compared with root on the socket. Short rounds.',
    hidden: /(reads|writes), (?!member over TLS, rate)|invitations/,
  },
  history: {
    title: 'Usage history',
    about:
      'Two hosts with 100 VMs each run side by side for ten minutes, and one records. The VMs are sleeping processes with a month of history. The added memory varies by up to 20 MiB between runs. Each n3xd runs near the load at which it lets its heap grow, but no profile has shown that this is the cause. [The cost of the recorder](#recorder-of-the-usage-history) has less noise.',
  },
  traces: {
    title: 'Traces',
    about:
      'Three clusters take turns at the same writes: without traces, with a collector, and with a collector that never answers.',
    hidden: /per write|off: processor/,
  },
  forecasts: {
    title: 'Forecasts',
    about:
      '`whatif host X dies` in 200 simulated clusters of 2 to 7 hosts, compared with that loss. `n3x-sim forecasts` prints each miss.',
  },
  turns: {
    title: 'Requests that hold n3xd up',
    about:
      'For how long the first request to a route, or a command that changes something, keeps n3xd from other work, with 5,000 stopped VMs.',
  },
  metrics: {
    title: 'Metrics',
    about:
      "Scrapes of a leader with 200 VMs, in processor time of n3xd's main thread. A hold-up is one stretch in which n3xd does nothing else. Medians of 15.",
    hidden: /n3xd, median|, (with|and) /,
  },
  recorder: {
    title: 'Recorder of the usage history',
    about:
      'The code that samples and saves, without the rest of n3xd: the samples of ten minutes and one save, for 100 sleeping processes with a month of history. The memory is the difference of two readings of the heap, so a small amount can appear as negative.',
  },
  placement: {
    title: 'Placement',
    about: 'Passes over 1,000 pending VMs on one core, per second of processor time. Medians of five.',
    hidden: /^1000 hosts| (0|10000) VMs placed/,
  },
  costs: {
    title: 'What agents cost a server',
    about:
      'Processor time of the real transport, for 100 agents and a server that has just started. [The simulator](../../docs/internals/decisions/overload.md) takes its costs from here.',
  },
  simulator: {
    title: 'Simulator',
    about: 'Five hosts with the workload `mixed` and the faults `lossy`, on one thread and with all checkers.',
    hidden: /minimum|maximum|wall clock|: processor time|after (50|75) %/,
  },
} as const satisfies Record<string, Section>;

/** The name of a part. */
export type Part = keyof typeof SECTIONS;

/** Whether a name is a part. */
export const isPart = (name: string): name is Part => Object.hasOwn(SECTIONS, name);

/**
 * A guest with KVM keeps a database and an image below /persist on ZFS. /persist and the share are datasets, and the pool is a
 * directory on ext4. Only n1 votes, so n2 can lose its power.
 */
import t from 'tap';
import { unitFiles } from '../host-root.ts';
import { givePersistFlake } from '../own-data/persist/guest.ts';
import { tryPersist } from '../own-data/persist/scenario.ts';
import { blockStorage, LOAD_MODULES } from './blocks/storage.ts';
import { COMMAND_MS, KvmCluster } from './kvm/cluster.ts';
import { KVM_CPU } from './kvm/nesting.ts';

/** Mounts the datasets at each boot but the first, before n3xd starts, as NixOS does. */
const IMPORT = unitFiles({
  'lab-zfs.service': `[Unit]
Description=The datasets of /persist
ConditionPathExists=/etc/zfs/made
[Service]
Type=oneshot
RemainAfterExit=yes
Environment=PATH=/run/current-system/sw/bin:/usr/sbin:/usr/bin
ExecStart=/bin/sh -ec '${LOAD_MODULES.zfs}; zpool list tank || zpool import -d /dev/vdb1 tank'
`,
  'n3xd.service.d/zfs.conf': '[Unit]\nRequires=lab-zfs.service\nAfter=lab-zfs.service\n',
});
const MAKE = `${LOAD_MODULES.zfs}
  zpool create -m none -O compression=on -O xattr=sa -O acltype=posixacl tank /dev/vdb
  zfs create -o mountpoint=/persist tank/persist
  touch /etc/zfs/made; sync`;

t.setTimeout(12 * COMMAND_MS);
const storage = await blockStorage('zfs');
// Without a block pool, n3xd has its usual unit.
const programs = Object.entries(storage.files).filter(([path]) => !path.startsWith('etc/systemd/'));
const cluster = await KvmCluster.start([KVM_CPU, KVM_CPU], {
  files: { ...Object.fromEntries(programs), ...IMPORT },
  spareDisks: [2048],
});
const { lab } = cluster;
t.teardown(() => lab.destroy());
await storage.install(lab.place);
await Promise.all(
  lab.hosts.map(async (host) => {
    await host.must(['sh', '-ec', MAKE], { timeoutMs: COMMAND_MS });
    await givePersistFlake(host);
  }),
);
await cluster.form();

await tryPersist(t, {
  lab,
  ctl: (line) => cluster.ctl(line),
  boot: (host) => cluster.boot(host.name),
  makeShare: 'zfs create tank/persist/wiki',
  takesOver: 'backup create',
  // The lease alone has 45 s here.
  maxLoss: '1h',
  replicate: '1m',
  limitMs: COMMAND_MS,
  pauseMs: 3_000,
  isSlow: true,
});

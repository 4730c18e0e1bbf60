/** The part of zfs.ts that runs within its machine, whose accounts it changes: `zfs-replicas.ts MIB`. Prints the figures. */
import { readRecord } from '@n3x/agent/drivers/storage/pools/blocks/device-record';
import { fetchSnapshot } from '@n3x/agent/drivers/storage/snapshots/snapshot-fetch';
import { SnapshotStore } from '@n3x/agent/drivers/storage/snapshots/snapshot-store';
import { tool } from '../compliance/pools/loop-disk.ts';
import { serverProgram } from '../e2e/restic/programs.ts';
import { copyPair, fillVolume, MIB, NO_JOURNAL, seconds, storeIn, VOLUME } from './copy-pair.ts';
import type { Figure } from './figure.ts';
import { change } from './replicas.ts';
import { median, round } from './statistics.ts';

const ROUNDS = 5;
const PIECE_BYTES = 64 * 1_024;
const KEY = '/etc/bench-key';
const SSH = `ssh -F none -p 2222 -i ${KEY} -o StrictHostKeyChecking=accept-new bench@127.0.0.1`;

const mib = Number(process.argv[2]);
const store = storeIn('/srv/source', 'source');
const theirs = new SnapshotStore(store);
const ours = new SnapshotStore(storeIn('/srv/target', 'target'));
// This comes first, because it fails anywhere but in the machine.
await store.driver(VOLUME.pool).verify?.();
await tool(
  'sh',
  '-ec',
  `ssh-keygen -q -t ed25519 -N '' -f ${KEY}; mkdir -p /run/sshd
  echo bench:x:0:0::/:/bin/sh >>/etc/passwd
  grep -q ^sshd: /etc/passwd || echo sshd:x:599:65534::/run/sshd:/usr/sbin/nologin >>/etc/passwd
  ${serverProgram('sshd')} -f /dev/null -h ${KEY} -o ListenAddress=127.0.0.1:2222 -o StrictModes=no -o AuthorizedKeysFile=${KEY}.pub`,
);
const image = await fillVolume(store, mib);
const from = await store.directory(VOLUME);
await using pair = await copyPair('/srv/source', 'source');
let last: string | undefined;

/** Takes a snapshot, and copies it in both ways. They take turns in finding its data in the cache. */
async function replicate(number: number): Promise<{ n3x: number; zfs: number }> {
  const id = `s${number}`;
  await theirs.make(id, [VOLUME], async (images) => {
    await store.driver(VOLUME.pool).snapshot(images.map(({ directory }) => ({ from, to: directory })));
    return { atMs: Date.now(), consistency: 'stopped' };
  });
  const part = await theirs.part({ snapshot: id, uid: VOLUME.uid });
  const snapshot = `source/${(await readRecord(from))?.name}@${(await readRecord(part?.directory ?? from))?.name}`;
  const since = last === undefined ? '' : `-i ${last}`;
  last = snapshot;
  const options = { source: pair.source, images: ours, journal: NO_JOURNAL, signal: new AbortController().signal };
  const volumes = [{ ...VOLUME, base: { snapshot: `s${number - 1}`, uid: VOLUME.uid } }];
  const send = `zfs send -c -L ${since} ${snapshot} | ${SSH} $(command -v zfs) receive -F target/sent`;
  const ways = {
    n3x: () => fetchSnapshot({ ...options, isForMove: false, action: { id, volumes } }),
    zfs: () => tool('bash', '-o', 'pipefail', '-c', send),
  };
  const took = { n3x: 0, zfs: 0 };
  for (const way of number % 2 === 0 ? (['n3x', 'zfs'] as const) : (['zfs', 'n3x'] as const))
    took[way] = await seconds(ways[way]);
  return took;
}

const full = await replicate(1);
const later = [];
for (let number = 2; number <= ROUNDS + 1; number += 1) {
  await change(image, mib * MIB, PIECE_BYTES);
  later.push(await replicate(number));
}
const copied = await ours.part({ snapshot: `s${ROUNDS + 1}`, uid: VOLUME.uid });
await tool('udevadm', 'settle');
for (const copy of [await copied?.driver.open(copied.directory), '/dev/zvol/target/sent'])
  await tool('cmp', image, copy ?? '');
const n3x = median(later.map((one) => one.n3x));
const zfs = median(later.map((one) => one.zfs));
const figures: Figure[] = [
  { name: `full copy of ${mib} MiB`, value: round(full.n3x, 2), unit: 's' },
  { name: `full copy of ${mib} MiB, by zfs send`, value: round(full.zfs, 2), unit: 's' },
  { name: '1 % changed', value: round(n3x, 2), unit: 's' },
  { name: '1 % changed, by zfs send', value: round(zfs, 2), unit: 's' },
  { name: '1 % changed, in times of zfs send', value: round(n3x / zfs, 2), unit: '', aim: '1.5 or less' },
];
console.log(JSON.stringify(figures));

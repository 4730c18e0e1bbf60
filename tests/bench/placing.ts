/**
 * Places 1,000 VMs end to end, on three real hosts on this machine, through the log, as seen by a watcher on a
 * follower. The hosts' builds never end, so the measurement ends where building would begin. For comparison, the same
 * number of plain writes in the same cluster, which is the maximum speed of the log.
 */
import { chmod, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Cluster } from '../e2e/cluster.ts';
import { Ends } from './adapters/adapter.ts';
import { Http1Connection } from './adapters/http1-connection.ts';
import { n3xAdapter, prepareN3x } from './adapters/n3x.ts';
import { Assigned } from './assigned.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const VMS = 1_000;
const MANY_VMS = 10_000;
const ROUNDS = 3;
const IN_FLIGHT = 64;
/** Replaces Nix: prints its version, and builds forever. */
const ENDLESS = `#!/bin/sh
case "$*" in *--version*) echo "nix (Nix) 2.24.0"; exit 0 ;; show-config) exit 0 ;; esac
while :; do sleep 1; done
`;
/** Enough room for all VMs on any machine, because none of them ever starts. */
const ROOM = '[capacity]\nvcpu = 10000\nmemory = "4096G"\n';

async function roomyCluster(nodeFlags: string[] = []): Promise<Cluster> {
  const cluster = await Cluster.create(3);
  try {
    const nix = join(cluster.directory, 'endless-nix');
    await writeFile(nix, ENDLESS);
    await chmod(nix, 0o755);
    for (const host of cluster.hosts) {
      host.nixBinary = nix;
      host.nodeFlags = nodeFlags;
      await host.configure(ROOM);
    }
    await cluster.form();
    return cluster;
  } catch (error) {
    await cluster.destroy();
    throw error;
  }
}

/** Sends `count` requests with limited concurrency. Resolves with the time in ms until all have succeeded. */
async function send(count: number, one: (number: number) => Promise<void>): Promise<number> {
  const start = performance.now();
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await one(next++);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, worker));
  return performance.now() - start;
}

async function createVms(sockets: readonly string[], prefix: string, count = VMS): Promise<number> {
  const ends = new Ends(sockets.length, (end) => Http1Connection.open(sockets[end] ?? ''));
  try {
    return await send(count, async (number) => {
      const source = { kind: 'flake', ref: 'path:/nowhere', attribute: 'guest' };
      const body = { name: `${prefix}-${number}`, spec: { source, vcpu: 1, memoryMib: 64 } };
      const { connection, done } = await ends.take();
      let status = 0;
      try {
        status = await connection.send('POST', '/v1/vms', JSON.stringify(body), 'n3x-timeout-ms: 30000\r\n');
      } finally {
        done(status !== 0);
      }
      if (status >= 300) throw new Error(`POST /v1/vms answered ${status}`);
    });
  } finally {
    ends.close();
  }
}

/** Cordons or uncordons all hosts at the same time. */
async function cordon(cluster: Cluster, socket: string, cordoned: boolean): Promise<void> {
  await Promise.all(
    cluster.hosts.map(async ({ name }) => {
      const connection = await Http1Connection.open(socket);
      const status = await connection.send('POST', `/v1/hosts/${name}/settings`, JSON.stringify({ cordoned }));
      connection.close();
      if (status >= 300) throw new Error(`POST /v1/hosts/${name}/settings answered ${status}`);
    }),
  );
}

/** The rate at which a new cluster creates and places many VMs. */
export async function placeMany(nodeFlags?: string[]): Promise<Figure> {
  const cluster = await roomyCluster(nodeFlags);
  try {
    const assigned = await Assigned.open(cluster.host(1).socket);
    const beganMs = performance.now();
    await createVms(
      cluster.hosts.map(({ socket }) => socket),
      'many',
      MANY_VMS,
    );
    await assigned.reaches(MANY_VMS);
    const value = round((MANY_VMS * 1000) / (performance.now() - beganMs), 0);
    assigned.close();
    return { name: `${MANY_VMS} VMs created and placed`, value, unit: '/s', aim: 'at least 1000' };
  } finally {
    await cluster.destroy();
  }
}

/** Time to place 1,000 pending VMs, and to create and place 1,000, compared with 1,000 plain writes. */
export async function benchPlacing(): Promise<Figure[]> {
  const many = await placeMany();
  const cluster = await roomyCluster();
  try {
    const leader = await cluster.leader();
    const follower = cluster.hosts.find((host) => host !== leader) ?? leader;
    const sockets = cluster.hosts.map(({ socket }) => socket);
    await prepareN3x(leader.socket);
    const writes: number[] = [];
    const created: number[] = [];
    const placed: number[] = [];
    for (let i = 0; i < ROUNDS; i++) {
      const adapter = n3xAdapter(sockets);
      writes.push(await send(VMS, (number) => adapter.put(number, `w${i}-${number}`)));
      adapter.close();

      const both = await Assigned.open(follower.socket);
      const createdAt = performance.now();
      await createVms(sockets, `new${i}`);
      await both.reaches(VMS);
      created.push(performance.now() - createdAt);
      both.close();

      await cordon(cluster, leader.socket, true);
      await createVms(sockets, `waiting${i}`);
      const waiting = await Assigned.open(follower.socket);
      const openedAt = performance.now();
      await cordon(cluster, leader.socket, false);
      await waiting.reaches(VMS);
      placed.push(performance.now() - openedAt);
      waiting.close();
    }
    const figure = (name: string, list: readonly number[]): Figure[] => [
      { name: `${name}, median of ${ROUNDS}`, value: round(median(list), 0), unit: 'ms' },
      { name: `${name}, per second`, value: round((VMS / median(list)) * 1000, 0), unit: '1/s' },
    ];
    return [
      many,
      ...figure(`${VMS} plain writes through the same log, ${IN_FLIGHT} in flight`, writes),
      ...figure(`${VMS} pending VMs, from uncordoning the hosts until all are placed`, placed),
      ...figure(`${VMS} VMs created, ${IN_FLIGHT} in flight, and placed`, created),
      {
        name: 'time to place pending VMs, relative to as many plain writes',
        value: round(median(placed) / median(writes), 2),
        unit: '',
        aim: 'at most 1',
      },
    ];
  } finally {
    await cluster.destroy();
  }
}

/** The simulator's volumes and snapshots keep the contracts of their ports. */
import { SeededRandom } from '@n3x/core/base/random';
import type { PartRef } from '@n3x/core/ports/snapshots';
import type { VolumeOutcome } from '@n3x/core/ports/volumes';
import type { Source } from '@n3x/sim/world/pool-disk';
import { SimulatedSnapshots } from '@n3x/sim/world/simulated-snapshots';
import { SimulatedVolumes } from '@n3x/sim/world/simulated-volumes';
import { Timeline } from '@n3x/sim/world/timeline';
import t from 'tap';
import { snapshotCompliance } from './snapshot-suite.ts';
import type { PoolHost, PoolHosts, Reported } from './subject.ts';
import { volumeCompliance } from './volume-suite.ts';

/** Virtual time in ms within which every action ends. */
const ACTION_MS = 20_000;

function hosts(seed: number, can: 'instant' | 'copy'): PoolHosts {
  const time = new Timeline();
  const disks = new Map<number, { host: PoolHost; volumes: SimulatedVolumes }>();
  const read = (sourceId: number, what: string | PartRef, base: PartRef | undefined): Source => {
    const source = disks.get(sourceId);
    return source?.host.isReachable === true ? source.volumes.send(what, base) : { refusal: 'it is away' };
  };
  const make = (id: number): PoolHost => {
    const random = new SeededRandom(seed).fork(`host/${id}`);
    const volumes = new SimulatedVolumes(
      time,
      random,
      () => undefined,
      (from, uid, _move, base) => read(from, uid, base),
    );
    volumes.isFlaky = false;
    let runs = false;
    const snapshots = new SimulatedSnapshots({
      time,
      random,
      volumes,
      can,
      read,
      wallMs: () => time.nowMs,
      runs: () => runs,
      viewer: () => undefined,
      happened: () => undefined,
    });
    const reported: Reported = { volumes: [], copies: [], snapshots: [] };
    const outcomes = new Map<number, VolumeOutcome>();
    const done = (token: number, outcome: VolumeOutcome) => void outcomes.set(token, outcome);
    const attach = () => ({
      volumes: volumes.attach({ done, observed: (volumes, copies) => Object.assign(reported, { volumes, copies }) }),
      snapshots: snapshots.attach({ done, observed: (snapshots) => Object.assign(reported, { snapshots }) }),
    });
    let ports = attach();
    let tokens = 0;
    const act = async (perform: (token: number) => void): Promise<VolumeOutcome> => {
      const token = ++tokens;
      perform(token);
      // Another action may begin at the same time.
      await Promise.resolve();
      time.run(time.nowMs + ACTION_MS, () => undefined);
      return outcomes.get(token) ?? Promise.reject(new Error('the action did not end'));
    };
    const host: PoolHost = {
      id,
      reported,
      isReachable: true,
      copies: can === 'copy',
      volume: (action) => act((token) => ports.volumes.perform(token, action)),
      snapshot: (action) => act((token) => ports.snapshots.perform(token, action)),
      write: async (volume, epoch) => {
        volumes.open([{ ...volume, writer: 0 }], epoch);
        volumes.write([{ ...volume, writer: 0 }]);
      },
      run: async (used) => {
        const attached = used.map((volume) => ({ ...volume, writer: 1 }));
        volumes.open(attached, 2);
        runs = true;
        const end = async (): Promise<void> => {
          runs = false;
        };
        return { write: async () => void volumes.write(attached), end };
      },
      content: async ({ uid }) => volumes.image(uid)?.content.toString(),
      restart: async () => {
        volumes.detach('process');
        snapshots.detach();
        Object.assign(reported, { volumes: [], copies: [], snapshots: [] });
        ports = attach();
        time.run(time.nowMs + 1, () => undefined);
      },
    };
    disks.set(id, { host, volumes });
    return host;
  };
  return [make(1), make(2)];
}

for (const [seed, can] of [
  [1, 'instant'],
  [2, 'copy'],
] as const) {
  await t.test(`a pool with ${can} snapshots`, async (t) => {
    await volumeCompliance(t, async () => hosts(seed, can));
    await snapshotCompliance(t, async () => hosts(seed, can));
  });
}

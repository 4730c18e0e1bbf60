/** VMs with secrets. This also stands in for the part of n3xd that makes wraps. The core says which ones are due. */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import { missingReaders, type Reader, wrapWork } from '@n3x/core/machine/secret/readers';
import { secretUses } from '@n3x/core/machine/secret/uses';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Wrap } from '@n3x/core/model/secret';
import { vmSpecSchema } from '@n3x/core/model/vm';
import type { Trace } from '../trace/trace.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import type { World } from '../world/world.ts';
import { Asker } from './asker.ts';

/** Each VM has its own secret. */
const VMS = 8;
/** Mean time in ms until the next host looks for work. */
const LOOK_MS = 150;
/** Longest time in ms that a host needs to make wraps. */
const WRAPPING_MS = 400;
/** Time limit for a command, in ms. */
const TIMEOUT_MS = 5_000;

function wrapped(readers: readonly Reader[], key: string): Wrap[] {
  return readers.map((reader) => ({ ...reader, key }));
}

function workOf(state: ClusterState, hostId: number): Command | undefined {
  if (state.host(hostId) === undefined) return undefined;
  if (state.host(hostId)?.sealKeys === undefined) {
    const recipient = `age1${hostId.toString(2).replaceAll('1', 'l').padStart(58, '0')}`;
    return { type: 'hostSealKeys', hostId, sealKeys: [recipient] };
  }
  const secrets = wrapWork(state, hostId, secretUses(state)).map(
    ({ secret: { name, valueIndex, sealed }, missing }) => ({
      name,
      valueIndex,
      wraps: wrapped(missing, sealed.data),
    }),
  );
  return secrets.length === 0 ? undefined : { type: 'secretWrap', secrets };
}

/** Lets hosts announce their keys and make wraps, until the end of the run. */
export function keepWraps(world: World, random: Random): void {
  const busy = new Set<SimulatedHost>();
  let sequence = 1;
  const look = (): void => {
    world.timeline.after(random.below(2 * LOOK_MS), look);
    const host = world.hosts[random.below(world.hosts.length)];
    const command = host?.loop === undefined || busy.has(host) ? undefined : workOf(host.loop.state, host.id);
    if (host === undefined || command === undefined) return;
    busy.add(host);
    world.timeline.after(random.below(WRAPPING_MS), () => {
      const done = (): void => void busy.delete(host);
      if (host.command(`seal.${sequence++}`, command, TIMEOUT_MS, done, {}) === undefined) done();
    });
  };
  look();
}

type Asked = Extract<Command, { type: 'secretSet' | 'vmCreate' | 'vmDelete' }>;

/** Users who set and rotate secrets, and create and delete their VMs. */
export function secretUsers(world: World, random: Random, trace: Trace): Asker<Asked> {
  let sequence = 1;
  const choose = (state: ClusterState, through: SimulatedHost): Asked[] => {
    if (state.cluster === undefined || state.host(through.id)?.settings.role === 'agent') return [];
    const name = `db-${random.below(VMS)}`;
    const known = state.table('secret').get(name);
    if (known === undefined || random.below(6) === 0) {
      const sealed = { clusterId: state.cluster.id, data: `value${sequence++}` };
      const wraps = wrapped(missingReaders(state, { name, hosts: [], wraps: [] }, secretUses(state)), sealed.data);
      return [
        {
          type: 'secretSet',
          name,
          rotate: false,
          draft: { baseIndex: known?.changedIndex ?? 0, value: { sealed, wraps } },
        },
      ];
    }
    if (state.vm(name) !== undefined) return random.below(30) === 0 ? [{ type: 'vmDelete', name }] : [];
    const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, vcpu: 1, memoryMib: 64, secrets: [name] });
    return [{ type: 'vmCreate', name, uid: `s${sequence++}`, spec, power: 'running' }];
  };
  return new Asker(world, random, trace, {
    name: 'secrets',
    pauseMs: 120,
    choose,
    text: ({ type, name }) => `asks for ${type} ${name}`,
  });
}

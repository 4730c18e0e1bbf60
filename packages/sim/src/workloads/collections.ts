/** Users who apply files at the same time, through hosts whose state may be old, while others make changes by hand. */
import { declarationSchema, type PlanRequest } from '@n3x/core/api/collection-routes';
import type { Random } from '@n3x/core/base/random';
import { runToEnd } from '@n3x/core/base/steps';
import { planCollection } from '@n3x/core/collection/plan';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { CollectionChecker } from '../checkers/collections.ts';
import type { Trace } from '../trace/trace.ts';
import type { World } from '../world/world.ts';
import { SimulatedUsers } from './asker.ts';
import { HOLD_SECONDS } from './networks.ts';

/** The collections. They share a few names, and the quota of one project. */
export const COLLECTIONS = ['red', 'blue'] as const;

/** Maximum number of volumes of a VM in this workload. */
const VOLUMES_MAX = 4;

/**
 * Draws the files of a collection, as a user may have edited them. They declare the volumes that exist in `state`, and
 * sometimes further volumes.
 */
export function randomFiles(random: Random, collection: string, state: ClusterState): PlanRequest {
  const oneIn = (count: number): boolean => random.below(count) === 0;
  const volumesOf = (name: string, initialVolumes: readonly object[]): object[] => {
    const { source } = state.vm(name)?.spec ?? {};
    if (source?.kind !== 'inline') return [...initialVolumes];
    const count = oneIn(12) ? 1 + random.below(2) : 0;
    const added = Array.from({ length: count }, (_, at) => `v${state.index}-${at}`).map((volume) => ({
      name: volume,
      sizeMib: 8,
      ...(oneIn(2) && { mountPoint: `/${volume}` }),
    }));
    return [...source.volumes, ...added].slice(0, VOLUMES_MAX);
  };
  const network = `${collection}-net`;
  const spec = (source: object) => ({
    source: { kind: 'inline', ...source },
    memoryMib: oneIn(6) ? 96 : 64,
    labels: oneIn(4) ? { tier: 'front' } : {},
  });
  const vm = (name: string, source: object = {}) => ({
    kind: 'vm',
    name,
    spec: spec(source),
    ...(oneIn(3) && { power: oneIn(2) ? 'stopped' : 'running' }),
  });
  // The length of the collection's name gives each collection its own subnet.
  const ipv4 = {
    subnet: `10.${collection.length}.0.0/24`,
    ...(oneIn(3) && { gateway: `10.${collection.length}.0.254` }),
  };
  const usual = [
    { kind: 'network', name: network, spec: { ipv4, holdSeconds: HOLD_SECONDS } },
    vm(`${collection}-web`, { interfaces: [{ type: 'tap', network }], volumes: volumesOf(`${collection}-web`, []) }),
    ...['db', 'files'].map((name) =>
      vm(`${collection}-${name}`, { volumes: volumesOf(`${collection}-${name}`, [{ name: 'data', sizeMib: 16 }]) }),
    ),
    { kind: 'vmset', name: `${collection}-set`, replicas: random.below(3), template: spec({}) },
    ...(collection === 'red' ? [{ kind: 'project', name: 'tight', quotas: { vms: { maximum: 1 } } }] : []),
  ];
  const rare = [vm('shared'), { ...vm(`tight.${collection}`), power: 'stopped' }];
  const objects = [...usual.filter(() => !oneIn(8)), ...rare.filter(() => oneIn(2))];
  return { objects: objects.map((one) => declarationSchema.parse(one)), prune: !oneIn(3), take: oneIn(2) };
}

type CollectionCommand = Extract<Command, { type: 'collectionApply' | 'vmUpdate' | 'vmDelete' }>;

/** Creates the users of collections. They apply two sets of files at once, or change a VM by hand and apply one. */
export function collectionUsers(
  world: World,
  random: Random,
  trace: Trace,
  checker: CollectionChecker,
): SimulatedUsers<CollectionCommand> {
  let sequence = 1;
  const context = { uid: () => `c${sequence++}`, sees: () => true, refusal: () => undefined };
  // Plans the files of a random collection. Returns the command that applies them, or nothing if the plan refuses an
  // object.
  const drawApply = (state: ClusterState): CollectionCommand[] => {
    const collection = COLLECTIONS[random.below(2)] ?? 'red';
    const request = randomFiles(random, collection, state);
    const plan = runToEnd(planCollection(state, collection, request, context));
    if (plan.view.objects.some(({ action }) => action === 'refuse')) return [];
    checker.planned(request, plan, state);
    return [plan.command];
  };
  return new SimulatedUsers<CollectionCommand>(world, random, trace, {
    name: 'collections',
    pauseMs: 200,
    choose: (state, _through, pick) => {
      const vm = random.below(4) === 0 ? pick([...state.vms()].filter(({ collection }) => collection)) : undefined;
      if (vm === undefined) return [...drawApply(state), ...drawApply(state)];
      const { name, spec } = vm;
      const update = { type: 'vmUpdate', name, spec: { ...spec, labels: { by: 'hand' } }, rebuild: false } as const;
      return [random.below(3) === 0 ? { type: 'vmDelete', name, keepVolumes: true } : update, ...drawApply(state)];
    },
    text: ({ type, name }) => `asks for ${type} ${name}`,
  });
}

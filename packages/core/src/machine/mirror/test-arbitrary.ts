/** Random histories of a VM on a mirror, for property tests. Most steps fit the current state. */

import * as fc from 'fast-check';
import { moveOf } from '../../model/move/move.ts';
import type { Command } from '../command.ts';
import { MirrorLab } from './test-cluster.ts';

/** All commands that could follow, with `hostId` as their sender or target. */
function choices({ state }: MirrorLab, hostId: number): Command[] {
  const commands: Command[] = [];
  const vm = state.vm('db');
  const epoch = vm?.assignment?.epoch ?? 1;
  for (const { name, revision, engine } of state.table('mirror').all()) {
    const client = engine === 'rbd' ? { client: `192.0.2.${hostId}:0/${state.index}` } : {};
    commands.push(
      { type: 'mirrorReport', hostId, name, problem: `at ${state.index}` },
      { type: 'mirrorBehind', hostId, name },
      { type: 'mirrorInSync', hostId, name, revision },
      { type: 'mirrorOpened', hostId, name, epoch, revision, ...client },
      { type: 'mirrorCompared', hostId, name, revision, doneMib: 150 * (state.index % 3) },
      { type: 'mirrorCompared', hostId, name, revision, doneMib: 0, differingKib: 4 },
      { type: 'mirrorRemoved', hostId, name },
    );
  }
  for (const { uid } of state.table('volume').all()) {
    commands.push(
      { type: 'volumeMove', uid, host: `n${hostId}` },
      { type: 'volumeDelete', uid },
      { type: 'volumeRemoved', hostId, uid },
    );
  }
  if (vm === undefined) return commands;
  const { name, uid, modifiedIndex: baseIndex } = vm;
  const moving = moveOf(vm);
  const volume = vm.volumes?.[0]?.uid ?? 'v1-0';
  return [
    ...commands,
    { type: 'mirrorPair', hostId, volume },
    { type: 'volumeReplacePeer', uid: volume, ...(hostId > 1 && { host: `n${hostId}` }) },
    { type: 'volumeGrow', uid: volume, sizeMib: 300 + (state.index % 7) },
    { type: 'volumesCreated', hostId, name, uid, epoch, volumes: [volume] },
    { type: 'vmFailover', name, uid, hostId, epoch, term: 1 },
    { type: 'vmAssign', name, uid, hostId, baseIndex },
    { type: 'vmMove', name, uid, epoch, targetId: hostId, cause: 'migrate' },
    { type: 'vmMoveBuilt', hostId, name, uid, index: moving?.index ?? 1 },
    { type: 'vmRemoved', hostId, name, uid, epoch, ...(moving === undefined ? {} : { moveIndex: moving.index }) },
    { type: 'volumeRecreate', name },
    ...(state.index % 5 === 0 ? [{ type: 'vmDelete', name, keepVolumes: hostId === 1 } as const] : []),
  ];
}

/** A function that plays one history. */
export const arbitraryMirrorHistory: fc.Arbitrary<() => MirrorLab> = fc
  .tuple(
    fc.constantFrom('drbd', 'rbd'),
    fc.array(fc.tuple(fc.constantFrom(1, 1, 2, 3), fc.nat(999)), { minLength: 40, maxLength: 60 }),
  )
  .map(([engine, steps]) => () => {
    const lab = new MirrorLab(undefined, engine);
    lab.running({ failover: 'restart' });
    for (const [hostId, pick] of steps) {
      const commands = choices(lab, hostId);
      const command = commands[pick % commands.length];
      if (command !== undefined) lab.apply(command);
    }
    return lab;
  });

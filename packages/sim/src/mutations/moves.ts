/** Planted bugs of moves and drains. */
import { bug, type Mutation } from './mutation.ts';

/** Settings in which VMs move most of the time. */
const MOVES = { workload: 'moves', hosts: 3 } as const;

/** The planted bugs of moves. */
export const MOVE_MUTATIONS: readonly Mutation[] = [
  bug(
    'moved-before-stopped',
    'a VM belongs to its target as soon as that has built it, and not when its host has stopped it',
    { budget: 20, ...MOVES, profile: 'default' },
    {
      find: '  leave(tx, vm, move);\n  return done();',
      replace: '  finishMove(tx, tx.state.cluster, vm);\n  return done();',
    },
  ),
  bug(
    'target-room-not-asked',
    'a VM is moved to a host whatever capacity that host has',
    { budget: 20, ...MOVES, profile: 'calm' },
    {
      find: 'return unfit(vm, target, against, hint);',
      replace: 'return target.reachable ? undefined : unfit(vm, target, against, hint);',
    },
  ),
  bug(
    'target-room-not-held',
    'the capacity that a move was promised is given to others',
    { budget: 20, ...MOVES, profile: 'calm' },
    {
      find: '      this.#host(targetId).incoming.add(vm.name);\n      this.#take(targetId, vm);',
      replace: '      this.#host(targetId).incoming.add(vm.name);',
    },
    {
      find: '      this.#host(targetId).incoming.delete(vm.name);\n      this.#give(targetId, vm);',
      replace: '      this.#host(targetId).incoming.delete(vm.name);',
    },
  ),
  bug(
    'drain-forgotten',
    'a new leader knows nothing of drains that were asked for before its time',
    { budget: 40, ...MOVES, profile: 'hostile' },
    {
      find: '...planMoves(state, view),',
      replace: '...planMoves(state, { ...view, bornMs: view.wallMs - (nowMs - view.leaderSinceMs) }),',
    },
    {
      find: "if (!isDraining(drain) || host.membership === 'leaving') continue;",
      replace: 'if (!isDraining(drain) || drain.startedAtMs < view.bornMs) continue;',
    },
  ),
  bug(
    'parked-vm-left-behind',
    'a drain overlooks the VMs that have data on its host, but no assignment',
    { budget: 60, workload: 'backups', hosts: 3, profile: 'calm', durationMs: 30_000 },
    {
      find: 'return [...state.vmsOnHost(id), ...parked.map((vm) => atItsData(state, vm))];',
      replace: 'return [...state.vmsOnHost(id)];',
    },
  ),
  bug(
    'moved-vm-lost',
    'a VM that has left its host is taken for one that nobody wants to run',
    { budget: 20, ...MOVES, profile: 'calm' },
    {
      find: '{ ...unsettleVolumes(withoutHome(withoutMove(vm))), assignment: null }',
      replace: '{ ...unsettleVolumes(withoutHome(withoutMove(vm))), power: "stopped", assignment: null }',
    },
  ),
  bug(
    'drain-beyond-its-limit',
    'more VMs leave a host at the same time than were asked for',
    { budget: 20, ...MOVES, profile: 'calm' },
    { find: 'const room = drain.parallel - emptying(state, host.id) - starting;', replace: 'const room = 99;' },
    {
      find: 'if (emptying(state, host.id) < drain.parallel) return undefined;',
      replace: 'if (emptying(state, host.id) < 99) return undefined;',
    },
  ),
  bug(
    'cancel-lets-go',
    'a move that is taken back leaves the VM without a host, and another takes it',
    { budget: 40, ...MOVES, profile: 'hostile', durationMs: 40_000 },
    {
      find: "giveUp(tx, vm, 'its move was cancelled');",
      replace: 'tx.put({ ...vm, moving: undefined, assignment: null });',
    },
  ),
  bug(
    'together-beyond-the-limit',
    'VMs that leave together do not count those that are on their way',
    { budget: 60, ...MOVES, profile: 'calm', durationMs: 60_000 },
    {
      find: 'if (isEmptied && before > 0 && before + group.length > most) {',
      replace: 'if (isEmptied && before > 99) {',
    },
    { find: 'if (goal.vms.length > room && room < drain.parallel) return;', replace: '' },
  ),
];

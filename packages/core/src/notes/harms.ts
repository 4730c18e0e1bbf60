/** Finds the harms of a command before it is proposed: the consequences that need its user's consent. */
import { firstFew } from '../base/first-few.ts';
import type { Steps } from '../base/steps.ts';
import type { Command } from '../machine/command.ts';
import { tryCommand } from '../machine/dry-run.ts';
import { membersOf } from '../machine/set/set.ts';
import { userAndScheduledSnapshots } from '../machine/snapshot/standing.ts';
import type { ClusterState } from '../machine/state/state.ts';
import { volumeOf } from '../machine/volume/volume-of.ts';
import { targetsOf } from '../model/backup/backup-schedule.ts';
import { isHarm } from '../model/consent.ts';
import type { Note, NoteCode } from '../model/note.ts';
import type { VmSet } from '../model/set/vm-set.ts';
import { type Vm, vmVolumes } from '../model/vm/vm.ts';
import { isDisposable } from '../model/volume/vm-data.ts';
import { comesFrom } from '../model/volume/volume.ts';
import { hiddenFileNotes } from './added-volumes.ts';
import { evacuationNotes } from './host.ts';
import { keptVolumeNotes, mayHaveVolumes, namesakeNotes } from './kept-volumes.ts';
import { notesOn } from './notes.ts';
import { poolMoveNotes } from './pool-move.ts';
import { endedProtections } from './protections.ts';
import { rolledBackFor } from './restore.ts';
import { deletionNotes, emptyMemberNotes, relocationNotes } from './successors.ts';
import { rollbackNotes, specOf } from './vm-change.ts';

/** Maximum number of VMs or snapshots that a note names. */
const NAMED_MAX = 8;

type Of<Type extends Command['type']> = Extract<Command, { type: Type }>;
/** Returns notes from the state after a command. */
type Judge = (after: ClusterState) => readonly Note[];

function harmsAmong(notes: Iterable<Note>): Note[] {
  return [...notes].filter(({ code }) => isHarm(code));
}

/** Returns a note if a smaller set loses volumes with data. */
function shrinkingNotes(state: ClusterState, set: VmSet, replicas: number): Note[] {
  const losesData = (vm: Vm) => !isDisposable(vm) && vmVolumes(vm).some(({ created, keep }) => created && !keep);
  const names = membersOf(state, set)
    .filter((vm) => (vm.memberOf?.ordinal ?? 0) >= replicas && !vm.deleting && losesData(vm))
    .map(({ name }) => name);
  const message = `the volumes of ${firstFew(names, NAMED_MAX)} are deleted, with all their data and snapshots`;
  return names.length === 0 ? [] : [{ code: 'VolumesDeleted', message }];
}

/** Returns a note if a VM that n3x hands back to its host has snapshots. */
export function releasedSnapshotNotes(state: ClusterState, vm: Vm): Note[] {
  const snapshots = vmVolumes(vm).flatMap((volume) => userAndScheduledSnapshots(state, volume));
  const names = [...new Set(snapshots.map(({ name }) => name))];
  const message = `the snapshots of ${vm.name} are deleted (${firstFew(names, NAMED_MAX)}), and only its backups stay`;
  return names.length === 0 ? [] : [{ code: 'SnapshotsDeleted', message }];
}

/** Judges a command by the notes on the object that it changes. `named` are the harms that the command itself names. */
function byObject(
  state: ClusterState,
  kind: 'vm' | 'vmset' | 'network' | 'backupschedule',
  name: string,
  named: readonly (NoteCode | false)[] = [],
): Judge {
  const before = state.table(kind).get(name);
  return (after) => {
    const object = after.table(kind).get(name);
    return object === undefined ? [] : notesOn(after, before, object).filter(({ code }) => !named.includes(code));
  };
}

function ofUpdate(state: ClusterState, { name, spec }: Of<'vmUpdate'>): Judge | undefined {
  const vm = state.vm(name);
  if (vm === undefined) return undefined;
  // Updates are frequent, so only those that look harmful get a trial.
  const isHarmless = vm.pending === undefined && harmsAmong(notesOn(state, vm, { ...vm, spec })).length === 0;
  return isHarmless ? undefined : byObject(state, 'vm', name);
}

function ofSchedule(state: ClusterState, { name, changes }: Of<'backupScheduleSet'>): Judge {
  const { settings } = state.table('backupschedule').get(name) ?? {};
  const takesCopyTarget = settings && changes.target !== undefined && targetsOf(settings).includes(changes.target);
  // Each field of the changes names what it ends. Only a new selection and a new retention have hidden effects.
  return byObject(state, 'backupschedule', name, [
    changes.select === undefined && 'BackupsEnd',
    (changes.copyTo !== undefined || !takesCopyTarget) && 'BackupCopiesEnd',
    'BackupChecksEnd',
  ]);
}

function ofAddedVolume(state: ClusterState, command: Of<'volumeCreate' | 'volumeAttach'>): Judge | undefined {
  const vm = state.vm(command.name);
  if (vm === undefined) return undefined;
  const isNew = command.type === 'volumeCreate' && !vmVolumes(vm).some(({ name }) => name === command.volume.name);
  const empty = isNew ? namesakeNotes(state, vm.name, command.volume) : [];
  // A volume that returns to its VM hides only what it hid before.
  const attached = command.type === 'volumeAttach' ? state.table('volume').get(command.uid) : undefined;
  const returns = attached !== undefined && comesFrom(attached, vm.name);
  return (state) => {
    const after = state.vm(vm.name) ?? vm;
    const hidden = returns ? [] : hiddenFileNotes(vm.spec, after.spec);
    return [...empty, ...hidden, ...endedProtections(state, vm.name, vm, after)];
  };
}

/** Returns how to judge a command by its result, or undefined if it needs no trial. */
function judgeOf(state: ClusterState, command: Command): Judge | undefined {
  switch (command.type) {
    case 'vmUpdate':
      return ofUpdate(state, command);
    case 'vmSetUpdate':
      return byObject(state, 'vmset', command.name);
    case 'vmRollback':
    case 'vmSetRollback': {
      const before = state.table(command.type === 'vmRollback' ? 'vm' : 'vmset').get(command.name);
      return (after) => rollbackNotes(after, before);
    }
    case 'vmRestore': {
      const vm = state.vm(command.name);
      const snapshot = state.table('snapshot').get(command.snapshot);
      const coming = vm && snapshot && command.withBuild ? rolledBackFor(state, vm, snapshot) : undefined;
      return coming && ((after) => rollbackNotes(after, vm, coming));
    }
    case 'volumeCreate':
    case 'volumeAttach':
      return ofAddedVolume(state, command);
    case 'backupScheduleSet':
      return ofSchedule(state, command);
    case 'networkSet':
      // All other changes of rules name the rule, or say that the network is open.
      return Array.isArray(command.changes.rules) ? byObject(state, 'network', command.name) : undefined;
    default: {
      const harms = harmsAmong(predictedNotes(state, command));
      return harms.length === 0 ? undefined : () => harms;
    }
  }
}

/** The notes of the commands whose harms follow from the state before them. */
function predictedNotes(state: ClusterState, command: Command): Iterable<Note> {
  const moved = (name: string, hostId: number | undefined) => {
    const vm = state.vm(name);
    return vm === undefined ? [] : relocationNotes(state, vm, hostId);
  };
  switch (command.type) {
    case 'vmCreate':
      return keptVolumeNotes(state, command.name, command.spec, command.power);
    case 'vmSetCreate':
      return emptyMemberNotes(state, command);
    case 'vmSetScale': {
      const { name, replicas } = command;
      const set = state.table('vmset').get(name);
      if (set === undefined) return [];
      const empty = emptyMemberNotes(state, { name, replicas, template: specOf(set) }, set.replicas);
      return replicas < set.replicas ? shrinkingNotes(state, set, replicas) : empty;
    }
    case 'vmDelete':
      return deletionNotes(state, state.vm(command.name), command.keepVolumes);
    case 'vmMove':
      return moved(command.name, command.targetId);
    case 'vmMoveTogether':
      return command.moves.flatMap(({ name }) => moved(name, command.targetId));
    case 'volumePoolMove': {
      const owned = volumeOf(state, command.uid);
      return owned === undefined ? [] : poolMoveNotes(state, owned, command.pool);
    }
    case 'hostDrain':
      return command.mode === 'evacuate' ? evacuationNotes(state, command.name) : [];
    default:
      return [];
  }
}

/** The commands that {@link harmsOf} judges. */
const JUDGED: ReadonlySet<Command['type']> = new Set([
  'vmCreate',
  'vmUpdate',
  'vmRollback',
  'vmRestore',
  'vmDelete',
  'vmMove',
  'vmMoveTogether',
  'vmSetCreate',
  'vmSetScale',
  'vmSetUpdate',
  'vmSetRollback',
  'volumeCreate',
  'volumeAttach',
  'volumePoolMove',
  'backupScheduleSet',
  'networkSet',
  'hostDrain',
] as const);

/** Whether a command may have a harm in some state. Only then must its host read the newest state first. */
export function mayHarm(command: Command): boolean {
  if (command.type === 'vmCreate') return mayHaveVolumes(command.spec);
  // Only the deletion of a set's VM has harms, and the names of those end with a number.
  if (command.type === 'vmDelete') return /-\d+$/.test(command.name);
  return JUDGED.has(command.type);
}

/**
 * Returns the steps that try a command on a copy of the state and find its harms, or undefined if it has none. A command
 * that the state machine refuses has none. The steps read `state` only before their first yield.
 */
export function harmsOf(state: ClusterState, command: Command, term: number, atMs: number): Steps<Note[]> | undefined {
  const judge = judgeOf(state, command);
  if (judge === undefined) return undefined;
  // A VM that is being deleted may be gone when its successor's command is applied.
  const mayPassLater = command.type === 'vmCreate' && state.vm(command.name)?.deleting === true;
  return (function* () {
    const tried = yield* tryCommand(state, command, term, atMs);
    return (tried.result.ok ? tried.result.changed : mayPassLater) ? harmsAmong(judge(tried.state)) : [];
  })();
}

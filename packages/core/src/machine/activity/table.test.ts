/** Holds the table and the rules together: each request goes through `apply` for a VM in each activity. */

import t from 'tap';
import { isFenced, type Vm, vmVolumes } from '../../model/vm/vm.ts';
import { activeJobs } from '../backup/queue.ts';
import { COMMAND_FORMATS, type Command } from '../command.ts';
import type { CommandResult } from '../command-result.ts';
import { said } from '../snapshot/test-cluster.ts';
import type { ClusterState } from '../state/state.ts';
import { type Activity, activitiesOf } from './activities.ts';
import { refuses } from './busy.ts';
import { ACTIVITY_KINDS, type ActivityKind, type Request, TABLE } from './table.ts';
import { ASKS, BEGINNINGS, BusyLab, ENTRIES, subjectOf, VARIANTS } from './test-busy-vm.ts';

const REQUESTS = Object.keys(TABLE) as Request[];

/** The rows that a request must pass besides its own. */
const FURTHER_ROWS: Partial<Record<Request, readonly Request[]>> = {
  handBack: ['release'],
  liveMigration: ['migration'],
  clone: ['snapshot'],
  backup: ['snapshot'],
  resolution: ['quiet'],
};

/** The pairs that another rule answers before the table is asked, or after it has let the request go on. */
const ANSWERED_OTHERWISE = new Set([
  // The VM is as requested already.
  'deletion during deletion',
  'deletion during release',
  'stop during rollback',
  // The VM is stopping.
  'restart during rollback',
  'liveMigration during rollback',
  'rollback during rollback',
  // The VM has data in its directory, or volumes that do not exist yet.
  'rename during transfer',
  'dueBackup during transfer',
  // The difference that is to be resolved cancels the move.
  'resolution during departure',
]);

/** The refusals that are not tried, because no VM here is both in the activity and fit for the request. */
const OUT_OF_REACH: Partial<Record<Request, readonly ActivityKind[]>> = {
  handBack: ['release', 'stream', 'arrival', 'creation', 'import'],
  transfer: ['migration', 'departure', 'stream', 'arrival', 'rename', 'import', 'fill'],
  stoppedSnapshot: ['stream', 'arrival'],
  backupRenewal: ['release', 'transfer', 'rename'],
  quiet: ['migration', 'stream'],
  detachment: ['migration', 'stream'],
  rollback: ['import'],
};

/** The kind of VM in this activity, or undefined if it cannot be in it. */
function busyLab(make: (lab: BusyLab) => void, kind: ActivityKind, enter: (lab: BusyLab) => void): BusyLab | undefined {
  const lab = new BusyLab();
  make(lab);
  try {
    enter(lab);
  } catch {
    return undefined;
  }
  return activitiesOf(lab.state, lab.db).some((one) => one.kind === kind) ? lab : undefined;
}

function ask(lab: BusyLab, format: number, request: Request): CommandResult | undefined {
  const cluster = lab.copy(format);
  return ASKS[request](cluster, subjectOf(cluster.state));
}

function hasEffect(result: CommandResult | undefined): boolean {
  return result?.ok === true && result.changed;
}

interface Case {
  readonly lab: BusyLab;
  readonly kind: ActivityKind;
  /** The requests to try. Each has an effect on such a VM while it is idle. */
  readonly requests: readonly Request[];
}

function casesOf(): Case[] {
  const cases: Case[] = [];
  for (const { make, only } of Object.values(VARIANTS)) {
    const idle = new BusyLab();
    make(idle);
    const possible = REQUESTS.filter((request) => hasEffect(ask(idle, COMMAND_FORMATS[1], request)));
    for (const kind of ACTIVITY_KINDS) {
      const enter = Object.entries(ENTRIES).find(([name]) => name === kind)?.[1];
      const triesAll = only === undefined || only.activities?.includes(kind) === true;
      const requests = possible.filter((request) => triesAll || only.requests?.includes(request));
      const lab = enter && requests.length > 0 ? busyLab(make, kind, enter) : undefined;
      if (lab !== undefined) cases.push({ lab, kind, requests });
    }
  }
  for (const kind of ACTIVITY_KINDS) {
    const begin = Object.entries(BEGINNINGS).find(([name]) => name === kind)?.[1];
    const lab = begin && busyLab(() => undefined, kind, begin);
    if (lab !== undefined) cases.push({ lab, kind, requests: FOR_NEW_VMS[kind] ?? [] });
  }
  return cases;
}

const STOPPED: readonly Request[] = [
  'start',
  'deletion',
  'protection',
  'update',
  'rename',
  'release',
  'migration',
  'stoppedSnapshot',
  'backup',
  'dueBackup',
  'restore',
  'quiet',
  'detachment',
  'poolMove',
  'growth',
];
/** A VM that begins with its activity has no idle twin that shows which requests it could take. */
const FOR_NEW_VMS: Partial<Record<ActivityKind, readonly Request[]>> = {
  adoption: ['stop', 'restart', 'deletion', 'update', 'rename', 'release', 'migration', 'preemption'],
  import: STOPPED,
  creation: STOPPED,
};

const CASES = casesOf();

t.test('commands put a VM into each activity', async (t) => {
  t.same(
    ACTIVITY_KINDS.filter((kind) => !CASES.some((one) => one.kind === kind)),
    [],
  );
});

/** How the answer to a request differs from what the table says, if it does. */
function deviation(state: ClusterState, request: Request, result: CommandResult): string | undefined {
  const rows = [request, ...(FURTHER_ROWS[request] ?? [])].map((one) => TABLE[one]);
  const cellsOf = ({ kind }: Activity) => rows.map((row) => row[ACTIVITY_KINDS.indexOf(kind)]);
  const activities = activitiesOf(state, subjectOf(state));
  const blockers = activities.filter((one) => cellsOf(one).some((cell) => refuses(state, cell)));
  if (hasEffect(result)) return blockers.length === 0 ? undefined : 'goes on';
  if (blockers.length === 0)
    return activities.flatMap(cellsOf).includes('ownRule') ? undefined : `says: ${said(result)}`;
  // A request of n3x waits without an error. So does one that repeats the activity.
  if (result.ok) return undefined;
  const isNamed = blockers.some(({ message, wayOut }) => said(result).includes(`${message}: ${wayOut}`));
  return isNamed ? undefined : `does not name the activity and the way out: ${said(result)}`;
}

for (const format of COMMAND_FORMATS) {
  t.test(`in command format ${format}, the rules do what the table says`, async (t) => {
    const wrong: string[] = [];
    const tried = new Set<string>();
    for (const { lab, kind, requests } of CASES) {
      const { state } = lab.copy(format);
      for (const request of requests) {
        const pair = `${request} during ${kind}`;
        const result = ask(lab, format, request);
        if (result === undefined) continue;
        tried.add(pair);
        const found = deviation(state, request, result);
        if (found !== undefined && !ANSWERED_OTHERWISE.has(pair)) wrong.push(`${pair} ${found}`);
      }
    }
    t.same(wrong, []);
    const untried = REQUESTS.flatMap((request) => {
      const kinds = ACTIVITY_KINDS.filter(
        (kind, position) => TABLE[request][position]?.startsWith('refused') && !tried.has(`${request} during ${kind}`),
      );
      return kinds.length === 0 ? [] : [[request, kinds]];
    });
    t.same(Object.fromEntries(untried), OUT_OF_REACH);
  });
}

t.test('no activity keeps a VM from being killed, or from leaving a lost host', async (t) => {
  for (const { lab, kind } of CASES) {
    const { name, uid, assignment, spec } = lab.db;
    const cluster = lab.copy(COMMAND_FORMATS[1]);
    // A released guest is no longer n3x's to kill.
    if (kind !== 'release')
      t.equal(said(cluster.apply({ type: 'vmSetPower', name, power: 'stopped', force: true })), 'ok', kind);
    if (assignment === null || !isFenced(spec)) continue;
    const lost = lab.copy(COMMAND_FORMATS[1]);
    lost.apply({ type: 'hostReachable', hostId: assignment.hostId, reachable: false });
    t.ok(hasEffect(lost.apply({ type: 'vmFailover', name, uid, ...assignment, term: 1 })), `failover during ${kind}`);
  }
});

t.test('the command that an activity names as its way out ends it', async (t) => {
  const commandsOf = (state: ClusterState, vm: Vm): Readonly<Record<string, Command>> => {
    const job = activeJobs(state)[0]?.name ?? '';
    const uid = vmVolumes(vm)[0]?.uid ?? '';
    return {
      [`vm migrate ${vm.name} --cancel`]: { type: 'vmMigrateCancel', name: vm.name },
      [`vm start ${vm.name}`]: { type: 'vmSetPower', name: vm.name, power: 'running' },
      [`backup cancel ${job}`]: { type: 'backupCancel', job },
      [`volume move ${uid} --cancel`]: { type: 'volumeMoveCancel', uid },
    };
  };
  const ended = new Set<ActivityKind>();
  for (const { lab, kind } of CASES) {
    const cluster = lab.copy(COMMAND_FORMATS[1]);
    const find = () => activitiesOf(cluster.state, subjectOf(cluster.state)).find((one) => one.kind === kind);
    const [, line] = /or run `n3xctl (.*)`/.exec(find()?.wayOut ?? '') ?? [];
    const command = line === undefined ? undefined : commandsOf(cluster.state, lab.db)[line];
    if (command === undefined) continue;
    t.equal(said(cluster.apply(command)), 'ok', kind);
    if (find() === undefined) ended.add(kind);
  }
  t.same(
    ACTIVITY_KINDS.filter((kind) => ended.has(kind)),
    ['migration', 'departure', 'stream', 'restore', 'creation', 'rollback', 'poolMove', 'backup', 'backupUse'],
  );
});

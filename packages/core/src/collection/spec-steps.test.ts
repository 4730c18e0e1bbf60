/** An apply adds volumes to an existing VM, and never takes one away. */
import t from 'tap';
import { type Declaration, declarationSchema } from '../api/collection-routes.ts';
import { runToEnd } from '../base/steps.ts';
import { effectsOf } from '../machine/collection/effects.ts';
import { type Command, commandSchema } from '../machine/command.ts';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import type { Follow } from '../model/follow/follow.ts';
import { type VmSpecInput, vmVolumes } from '../model/vm/vm.ts';
import { presentDeclaration } from './described.ts';
import { applyRequest } from './follow-requests.ts';
import { planCollection } from './plan.ts';

const CONTEXT = { uid: () => 'new', sees: () => true, refusal: () => undefined };
const DATA = { name: 'data', sizeMib: 100, mountPoint: '/var' };
const LOGS = { name: 'logs', sizeMib: 50, mountPoint: '/var/log' };
const SPARE = { name: 'spare', sizeMib: 50 };

/** Its hosts can boot images. */
class QemuCluster extends DataCluster {
  override apply(command: Command) {
    const qemu = { oldest: '7.0', newest: '10.0', firmwares: ['bios' as const], tpm: false };
    const isReport = command.type === 'hostReport' && command.facts !== undefined;
    return super.apply(isReport ? commandSchema.parse({ ...command, facts: { ...command.facts, qemu } }) : command);
  }
}

/** The running VM `db` with these volumes. */
function running(volumes: readonly (typeof SPARE)[], more: object = {}) {
  const source: VmSpecInput['source'] = { kind: 'inline', volumes: [...volumes], ...more };
  const lab = new QemuCluster({ source });
  const { name, uid, assignment, generation, status } = lab.db;
  const runs = { ...status, phase: 'running', pid: 7, bootedRunner: '/old', observedGeneration: generation } as const;
  lab.run({ type: 'vmReport', hostId: 1, reports: [{ name, uid, epoch: assignment?.epoch ?? 0, status: runs }] });
  const { spec } = lab.db;
  const file = (...list: object[]) =>
    declarationSchema.parse({ kind: 'vm', name, spec: { ...spec, source: { ...source, volumes: list } } });
  const plan = (object: Declaration) => {
    const made = runToEnd(planCollection(lab.state, 'home', { objects: [object], prune: false, take: true }, CONTEXT));
    return { ...made, shown: made.view.objects[0] };
  };
  const apply = (object: Declaration) => lab.run(commandSchema.parse(plan(object).command));
  return { lab, file, plan, apply, names: () => vmVolumes(lab.db).map((one) => one.name) };
}

t.test('one entry creates the volumes, and restarts a NixOS guest with them', async (t) => {
  for (const added of [[LOGS, SPARE], [SPARE]]) {
    const { lab, file, plan, apply, names } = running([DATA]);
    const uid = lab.uid();
    const { shown, command } = plan(file(DATA, ...added));
    t.match(shown, { action: /^change$/, restarts: true });
    t.equal(shown?.noteCodes?.includes('FilesHidden'), added.includes(LOGS));
    t.match(
      command.items.map((item) => effectsOf(lab.state, item)),
      [{ interrupts: true, deletes: false }],
    );
    apply(file(DATA, ...added));
    t.same([names(), lab.uid()], [['data', ...added.map(({ name }) => name)], uid]);
    t.match(lab.db.revision, { state: /^pending$/, live: undefined });
    t.equal(plan(file(DATA, ...added)).writes, false);
  }
});

t.test('an image-based VM gets a disk without a restart', async (t) => {
  const disk = { name: 'root', sizeMib: 100, fsType: 'none' };
  const { lab, file, plan, apply } = running([disk], { boot: { firmware: 'bios' } });
  const next = file(disk, { ...SPARE, fsType: 'none' });
  const { shown, command } = plan(next);
  t.match(shown, { action: /^change$/, restarts: false, noteCodes: [/^TakenOver$/, /^NoRestart$/] });
  t.match(
    command.items.map((item) => effectsOf(lab.state, item)),
    [{ interrupts: false }],
  );
  apply(next);
  t.same(lab.db.revision?.live?.volumes, [lab.uid(1)]);
});

t.test('a first volume leaves a running VM its failover, until an apply finds it stopped', async (t) => {
  const { lab, file, plan, apply } = running([]);
  t.ok(plan(file(DATA)).shown?.noteCodes?.includes('FailoverDefaultEnds'));
  apply(file(DATA));
  t.same([lab.db.spec.failover, plan(file(DATA)).writes], ['restart', false]);
  lab.stop();
  apply(file(DATA));
  t.equal(lab.db.spec.failover, undefined);
});

t.test('no volume goes, moves, or comes back empty', async (t) => {
  const { lab, file, plan, names } = running([DATA, SPARE]);
  const refusal = (...list: object[]) => {
    const { shown } = plan(file(...list));
    return `${shown?.action}: ${shown?.notes[0]}`;
  };
  const uid = lab.uid(1);
  t.match(refusal(DATA), /^refuse: .* does not remove volume spare .*volume detach v\d+-1.* keeps its data$/);
  t.match(refusal({ ...DATA, name: 'other' }, SPARE), /^refuse: .* does not remove volume data/);
  t.match(refusal(DATA, LOGS, SPARE), /^refuse: .* list them as data, spare, logs$/);
  lab.stop();
  lab.run({ type: 'volumeDetach', uid });
  t.match(refusal(DATA, SPARE), new RegExp(`^refuse: volume spare would start empty.*volume attach ${uid} db`));
  t.match(refusal(DATA, { ...SPARE, from: uid }), /^refuse: .*volume attach/);
  t.same(names(), ['data']);
});

t.test('the way back of a follow keeps a new volume, and the next commit mounts it again', async (t) => {
  const { lab, file, apply, names } = running([DATA]);
  const text = JSON.stringify(presentDeclaration(lab.db));
  apply(file(DATA, LOGS));
  const uid = lab.uid(1);
  const step = { collection: 'home', interrupts: false, deletes: false };
  const items = [{ kind: 'vm' as const, name: 'db', action: 'change' as const, fields: [], text }];
  const follow: Follow = Object({ settings: {} });
  for (const object of applyRequest(lab.state, follow, [{ ...step, items }], true).objects) apply(object);
  const mounts = () =>
    (lab.db.spec.source.kind === 'inline' ? lab.db.spec.source.volumes : []).map((one) => one.mountPoint);
  t.same(
    [names(), mounts()],
    [
      ['data', 'logs'],
      ['/var', undefined],
    ],
  );
  apply(file(DATA, LOGS));
  t.same([lab.uid(1), mounts()], [uid, ['/var', '/var/log']]);
});

/** Random sequences of the verbs that change a VM's name, place, data or existence, against what its user expects to stay. */
import assert from 'node:assert/strict';
import * as fc from 'fast-check';
import t from 'tap';
import { selects } from '../machine/backup/due.ts';
import { checkInvariants } from '../machine/invariants.ts';
import { snapshotsOf } from '../machine/snapshot/find.ts';
import { volumeOf } from '../machine/volume/volume-of.ts';
import { claimedDevices } from '../model/device/device-uses.ts';
import { fits } from '../model/network/network-rule.ts';
import type { Note, NoteCode } from '../model/note.ts';
import { vmVolumes } from '../model/vm/vm.ts';
import { PROD, Shop } from './test-shop.ts';
import * as user from './test-verbs.ts';

/** All that the user relies on. A falsy value means that the VM does not have it. */
function factsOf({ state, db, data, hostId }: Shop) {
  const { rules = [] } = state.table('network').get('lan')?.spec ?? {};
  const [ruleByLabel, ruleByName] = rules.map(({ from }) => fits(db, from));
  const backups = [...state.table('backupschedule').all()].some((one) => selects(state, one, db));
  const holders = [...state.vmsOnHost(hostId)].filter(({ spec }) => claimedDevices(spec).includes('gpu'));
  return {
    backups,
    backupsOfLog: backups && vmVolumes(db).length > 1,
    ruleByLabel,
    ruleByName,
    apart: state.indexes.of(hostId).count('tier=prod') > 0,
    replicas: db.replication !== undefined,
    failover: db.spec.maxLossSeconds,
    snapshotSchedule: data.protection && JSON.stringify([data.protection.snapshotSeconds, data.protection.retention]),
    snapshots: snapshotsOf(state, data, 'user').at(-1)?.id,
    protection: db.protected,
    device: holders.length === 1 && holders[0] === db,
    addresses: JSON.stringify(db.allocation.addresses),
    // The retention of backups counts for each uid.
    backupHistory: db.uid,
    data: data.uid,
  };
}
type Fact = keyof ReturnType<typeof factsOf>;

/** The note that tells of each loss. */
const NOTES: { readonly [One in Fact]?: NoteCode } = {
  backups: 'BackupsEnd',
  backupsOfLog: 'BackupsEnd',
  ruleByLabel: 'RulesEnd',
  ruleByName: 'RulesEnd',
  apart: 'PlacementEnds',
  replicas: 'ReplicasEnd',
  failover: 'FailoverEnds',
  snapshotSchedule: 'SnapshotsEnd',
  snapshots: 'SnapshotsStay',
  protection: 'StaysWithOriginal',
  data: 'ReplacedVolume',
};

interface Verb {
  readonly run: (shop: Shop) => Note[];
  readonly kind?: 'vm' | 'set';
  /** What the user means to give up. */
  readonly asks?: readonly Fact[];
  /** What may end with a note. Everything else must stay. */
  readonly mayEnd?: readonly Fact[];
}

const BY_LABEL = ['backups', 'backupsOfLog', 'ruleByLabel', 'apart'] as const;
const BY_MAX_LOSS = ['replicas', 'failover'] as const;
const OF_VOLUME = ['data', 'snapshots', 'snapshotSchedule', 'replicas'] as const;
const NEW_VM = ['addresses', 'backupHistory'] as const;

function protect(isOn: boolean): Verb['run'] {
  return (shop) => {
    shop.run({ type: 'vmProtect', name: shop.name, isOn });
    return [];
  };
}

const VERBS: Record<string, Verb> = {
  label: { run: (shop) => user.update(shop, { labels: PROD }) },
  relabel: { run: (shop) => user.update(shop, { labels: { owner: 'shop' } }), mayEnd: BY_LABEL },
  limitLoss: { run: (shop) => user.update(shop, { maxLossSeconds: 900 }) },
  allowLoss: { run: (shop) => user.update(shop, { maxLossSeconds: undefined }), mayEnd: BY_MAX_LOSS },
  protect: { run: protect(true) },
  unprotect: { run: protect(false), asks: ['protection'] },
  build: { run: user.build },
  failedBuild: { run: user.failedBuild },
  rollback: { run: user.rollback, kind: 'vm' },
  rollbackSet: { run: user.rollbackSet, kind: 'set', mayEnd: [...BY_LABEL, ...BY_MAX_LOSS] },
  rollbackWithData: { run: user.rollbackWithData, asks: ['data'] },
  rename: { run: user.rename, kind: 'vm' },
  move: { run: user.move, mayEnd: ['replicas'] },
  failover: { run: user.failover, asks: ['data'], mayEnd: ['replicas'] },
  addVolume: { run: user.addVolume, kind: 'vm' },
  addVolumeAndFail: { run: (shop) => [...user.addVolume(shop), ...user.failedBuild(shop)], kind: 'vm' },
  detach: {
    run: (shop) => user.whileStopped(shop, { type: 'volumeDetach', uid: shop.uid(1) }),
    kind: 'vm',
    mayEnd: ['backupsOfLog', 'replicas'],
  },
  recreate: {
    run: (shop) => user.whileStopped(shop, { type: 'volumeRecreate', name: shop.name }),
    asks: ['data'],
    mayEnd: ['snapshots'],
  },
  clone: { run: user.clone },
  restore: { run: user.restore, asks: ['data'] },
  restoreBeside: {
    run: user.restoreBeside,
    kind: 'vm',
    asks: [...NEW_VM, 'data', 'snapshots'],
    mayEnd: [...BY_LABEL, ...BY_MAX_LOSS, 'ruleByName', 'snapshotSchedule', 'protection'],
  },
  deleteMember: { run: user.deleteMember, kind: 'set', asks: [...NEW_VM, 'data', 'snapshots'], mayEnd: OF_VOLUME },
  reapply: { run: user.reapply, kind: 'vm', asks: NEW_VM, mayEnd: OF_VOLUME },
  reapplySet: { run: user.reapplySet, kind: 'set', asks: NEW_VM },
};

/** The codes of the verb's notes. Undefined if it is refused. */
function attempt(shop: Shop, { run }: Verb): NoteCode[] | undefined {
  try {
    return run(shop).map(({ code }) => code);
  } catch (error) {
    if (error instanceof user.Refused) return undefined;
    throw error;
  }
}

/** Returns whether the verb was accepted. Throws if it surprises its user. */
function play(shop: Shop, name: string): boolean {
  const verb = VERBS[name];
  assert.ok(verb);
  const before = shop.db;
  const had = factsOf(shop);
  const told = attempt(shop, verb);
  shop.work();
  if (shop.db.power === 'stopped') shop.apply({ type: 'vmSetPower', name: shop.name, power: 'running' });
  shop.work();
  assert.deepEqual(checkInvariants(shop.state), []);
  const has = factsOf(shop);
  const lost = (Object.keys(had) as Fact[]).filter((fact) => had[fact] && had[fact] !== has[fact]);
  for (const fact of lost) {
    assert.ok(told, `${name} is refused, and still ends ${fact}`);
    if (verb.asks?.includes(fact)) continue;
    assert.ok(verb.mayEnd?.includes(fact), `${name} ends ${fact}`);
    // An old volume comes with its own host, settings and snapshots.
    const isTold = told.some((code) => code === NOTES[fact] || code === 'ReplacedVolume');
    const isWarned = fact === 'replicas' && told.includes('ReplicasUncertain');
    assert.ok(isTold || isWarned, `${name} ends ${fact} without a note`);
  }
  for (const code of told?.filter((one) => /Ends?$/.test(one)) ?? []) {
    const isTrue = lost.some((fact) => NOTES[fact] === code);
    assert.ok(isTrue, `${name} says ${code} without a reason`);
  }
  for (const { uid } of vmVolumes(before)) assert.ok(volumeOf(shop.state, uid), `${name} deletes data`);
  if (before.protected && verb.run !== user.restoreBeside) assert.equal(shop.db.uid, before.uid);
  return told !== undefined;
}

for (const [kind, numRuns] of [
  ['vm', 25],
  ['set', 10],
] as const) {
  t.test(`${kind}: each difference is what the user has asked for, or has a note`, async (t) => {
    const names = Object.keys(VERBS).filter((name) => (VERBS[name]?.kind ?? kind) === kind);
    const accepted = new Set<string>();
    // Most runs begin with protections that are younger than a build.
    const start = fc.noBias(fc.constantFrom([], ['build', 'label'], ['build', 'label', 'limitLoss']));
    const verbs = fc.array(fc.noBias(fc.constantFrom(...names)), { minLength: 14, maxLength: 16 });
    const property = fc.property(start, verbs, (first, rest) => {
      const shop = new Shop(kind === 'set');
      for (const name of [...first, ...rest]) if (play(shop, name)) accepted.add(name);
    });
    // With these before them, all verbs are accepted once, whatever the seed.
    const opening = ['rollbackWithData', 'reapply', 'addVolumeAndFail', 'detach', 'limitLoss', 'failover'].filter(
      (one) => names.includes(one),
    );
    await fc.assert(property, {
      examples: [[[], [...opening, ...names]]],
      numRuns,
      endOnFailure: true,
    });
    t.strictSame([...accepted].sort(), names.sort());
  });
}

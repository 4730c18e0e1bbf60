import t from 'tap';
import { REMOVED_KEYS_MAX } from '../../model/user/ssh-key.ts';
import { keysOf } from '../../model/vm/guest-keys.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { changeNotes, effectNotes } from '../../notes/vm-change.ts';
import { sampleSpec } from '../sample.ts';
import { JudgedCluster } from '../test-judged.ts';

const key = (name: string) => `ssh-ed25519 ${name.padEnd(68, 'A')} ${name}`;

function specWith(names: readonly string[], boot: object = {}) {
  const sshKeys = names.length === 0 ? {} : { sshKeys: names.map(key) };
  return sampleSpec({
    source: {
      kind: 'inline',
      interfaces: [{ type: 'user' }],
      boot: { firmware: 'bios', order: ['net'], ...boot },
      ...sshKeys,
    },
  });
}

class Keyed extends JudgedCluster {
  constructor() {
    super();
    this.create('db', specWith(['old']));
  }

  get db(): Vm {
    const vm = this.state.vm('db');
    if (vm === undefined) throw new Error('db is missing');
    return vm;
  }

  give(names: readonly string[], boot: object = {}): void {
    const result = this.apply({ type: 'vmUpdate', name: 'db', spec: specWith(names, boot), rebuild: false });
    if (!result.ok) throw new Error(result.error.message);
  }
}

t.test('a VM remembers its removed keys until they are given again', async (t) => {
  const cluster = new Keyed();
  cluster.give(['old'], { userData: '#cloud-config' });
  t.equal(cluster.db.keyChange, undefined);
  cluster.give(['new']);
  t.strictSame(cluster.db.keyChange, { generation: 3, restarts: 0, removed: [key('old')] });
  cluster.give([]);
  t.strictSame(cluster.db.keyChange?.removed, [key('old'), key('new')]);
  cluster.give(['old']);
  t.strictSame(cluster.db.keyChange?.removed, [key('new')]);
  for (let count = 0; count <= 70; count += 1) cluster.give([`k${count}`]);
  t.equal(cluster.db.keyChange?.removed.length, REMOVED_KEYS_MAX);
  t.equal(cluster.db.keyChange?.removed.at(-1), key('k69'));
});

t.test('neither a rollback nor a clone brings a removed key back', async (t) => {
  const cluster = new Keyed();
  cluster.give(['new'], { nic: 'e1000e' });
  t.match(cluster.apply({ type: 'vmRollback', name: 'db', to: 1 }), { ok: true });
  t.match(cluster.db.spec.source, { boot: { nic: 'virtio' } });
  t.strictSame(keysOf(cluster.db.spec), [key('new')]);
  t.match(cluster.apply({ type: 'vmClone', name: 'db', to: 'copy', uid: 'copy', power: 'stopped' }), { ok: true });
  t.strictSame(cluster.state.vm('copy')?.keyChange, { generation: 1, restarts: 0, removed: [key('old')] });
});

t.test('no note promises what a booted guest may not get', async (t) => {
  const { state, db } = new Keyed();
  for (const [spec, code, message] of [
    [specWith(['new']), 'KeysDelayed', /Any other guest keeps its login for old until/],
    [specWith(['old'], { userData: '#cloud-config' }), 'UserDataFirstBoot', /runs the new bootcmd .* but runcmd/],
    [specWith(['old'], { passwordHash: `$6$salt$${'a'.repeat(86)}` }), 'PasswordFirstBoot', /only at the first boot/],
  ] as const) {
    t.match(changeNotes(state, db, { ...db, spec }), [{ code, message }]);
    t.strictSame(effectNotes(db, { ...db, spec }), []);
  }
  const [windows] = changeNotes(state, db, { ...db, spec: specWith(['new'], { os: 'windows' }) });
  t.match(windows?.message, /keeps its login for old: change its authorized_keys from within/);
});

t.test('without cloud-init, a key that an earlier update has removed may stay', async (t) => {
  const cluster = new Keyed();
  cluster.give([], { userData: '#cloud-config' });
  const before = cluster.db;
  cluster.give([], { cloudInit: false });
  const [keys, userData] = changeNotes(cluster.state, before, cluster.db);
  t.match(keys, { code: 'KeysStay', message: /login for old may still work/ });
  t.match(userData?.message, /keeps what its user-data has set up/);
});

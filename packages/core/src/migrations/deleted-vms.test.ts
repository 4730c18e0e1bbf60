import t from 'tap';
import { isOfVm } from '../machine/snapshot/find.ts';
import { DataCluster } from '../machine/snapshot/test-cluster.ts';
import { STATE_LIMITS } from '../machine/state/history.ts';
import { Transaction } from '../machine/state/transaction.ts';
import { vmSpecSchema } from '../model/vm/vm.ts';

/** A cluster in format 8, in which an old VM gets the name of a younger one that was deleted. Both have left volumes. */
class Lab extends DataCluster {
  readonly own: string;
  readonly detached: string;
  readonly kept: string;

  constructor(hasSnapshots: boolean) {
    super();
    this.#edit((tx) => this.state.cluster && tx.put({ ...this.state.cluster, commandFormat: 8 }));
    this.own = this.#detachLog(hasSnapshots && 'own');
    this.rename('db', 'old');

    const source = { kind: 'inline', volumes: ['data', 'log'].map((name) => ({ name, sizeMib: 100 })) } as const;
    this.run({
      type: 'vmCreate',
      name: 'db',
      uid: 'uid-young',
      spec: vmSpecSchema.parse({ source }),
      power: 'running',
    });
    this.must(this.assign('db', 1));
    this.settle();
    this.detached = this.#detachLog(hasSnapshots && 'foreign');
    this.kept = this.uid();
    const epoch = this.db.assignment?.epoch ?? 0;
    this.run({ type: 'vmDelete', name: 'db', keepVolumes: true });
    this.run({ type: 'vmRemoved', hostId: 1, name: 'db', uid: 'uid-young', epoch });
    this.rename('old', 'db');
  }

  #edit(change: (tx: Transaction) => unknown): void {
    this.state.advance(this.state.index + 1);
    const tx = new Transaction(this.state, this.state.index, this.wallMs);
    change(tx);
    tx.finish();
  }

  /** Fills the history with other events. */
  forgetEvents(): void {
    for (let count = 0; count < STATE_LIMITS.events; count++)
      this.#edit((tx) => tx.event({ kind: 'host', name: 'n1' }, 'Changed', ''));
  }

  #detachLog(snapshot: string | false): string {
    const uid = this.uid(1);
    if (snapshot) this.run({ type: 'vmSnapshot', name: 'db', as: snapshot });
    this.stop();
    this.settle(1);
    this.run({ type: 'volumeDetach', uid });
    this.settle(1);
    return uid;
  }

  /** Renames a VM, and lets its host confirm that. */
  rename(name: string, to: string): void {
    this.run({ type: 'vmRename', name, to });
    const vm = this.state.vm(to);
    this.#edit((tx) => vm && tx.put({ ...vm, status: { ...vm.status, observedGeneration: vm.generation } }));
  }

  /** Raises the format, and returns the volumes that then count as those of a deleted VM. */
  raise(): string[] {
    this.run({ type: 'commandFormatRaise', format: 9 });
    return [...this.state.table('volume').all()].flatMap(({ uid, vmDeleted }) => (vmDeleted ? uid : [])).sort();
  }
}

t.test('the raise to 9 takes no volume of a deleted VM for that of a VM that was renamed to its name', async (t) => {
  const lab = new Lab(false);
  t.same(lab.raise(), [lab.kept, lab.detached]);
});

t.test('a kept volume is known after a further rename has taken it along', async (t) => {
  const lab = new Lab(false);
  lab.rename('db', 'shop');
  const marked = lab.raise();
  t.ok(marked.includes(lab.kept));
  t.notOk(marked.includes(lab.own));
});

t.test('snapshots tell the VMs apart when the history no longer has the rename', async (t) => {
  const lab = new Lab(true);
  lab.forgetEvents();
  t.same(lab.raise(), [lab.kept, lab.detached]);
  const shown = lab.all('user').filter((snapshot) => isOfVm(lab.state, snapshot, 'db'));
  t.same(
    shown.map(({ name }) => name),
    ['own'],
  );
});

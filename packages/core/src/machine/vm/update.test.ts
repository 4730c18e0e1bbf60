/** What `vm update` refuses, and what it says then. */
import t from 'tap';
import type { VmSpecInput } from '../../model/vm/vm.ts';
import type { CommandResult } from '../command-result.ts';
import { type SampleCluster, sampleSpec } from '../sample.ts';
import { JudgedCluster } from '../test-judged.ts';

/** A cluster that is judged after every command. */
class Judged extends JudgedCluster {
  /** A VM on n1. */
  put(name: string, changes: Partial<VmSpecInput> = {}): void {
    for (const result of [this.create(name, changes), this.assign(name)]) {
      if (!result.ok) throw new Error(result.error.message);
    }
  }

  update(name: string, changes: Partial<VmSpecInput>, condition: object = {}): CommandResult {
    return this.apply({ type: 'vmUpdate', name, spec: sampleSpec(changes), rebuild: false, ...condition });
  }
}

const refused = (message: RegExp | string, code = 'N3X_REFUSED') => ({ ok: false, error: { code, message } });
const disks = (...volumes: { name: string; sizeMib: number; pool?: string; fsType?: 'ext4' | 'xfs' }[]) =>
  ({ source: { kind: 'inline', volumes } }) as const;

t.test('what its volumes cannot do in place', (t) => {
  const cluster = new Judged();
  cluster.put('db', disks({ name: 'data', sizeMib: 64 }));
  t.match(
    cluster.update('db', disks({ name: 'data', sizeMib: 64 }, { name: 'more', sizeMib: 8 })),
    refused('run `n3xctl volume create db more:8M`'),
  );
  t.match(
    cluster.update('db', disks({ name: 'more', sizeMib: 8, pool: 'fast' })),
    refused('run `n3xctl volume create db name=more,size=8M,pool=fast`'),
  );
  t.match(cluster.update('db', { ...disks(), failover: 'stay' }), refused('`n3xctl volume detach v2-0`'));
  t.match(cluster.update('db', disks({ name: 'data', sizeMib: 64, pool: 'fast' })), refused('--pool fast --wait`'));
  t.match(
    cluster.update('db', disks({ name: 'data', sizeMib: 128 })),
    refused('volume data of db has 64M: grow it first, `n3xctl vm start db --wait` and `n3xctl volume grow v2-0 128M`'),
  );
  t.match(
    cluster.update('db', disks({ name: 'data', sizeMib: 64, fsType: 'xfs' })),
    refused(/^volume data of db has ext4, which cannot change: for xfs, add a volume/),
  );
  t.equal(cluster.state.vm('db')?.generation, 1, 'nothing has changed');
  t.end();
});

t.test('a VM that exists with another spec', (t) => {
  const other = (cluster: SampleCluster) => cluster.create('db', { ...disks({ name: 'data', sizeMib: 64 }), vcpu: 2 });
  const cluster = new Judged();
  cluster.put('db', disks({ name: 'data', sizeMib: 64 }));
  t.match(
    other(cluster),
    refused(
      'VM db exists with another spec: vcpu is 1, asked for 2. Change it with `n3xctl vm update db`, or choose another name',
      'N3X_CONFLICT',
    ),
  );
  t.end();
});

t.test('what does not fit where it is', (t) => {
  const cluster = new Judged();
  cluster.put('a', { vcpu: 4, labels: { app: 'a' } });
  cluster.put('b', { vcpu: 4, labels: { app: 'b' } });
  const here = (what: string) => refused(`VM a would no longer fit its host: n1 ${what}`);
  t.match(
    cluster.update('a', { vcpu: 6, labels: { app: 'a' } }),
    refused('has 4 vcpu free of 8. To fit, free 2 vcpu on n1, or raise overcommit.vcpu'),
  );
  t.match(
    cluster.update('a', { vcpu: 4, memoryMib: 20_480 }),
    here('has 15.5G of memory free of 16G. To fit, ask for 4G of memory less'),
  );
  t.match(
    cluster.update('a', { vcpu: 4, placement: { apart: ['app=b'] } }),
    here('has a VM with app=b, which it keeps apart from'),
  );
  t.match(cluster.update('a', { vcpu: 4, placement: { host: 'n9' } }), {
    error: { code: 'N3X_NOT_FOUND', message: /^host n9, on which VM a is to run, does not exist/ },
  });
  t.match(
    cluster.update('a', { vcpu: 4, placement: { requireLabels: { disk: 'ssd' } } }),
    here('lacks the label disk=ssd. To fit, give n1 the label disk=ssd'),
  );
  cluster.apply({ type: 'hostSet', name: 'n1', cordoned: true });
  t.match(cluster.update('a', { vcpu: 2, labels: { app: 'a' } }), { ok: true }, 'who is there already may stay');
  t.end();
});

t.test('what is not the time for it', (t) => {
  const cluster = new Judged();
  cluster.join('n2');
  cluster.members([1, 2]);
  cluster.put('web');
  t.match(
    cluster.update('wbe', {}),
    refused('VM wbe does not exist: `n3xctl vm list` shows those that do', 'N3X_NOT_FOUND'),
  );
  t.match(
    cluster.update('web', { vcpu: 2 }, { ifGeneration: 7 }),
    refused(/it is at generation 1, .* for 7/, 'N3X_CONFLICT'),
  );
  t.match(cluster.update('web', { vcpu: 2 }, { ifModifiedIndex: 1 }), refused(/^VM web has changed/, 'N3X_CONFLICT'));
  t.match(
    cluster.apply({ type: 'vmRollback', name: 'web' }),
    refused('VM web has no earlier build that was ready: `n3xctl vm history web` lists its builds'),
  );
  t.match(
    cluster.apply({ type: 'vmRollback', name: 'web', to: 5 }),
    refused('VM web cannot roll back to generation 5: it has no earlier build'),
  );
  const { uid = '', assignment } = cluster.state.vm('web') ?? {};
  const epoch = assignment?.epoch ?? 0;
  cluster.apply({ type: 'vmMove', name: 'web', uid, epoch, cause: 'migrate', targetId: 2 });
  t.match(
    cluster.update('web', { vcpu: 2 }),
    refused('VM web is about to move to n2: wait for that, or run `n3xctl vm migrate web --cancel`', 'N3X_CONFLICT'),
  );
  cluster.apply({ type: 'vmDelete', name: 'web' });
  t.match(
    cluster.update('web', { vcpu: 2 }),
    refused('VM web is being deleted: wait until it is gone', 'N3X_CONFLICT'),
  );
  t.end();
});

t.test('a change counts against the quotas of the project, and only what it asks for more', (t) => {
  const cluster = new Judged();
  const quotas = { vcpu: { maximum: 4 }, memoryMib: { maximum: 1024 } };
  cluster.apply({ type: 'projectCreate', name: 'shop', quotas });
  cluster.put('shop.web', { vcpu: 2, memoryMib: 512 });
  cluster.put('shop.db', { vcpu: 1, memoryMib: 256 });
  t.match(
    cluster.update('shop.web', { vcpu: 4, memoryMib: 512 }),
    refused(
      /^VM shop\.web cannot be updated: project shop may have 4 vcpu at most, has 3, and 2 more are asked for\. Delete VMs of shop, or ask an admin to raise it: n3xctl project set shop vcpu=5/,
    ),
  );
  t.match(
    cluster.update('shop.web', { vcpu: 2, memoryMib: 1024 }),
    refused(/1G of memory at most, has 768M, and 512M more/),
  );
  t.match(cluster.update('shop.web', { vcpu: 3, memoryMib: 512 }), { ok: true, changed: true });
  cluster.apply({ type: 'projectSet', name: 'shop', quotas: { vcpu: { maximum: 2 } } });
  t.match(cluster.update('shop.db', { vcpu: 1, memoryMib: 128 }), { ok: true }, 'less is never too much');
  t.end();
});

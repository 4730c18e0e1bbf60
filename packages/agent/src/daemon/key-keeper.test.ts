import { once } from 'node:events';
import { there } from '@n3x/core/machine/mirror/test-cluster';
import { Transaction } from '@n3x/core/machine/state/transaction';
import t from 'tap';
import { guarded } from '../access/test-access.ts';
import type { ChangeListener } from '../api/calls/backend.ts';
import { KeyKeeper } from './key-keeper.ts';

t.test('the removal of a former key ends with its target, which may come back with that key', async (t) => {
  const { cluster, one } = await guarded(t);
  const state = there(cluster.state);
  const keys = { secret: '_target.0123456789abcdef', masterHash: '0'.repeat(16), own: [], copied: [], retiring: 1 };
  const settings = { repository: '/nas', keyFile: '/key' };
  const added = new Transaction(state, state.index, 0);
  const target = added.put({ kind: 'backuptarget', name: 'nas', settings, keys, createdAtMs: 0, modifiedIndex: 1 });
  added.finish();
  const begun = Promise.withResolvers<AbortSignal>();
  const listeners: ChangeListener[] = [];
  const keeper = new KeyKeeper({
    hostId: 1,
    shell: {
      state,
      status: { leaderId: 1 },
      subscribe(listener) {
        listeners.push(listener);
        return () => undefined;
      },
      readBarrier: async () => state.index,
      command: () => Promise.reject(new Error('nothing is to be reported')),
    },
    backups: {
      directory: one.directory,
      restic: () => {
        throw new Error('restic must not run');
      },
      async saveState(_, signal) {
        begun.resolve(signal);
        await once(signal, 'abort');
        throw signal.reason;
      },
    },
    journal: { log: (_, event) => void t.fail(event) },
    keyring: () => one.host.keyring(),
  });
  t.teardown(() => keeper.stop());
  await keeper.start();
  const signal = await begun.promise;
  const tell = () => listeners.map((listener) => listener.reset(state.index));
  tell();
  t.notOk(signal.aborted);
  const removed = new Transaction(state, state.index, 0);
  removed.delete(target);
  removed.finish();
  tell();
  t.ok(signal.aborted);
});

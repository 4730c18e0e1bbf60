import t from 'tap';
import { TestHost } from '../drivers/vm/test-host.ts';
import { DaemonBackend } from './backend.ts';

t.test('a VM that its host does not have is not found, and no bug', async (t) => {
  await using host = await TestHost.create();
  const unused = () => {
    throw new Error('not used here');
  };
  const backend = new DaemonBackend({
    config: {
      api: { socket: '/run/n3x/api.sock' },
      shareRoots: [],
      network: { trunk: null, cluster: null, storage: null, storagePort: 7422, filterUserNetworking: true },
      name: 'n1',
      pools: [],
      raft: { reads: 'quorum' },
    },
    member: null,
    joining: undefined,
    get audit(): never {
      throw new Error('not needed');
    },
    get snapshots(): never {
      throw new Error('not needed');
    },
    get loaded(): never {
      throw new Error('not needed');
    },
    get tracing(): never {
      throw new Error('not needed');
    },
    get metrics(): never {
      throw new Error('not needed');
    },
    get journal(): never {
      throw new Error('not needed');
    },
    get handOvers() {
      return unused();
    },
    get disks() {
      return unused();
    },
    driver: host.driver,
    get system() {
      return unused();
    },
    peerId: '',
    addresses: [],
    uptimeSeconds: 1,
    requireMember: unused,
    init: unused,
    join: unused,
    restore: unused,
    leave: unused,
  });
  const { signal } = new AbortController();
  const missing = { code: 'N3X_NOT_FOUND', message: 'VM web is not on host n1 yet', details: { kind: 'log' } };
  await t.rejects(backend.vmLog('web', { kind: 'console', lines: 5, follow: false, signal }), missing);
  await t.rejects(backend.vmScreen('web'), missing);
  await t.rejects(backend.vmConsole('web', signal), missing);
});

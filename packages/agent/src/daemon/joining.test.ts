import { BOOTSTRAP_CONF_STATE } from '@n3x/core/machine/bootstrap';
import { there } from '@n3x/core/machine/mirror/test-cluster';
import { SampleCluster, sampleFacts, sampleSettings } from '@n3x/core/machine/sample';
import { Transaction } from '@n3x/core/machine/state/transaction';
import t from 'tap';
import { N3X_VERSION } from '../base/version.ts';
import type { JoinRequest } from '../transport/join-messages.ts';
import { acceptJoin } from './joining.ts';

const request: JoinRequest = {
  version: 1,
  tokenId: '',
  uid: 'u',
  name: 'n',
  clusterPrefix: '',
  secret: 'ab',
  addresses: [],
  settings: sampleSettings(),
  facts: sampleFacts(),
};

t.test('a cluster of 1,000 hosts refuses a new one, and answers a repeated join with its servers', async (t) => {
  const cluster = new SampleCluster();
  for (let id = 2; id <= 1_000; id++) cluster.join(`n${id}`, { settings: { role: 'agent' } });
  const shell = {
    state: cluster.state,
    status: { confState: BOOTSTRAP_CONF_STATE },
    command: async () => ({ ok: true as const, changed: false, index: 1, values: { hostId: 1_000 } }),
  };
  await t.rejects(acceptJoin(shell, request, 'stranger'), { code: 'N3X_REFUSED', message: /only up to 1000: remove/ });
  const answer = await acceptJoin(shell, request, 'peer-n1000');
  t.same(answer.ok && answer.peers.map(({ id }) => id), [1]);
});

t.test('a recovered cluster in format 8 refuses a build that could not read its state', async (t) => {
  const { state } = new SampleCluster();
  const shell = {
    state,
    status: { confState: BOOTSTRAP_CONF_STATE },
    command: async () => ({ ok: true as const, changed: false, index: 1, values: { hostId: 1 } }),
  };
  const join = (newest: number) =>
    acceptJoin(shell, { ...request, facts: sampleFacts({ commandFormats: [2, newest] }) }, 'peer-1');
  const change = (awaited: { awaited?: true }) => {
    const tx = new Transaction(state, state.index, 0);
    tx.put({ ...there(state.cluster), commandFormat: 8 });
    tx.put({ ...there(state.host(1)), ...awaited });
    tx.finish();
  };
  change({});
  t.ok((await join(8)).ok);
  change({ awaited: true });
  await t.rejects(join(8), { code: 'N3X_VERSION', message: /has recovered this cluster/ });
  t.ok((await join(9)).ok);
});

t.test("a host without the cluster's format gets one line, and nothing is proposed", async (t) => {
  const { state } = new SampleCluster();
  const command = () => Promise.reject(new Error('it was proposed'));
  const shell = { state, status: { confState: BOOTSTRAP_CONF_STATE }, command };
  for (const [low, high] of [
    [2, 7],
    [10, 11],
  ] as const) {
    await t.rejects(acceptJoin(shell, { ...request, facts: sampleFacts({ commandFormats: [low, high] }) }, 'peer-1'), {
      code: 'N3X_VERSION',
      message: `the host runs n3x 0.1.0 with command formats ${low} to ${high}, but the cluster uses format 9: install n3x ${N3X_VERSION} on it, like this member`,
    });
  }
});

import { BOOTSTRAP_CONF_STATE } from '@n3x/core/machine/bootstrap';
import { SampleCluster, sampleFacts, sampleSettings } from '@n3x/core/machine/sample';
import t from 'tap';
import type { JoinRequest } from '../transport/join-messages.ts';
import { acceptJoin } from './joining.ts';

t.test('a cluster of 1,000 hosts refuses a new one, and answers a repeated join with its servers', async (t) => {
  const cluster = new SampleCluster();
  for (let id = 2; id <= 1_000; id++) cluster.join(`n${id}`, { settings: { role: 'agent' } });
  const shell = {
    state: cluster.state,
    status: { confState: BOOTSTRAP_CONF_STATE },
    command: async () => ({ ok: true as const, changed: false, index: 1, values: { hostId: 1_000 } }),
  };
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
  await t.rejects(acceptJoin(shell, request, 'stranger'), { code: 'N3X_REFUSED', message: /only up to 1000: remove/ });
  const answer = await acceptJoin(shell, request, 'peer-n1000');
  t.same(answer.ok && answer.peers.map(({ id }) => id), [1]);
});

import { SampleCluster, sampleFacts, sampleSettings } from '@n3x/core/machine/sample';
import t from 'tap';
import type { JoinRequest } from '../transport/join-messages.ts';
import { acceptJoin } from './joining.ts';
import type { LoopShell } from './loop-shell.ts';

t.test('a cluster of 1,000 hosts refuses a new one, and answers a repeated join with its servers', async (t) => {
  const cluster = new SampleCluster();
  for (let id = 2; id <= 1_000; id++) cluster.join(`n${id}`, { settings: { role: 'agent' } });
  const shell = {
    state: cluster.state,
    status: { confState: { voters: [1], votersOutgoing: [] } },
    command: async () => ({ values: { hostId: 1_000 } }),
  } as unknown as LoopShell;
  const request = {
    clusterPrefix: '',
    secret: 'ab',
    addresses: [],
    settings: sampleSettings(),
    facts: sampleFacts(),
  } as unknown as JoinRequest;
  await t.rejects(acceptJoin(shell, request, 'stranger'), { code: 'N3X_REFUSED', message: /only up to 1000: remove/ });
  const answer = await acceptJoin(shell, request, 'peer-n1000');
  t.same(answer.ok && answer.peers.map(({ id }) => id), [1]);
});

import { applyProposal } from '@n3x/core/machine/apply';
import type { Command } from '@n3x/core/machine/command';
import t from 'tap';
import { TestCluster } from '../api/test-cluster.ts';
import { openTlsKeys, rotateTlsKeys } from '../http/tls-keys.ts';
import { openDataDirectory } from '../store/data-directory.ts';
import { provenFormerKeys } from '../transport/succession.ts';
import { until } from '../transport/test-loopback.ts';
import { Rekeying } from './rekeying.ts';

for (const crash of ['before TLS', 'after TLS', 'other keys', 'new key stored', 'before command', 'after command']) {
  t.test(`each key is replaced once when n3xd ends at: ${crash}`, async (t) => {
    const path = t.testdir();
    const open = () => openDataDirectory(path, { n3xVersion: '0', onStored: () => undefined });
    let data = await open();
    const first = data.identity.peerId;
    const [, nextTls] = await openTlsKeys(path);
    const cluster = new TestCluster();
    cluster.init('lab');
    const { state } = cluster;
    if (state === null) throw new Error('no cluster');
    const apply = (command: Command) => {
      const index = state.index + 1;
      applyProposal(state, { index, term: 1 }, { format: 4, requestId: `r${index}`, atMs: 1, command });
      return { ok: true, changed: true, index } as const;
    };
    apply({ type: 'hostRekey', hostId: 1, from: 'peer-1', to: first });
    apply({ type: 'hostRekeyAsk', name: 'n1' });
    let hasEnded = false;
    const reach = async (point: string): Promise<void> => {
      if (point !== crash || hasEnded) return;
      hasEnded = true;
      await new Promise(() => undefined);
    };
    const around = async <T>(what: string, work: () => T): Promise<Awaited<T>> => {
      await reach(`before ${what}`);
      const result = await work();
      await reach(`after ${what}`);
      return result;
    };
    const daemon = () =>
      new Rekeying({
        hostId: 1,
        data,
        journal: { log: () => undefined, fatal: (event) => void t.fail(event) },
        shell: {
          state,
          subscribe: () => () => undefined,
          readBarrier: async () => state.index,
          command: (command) => around('command', () => apply(command)),
        },
        node: { rekey: () => reach('new key stored') },
        rotateTls: () => around('TLS', () => rotateTlsKeys(path)),
        beforePeerKey: () => reach('other keys'),
      });
    daemon().start();
    await until('the first n3xd has ended', () => hasEnded);
    await data.close();
    data = await open();
    const second = daemon();
    second.start();
    await until('done', () => state.host(1)?.rekeyIndex === undefined);
    await second.stop();
    await data.close();
    const { peerId, formerKeys = [], firstPeerId, formerTls } = data.identity;
    t.same([state.host(1)?.peerId, firstPeerId, formerTls], [peerId, first, undefined]);
    t.same(await provenFormerKeys(peerId, formerKeys), [first]);
    t.ok((await openTlsKeys(path))[0].key.equals(nextTls.key));
  });
}

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { LocalStatus } from '@n3x/core/api/schemas';
import { ERROR_CODES } from '@n3x/core/base/errors';
import t, { type Test } from 'tap';
import { ApiDouble, apiError, scratchDirectory } from '../../testing/api-double.ts';
import { makeHost } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

const JOINING = 'host n1 is joining cluster 0123';
const LOCAL: LocalStatus = {
  version: '0.1.0',
  initialised: false,
  secretsDirectory: '/run/n3x/secrets',
  name: 'n1',
  hostId: null,
  peerId: 'p',
  addresses: [],
  role: 'none',
  leaderId: 0,
  term: 0,
  commitIndex: 0,
  appliedIndex: 0,
  supervisor: 'direct',
  reads: 'quorum',
  uptimeSeconds: 1,
};

/** `behind`: the host is a member, and its state is from before its join. */
type Phase = 'outside' | 'joining' | 'behind' | 'member';

/** Deploys on a host that goes on to the next phase whenever it is asked about itself, and stays in the last. */
async function deployIn(t: Test, phases: readonly Phase[], ...flags: string[]) {
  const api = await ApiDouble.start(t);
  const phase = () => phases[api.seen('getLocal').length - 1] ?? phases.at(-1);
  const hasState = () => phase() === 'behind' || phase() === 'member';
  const list = () => {
    if (!hasState()) throw apiError(ERROR_CODES.notInitialised, 'no cluster');
    return { items: [], index: 1, stale: true };
  };
  let handedOverIn: Phase | undefined;
  api.on('getLocal', () => ({ ...LOCAL, initialised: hasState(), ...(phase() === 'joining' && { joining: JOINING }) }));
  api.on('exportObjects', list).on('listImages', list);
  api.on('getHost', () => {
    if (phase() !== 'member') throw apiError(hasState() ? ERROR_CODES.notFound : ERROR_CODES.notInitialised, 'no host');
    return makeHost();
  });
  api.on('handOver', () => {
    handedOverIn = phase();
    return { isInRollout: true };
  });
  const file = join(scratchDirectory(t), 'deploy.json');
  writeFileSync(file, JSON.stringify({ version: 1, system: 'x86_64-linux', guests: {}, collection: {} }));
  const { code, stderr } = await runCli(['host', 'deploy', '--file', file, '--socket', api.socket, ...flags]);
  return { code, stderr, handedOverIn };
}

t.test('a deploy reads its objects only once the host has brought them to its new cluster', async (t) => {
  t.match(await deployIn(t, ['joining', 'joining', 'behind', 'member']), { code: 0, handedOverIn: 'member' });
});

t.test('a join without an end refuses the deploy', async (t) => {
  const { stderr, handedOverIn } = await deployIn(t, ['joining'], '--timeout', '2s');
  t.same([stderr.includes(JOINING), handedOverIn], [true, undefined]);
});

t.test('a deploy needs no cluster, and no state', async (t) => {
  t.match(await deployIn(t, ['outside']), { code: 0, handedOverIn: 'outside' });
  t.match(await deployIn(t, ['behind'], '--timeout', '2s'), { code: 0, handedOverIn: 'behind' });
});

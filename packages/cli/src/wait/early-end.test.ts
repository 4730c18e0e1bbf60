import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError } from '../testing/api-double.ts';
import { EPOCH_MS, makeSet, makeVm } from '../testing/objects.ts';
import { startCli, until } from '../testing/run-cli.ts';

const MOVING = { cause: 'migrate', step: 'prepare', index: 8, targetId: 2, sinceMs: EPOCH_MS } as const;
const DRAIN = { mode: 'drain', parallel: 4, index: 7, startedAtMs: EPOCH_MS, total: 1 } as const;

/** A cluster in which nothing that was asked for ever gets ready. */
async function sluggish(t: Parameters<typeof ApiDouble.start>[0]): Promise<ApiDouble> {
  const api = await ApiDouble.start(t);
  const building = makeVm({ phase: 'building' });
  const moving = makeVm({ moving: MOVING, movingTo: 'n2' });
  const change = { changed: true, index: 12 };
  const missing = () => {
    throw apiError(ERROR_CODES.notFound, 'VM workers does not exist');
  };
  api.on('startVm', ({ params }) => (params['name'] === 'web' ? { ...change, vm: building } : missing()));
  api.on('startSet', () => ({ ...change, set: makeSet({ name: 'workers' }) }));
  api.on('getSet', () => makeSet({ name: 'workers' }));
  api.on('migrateVm', () => ({ ...change, vm: moving, together: [] }));
  api.on('getVm', () => (api.seen('migrateVm').length > 0 ? moving : building));
  api.on('drainHost', () => change);
  return api.on('getDrain', () => ({
    host: 'n1',
    drain: DRAIN,
    moved: 0,
    moving: 1,
    waiting: 0,
    stuck: 0,
    volumes: [],
    index: 9,
    stale: false,
    vms: [{ name: 'web', state: 'moving' as const, to: 'n2', text: 'runs until n2 has built it' }],
  }));
}

/** For each wait: the command, what it looks at, and the command that it names when the user stops it. */
const WAITS = [
  ['vm start web --wait', 'getVm', 'n3xctl vm show web'],
  ['vm start workers --wait', 'getSet', 'n3xctl vm show workers'],
  ['vm migrate web --wait', 'getVm', 'n3xctl vm show web'],
  ['host drain n1', 'getDrain', 'n3xctl host show n1'],
] as const;

for (const [line, look, show] of WAITS) {
  t.test(`${line}: an early end says how to follow it`, async (t) => {
    const api = await sluggish(t);
    const interrupt = new AbortController();
    const args = [...line.split(' '), '--socket', api.socket];
    const stopped = startCli(args, { interrupted: interrupt.signal });
    await until(() => api.seen(look).length > 0);
    interrupt.abort();
    const result = await stopped.result;
    t.equal(result.code, 130);
    t.ok(result.stderr.includes(show), result.stderr);
    const late = await startCli([...args, '--timeout', '1s']).result;
    t.equal(late.code, 6);
    t.ok(late.stderr.includes(show), late.stderr);
  });
}

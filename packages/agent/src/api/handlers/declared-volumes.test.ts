import t from 'tap';
import { giveVolumesBack } from './declared-volumes.ts';

const RUNNING = { phase: 'running', pid: 7, observedGeneration: 1 };
const FAILED = { phase: 'failed', observedGeneration: 1 };

/** The first half of a release, for a guest with these statuses before and after the transfer. */
function release(before: object, after: object): Promise<void> {
  const vm = { name: 'wiki', power: 'running', generation: 1 };
  const call = {
    query: {},
    timeoutMs: 10_000,
    options: () => ({}),
    backend: { command: async () => ({ index: 1 }) },
    stateAt: async () => undefined,
    stateNow: () => ({ vm: () => ({ ...vm, status: after }) }),
  };
  const volumes = [{ name: 'var', declared: { path: 'var.img' } }];
  return giveVolumesBack(call as never, { ...vm, status: before, volumes } as never);
}

t.test('a release ends with an error if the guest that it has stopped does not start again', async (t) => {
  await t.rejects(release(RUNNING, FAILED), { code: 'N3X_DRIVER' });
  await t.resolves(release(RUNNING, RUNNING));
  await t.resolves(release(FAILED, FAILED), 'one that did not run is handed back as it is');
});

t.test('a repeated release waits for the start that follows the transfer', async (t) => {
  const STARTING = { phase: 'starting', observedGeneration: 1 };
  /** Returns the statuses that it has not waited for. The last one stays. */
  const repeat = async (statuses: object[], reachable = true, timeoutMs = 60_000) => {
    const vm = { name: 'wiki', power: 'running', generation: 1, assignment: { hostId: 1 } };
    const next = () => (statuses.length > 1 ? statuses.shift() : statuses[0]);
    const state = { vm: () => ({ ...vm, status: next() }), host: () => ({ reachable }) };
    await giveVolumesBack({ timeoutMs, signal: {}, stateNow: () => state } as never, vm as never);
    return statuses;
  };
  t.same(await repeat([{ phase: 'stopped', observedGeneration: 0 }, STARTING, RUNNING, FAILED]), [FAILED]);
  await t.rejects(repeat([STARTING], true, 1), { code: 'N3X_CONFLICT', details: { isTransferring: true } });
  t.same(await repeat([STARTING, RUNNING, FAILED], false), [RUNNING, FAILED], 'a host that is down starts nothing');
});

import { ERROR_CODES } from '@n3x/core/base/errors';
import t, { type Test } from 'tap';
import { ANSWERED, ApiDouble, apiError } from '../../testing/api-double.ts';
import { listedRollout, makeRollout, makeRolloutHost } from '../../testing/rollouts.ts';
import { runCli, startCli, until } from '../../testing/run-cli.ts';

/** Rollout `a` over n1 and n2, and the later one `b` over n1. */
async function double(t: Test): Promise<ApiDouble> {
  const api = await ApiDouble.start(t);
  const both = [1, 2].map((hostId) => makeRolloutHost({ hostId, step: 'switching' }));
  const rollouts = [makeRollout(both, { name: 'a' }), makeRollout(both.slice(0, 1), { name: 'b' })];
  api.on('listRollouts', () => ({ items: rollouts.map(listedRollout), index: 13, stale: false }));
  api.on('getRollout', ({ params }) => {
    const found = rollouts.find(({ name }) => name === params['name']);
    if (found === undefined) throw apiError(ERROR_CODES.notFound, 'there is no such rollout');
    return { ...found, index: 13, stale: false };
  });
  return api;
}

t.test('without a rollout, the last one with the host is meant', async (t) => {
  const api = await double(t);
  api.on('getRolloutLog', ({ params, query, response }) => {
    response.end(`${JSON.stringify({ ...params, ...query })}\n`);
    return ANSWERED;
  });
  const logs = (...args: string[]) => runCli(['rollout', 'logs', ...args, '--socket', api.socket]);
  t.same(JSON.parse((await logs('n1')).stdout), { name: 'b', host: 'n1', lines: 1000, follow: false });
  t.match(JSON.parse((await logs('n2', '--lines', '5')).stdout), { name: 'a', host: 'n2', lines: 5 });
  t.match(JSON.parse((await logs('a', 'n1')).stdout), { name: 'a', host: 'n1' });
  t.match(await logs('n3'), { code: 2, stderr: /^n3xctl: no rollout has included host n3\nhint: / });
  t.match(await logs('n1', '--lines', 'all'), { code: 2 });
});

t.test('a log is followed while its host restarts, and no line is shown twice', async (t) => {
  const api = await double(t);
  const at = (second: number, text: string): string => `2026-01-02T03:04:0${second}.000Z ${text}\n`;
  const before = `building\n${at(1, 'switching')}${at(2, 'one')}`;
  const after = `${at(2, 'two')}${at(3, 'keeping')}`;
  let calls = 0;
  api.on('getRolloutLog', ({ response }) => {
    calls += 1;
    if (calls === 2) throw apiError(ERROR_CODES.unreachable, 'cannot reach host n2');
    response.write(before);
    if (calls === 3) response.end(after);
    else void until(() => run.output().stdout === before).then(() => response.destroy());
    return ANSWERED;
  });
  const run = startCli(['rollout', 'logs', 'n2', '-f', '--socket', api.socket]);
  t.same(await run.result, {
    code: 0,
    stdout: before + after,
    stderr: 'n3xctl: lost n2, waiting for it\nn3xctl: connected again\n',
  });
});

t.test('a host that cannot be reached from the beginning is an error', async (t) => {
  const api = await double(t);
  api.on('getRolloutLog', () => {
    throw apiError(ERROR_CODES.unreachable, 'cannot reach host n2');
  });
  const result = await runCli(['rollout', 'logs', 'n2', '-f', '--socket', api.socket]);
  t.match(result, { code: 1, stderr: 'n3xctl: cannot reach host n2\n' });
});

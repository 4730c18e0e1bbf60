/** `host shape`, and the profiles that it takes. */
import { N3xError } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble } from '../../testing/api-double.ts';
import { runCli } from '../../testing/run-cli.ts';

t.test('wrong input sends nothing', async (t) => {
  const api = await ApiDouble.start(t);
  const create = 'network profile create edge';
  for (const [line, stderr] of Object.entries({
    'host shape n2 lossy --for 2d': /5s to 24h/,
    'host shape n2 default --for 1m': /leave out --for/,
    [create]: /at least one figure/,
    [`${create} --delay 40`]: /--delay: "40" is not a time/,
    [`${create} --delay 3s`]: /0ms to 2s/,
    [`${create} --delay 5ms --jitter 6ms`]: /more than the delay/,
    [`${create} --rate 20MB`]: /such as 20mbit/,
    [`${create} --rate 0`]: /from 8kbit/,
    [`${create} --loss 0.05%`]: /steps of 0.1%/,
    [`${create} --reorder 1%`]: /needs a --delay/,
    'whatif host n2 dies --shape edge': /HOST=PROFILE/,
    'whatif host n2 dies --shape n1=edge --quick': /--quick/,
  })) {
    t.match(await runCli([...line.split(' '), '--socket', api.socket]), { code: 2, stderr }, line);
  }
  t.same(api.requests, []);
});

t.test('only --yes consents without a terminal', async (t) => {
  const api = await ApiDouble.start(t);
  api.on('shapeHost', ({ body }) => {
    if (Reflect.get(Object(body), 'acceptFreeze')) return { changed: true, index: 7 };
    throw new N3xError('N3X_REFUSED', 'refused', { details: { risk: 'web may be frozen' } });
  });
  const line = ['host', 'shape', 'n2', 'lossy', '--no-wait', '--socket', api.socket];
  t.match(await runCli(line), { code: 2, stderr: /For 10m, web may be frozen.*--yes/s });
  t.match(await runCli([...line, '--yes']), { code: 0, stdout: /shaped as lossy for 10m/ });
});

import { ERROR_CODES } from '@n3x/core/base/errors';
import t from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeHost, makeNetwork } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

t.test('a network is checked from every host', async (t) => {
  const api = await ApiDouble.start(t);
  const run = (...flags: string[]) => runCli(['network', 'check', 'lan', ...flags, '--socket', api.socket]);
  const one = makeHost();
  const two = makeHost({ id: 2, name: 'n2' });
  let hosts = [one, two];
  api.on('getNetwork', () => ({ ...makeNetwork(), users: [], releasedAddresses: [] }));
  api.on('listHosts', () => ({ items: hosts, index: 8, stale: false }));
  const found = (host: string, problem = '') => {
    const to = host === 'n1' ? 'n2' : 'n1';
    return { host, items: [{ to, bytes: problem === '' ? 1430 : 0, problem }], problems: [], notes: [] };
  };
  api.on('checkNetwork', ({ params }) => found(params['name'] ?? ''));
  t.match(await run(), { code: 0, stdout: /^HOST +REACHES +PROBLEM\nn1 +1 of 1 +none\nn2 +1 of 1 +none\n$/ });
  t.equal((await run('-q')).stdout, '');

  api.on('checkNetwork', ({ params }) => {
    if (params['name'] === 'n2') throw apiError(ERROR_CODES.driver, 'no ping');
    return found('n1', 'no packet arrives');
  });
  t.match(await run(), { code: 1, stderr: '', stdout: /\nn1 +0 of 1 +n2: no packet arrives\nn2 +0 of 0 +no ping\n$/ });
  t.equal((await run('-q')).stdout, 'n1\nn2\n');

  if (one.facts === undefined) throw new Error('it has no facts');
  hosts = [
    { ...one, facts: { ...one.facts, firewall: 'table ip filter drops' } },
    { ...two, reachable: false },
  ];
  api.on('checkNetwork', () => found('n1'));
  t.match(await run(), { code: 1, stdout: /\nn1 +1 of 1 +table ip filter drops\nn2 +0 of 0 +unreachable\n$/ });

  api.on('checkNetwork', () => {
    throw apiError(ERROR_CODES.refused, 'n3x does not connect the VMs of network lan');
  });
  t.match(await run(), { stdout: '', stderr: /^n3xctl: n3x does not connect the VMs/ });
});

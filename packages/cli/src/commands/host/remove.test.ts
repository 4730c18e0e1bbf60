import { PassThrough } from 'node:stream';
import { ERROR_CODES } from '@n3x/core/base/errors';
import t, { type Test } from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeHost, makeVm } from '../../testing/objects.ts';
import { runCli, startCli, until } from '../../testing/run-cli.ts';

async function lostHost(t: Test): Promise<ApiDouble> {
  const api = await ApiDouble.start(t);
  api.on('getHost', ({ params }) => makeHost({ name: params['name'] ?? '', reachable: params['name'] !== 'n3' }));
  api.on('listVms', () => ({
    items: [makeVm({ name: 'db', hostName: 'n3' }), makeVm({ name: 'web', hostName: 'n1' })],
    index: 8,
    stale: false,
  }));
  return api.on('removeHost', ({ params, query }) => {
    if (params['name'] !== 'n3' && query['force'] !== true) throw apiError(ERROR_CODES.refused, 'host n1 is up: ...');
    return { changed: true, index: 9, vms: 1 };
  });
}

t.test('removing a lost host is asked about, with what goes with it', async (t) => {
  const api = await lostHost(t);
  const ask = async (answer: string) => {
    const stdin = Object.assign(new PassThrough(), { isTTY: true });
    const going = startCli(['host', 'remove', 'n3', '--socket', api.socket], { stdin, stderrIsTerminal: true });
    await until(() => /Type n3 to continue: /.test(going.output().stderr));
    stdin.end(answer);
    return going.result;
  };
  const no = await ask('yes\n');
  t.equal(no.code, 2);
  t.match(no.stderr, /nothing was changed.*n3\n$/);
  t.equal((await ask('')).code, 2, 'an end of the input is a no');
  t.equal(api.seen('removeHost').length, 0);
  const yes = await ask('n3\n');
  t.equal(yes.code, 0, yes.stderr);
  t.match(yes.stderr, /host n3 .*unreachable for .*VMs.*: db\./);
  t.equal(yes.stdout, 'host n3: removed, and 1 VM lost with it\n');
});

t.test('without a terminal it takes --yes', async (t) => {
  const api = await lostHost(t);
  const remove = (...args: string[]) => runCli(['host', 'remove', ...args, '--socket', api.socket]);
  const refused = await remove('n3');
  t.equal(refused.code, 2);
  t.match(refused.stderr, /^n3xctl: nothing was changed: .*\nhint: .*--yes\n$/);
  t.equal((await remove('n3', '--yes')).code, 0);
  const up = await remove('n1');
  t.equal(up.code, 7);
  t.match(up.stderr, /^n3xctl: host n1 is up.*\nhint: n3xctl cluster leave n1/);
  t.equal((await remove('n1', '--yes')).code, 7, 'the cluster refuses it as well');
  t.equal((await remove('n1', '--yes', '--force')).code, 0);
});

/** `--wait` of the verbs whose work each host confirms. */
import { guarded } from '@n3x/agent/access/test-access';
import { withData } from '@n3x/agent/access/test-data';
import type { HostProgress } from '@n3x/core/api/progress-routes';
import t, { type Test } from 'tap';
import { ApiDouble, HANG } from '../testing/api-double.ts';
import { makeHost, makeNetwork, makeVm } from '../testing/objects.ts';
import { runCli } from '../testing/run-cli.ts';

const CHANGED = { changed: true, index: 10 };
const DONE: HostProgress = { state: 'done', message: '' };
const WORKING: HostProgress = { state: 'working', message: 'it is busy' };
const DOWN: HostProgress = { state: 'failed', message: 'it is unreachable' };

async function setUp(t: Test, isLinked = true) {
  const api = await ApiDouble.start(t);
  const plain = makeNetwork();
  const network = isLinked ? { ...plain, spec: { ...plain.spec, link: { vxlan: 7 } } } : plain;
  const changed = () => ({ ...CHANGED, network });
  api.on('createNetwork', changed).on('setNetwork', changed);
  api.on('getNetwork', () => ({ ...network, users: [], releasedAddresses: [] }));
  api.on('shapeVm', () => ({ ...CHANGED, vm: makeVm({ hostName: 'n2' }) }));
  for (const id of ['deleteNetwork', 'deliverSecret', 'deleteSecret'] as const) api.on(id, () => CHANGED);
  api.on('listHosts', () => ({ items: ['n1', 'n2'].map((name) => makeHost({ name })), index: 9, stale: false }));
  const ctl = (line: string) => runCli([...line.split(' '), '--socket', api.socket]);
  return { api, ctl };
}

t.test('each verb asks its hosts until they are done, and only with --wait', async (t) => {
  const { api, ctl } = await setUp(t);
  for (const [line, subject, hosts] of [
    ['network create lan --ipv4 10.0.0.0/24 --vxlan 7', 'network lan', 'n1 n2 n2'],
    ['network set lan --hold 1h', 'network lan', 'n1 n2 n2'],
    ['network shape lan lossy', 'network lan', 'n1 n2 n2'],
    ['network delete lan', 'network lan', 'n1 n2 n2'],
    ['network acl allow lan port=22', 'network lan', 'n1 n2 n2'],
    ['network acl delete lan port=22', 'network lan', 'n1 n2 n2'],
    ['network acl default lan open', 'network lan', 'n1 n2 n2'],
    ['vm shape web lossy', 'vm web', 'n2 n2'],
    ['secret deliver pw n1', 'secret pw', 'n1 n2 n2'],
    ['secret delete pw', 'secret pw', 'n1 n2 n2'],
  ] as const) {
    const asked: string[] = [];
    api.on('getHostProgress', ({ params, query }) => {
      const isFirst = params['name'] === 'n2' && !asked.some((one) => one.startsWith('n2'));
      asked.push(`${params['name']}: ${query['kind']} ${query['object']}`);
      return isFirst ? WORKING : DONE;
    });
    const plain = await ctl(line);
    t.same([plain.code, asked], [0, []], line);
    t.same(await ctl(`${line} --wait`), plain);
    t.same(
      asked.sort(),
      hosts.split(' ').map((host) => `${host}: ${subject}`),
    );
  }
});

t.test('a host that fails or hangs is named', async (t) => {
  const { api, ctl } = await setUp(t);
  const line = 'network shape lan lossy --wait';
  const ofFirst = [WORKING, DONE];
  api.on('getHostProgress', ({ params }) => (params['name'] === 'n1' ? (ofFirst.shift() ?? DONE) : DOWN));
  t.match(await ctl(line), {
    code: 1,
    stdout: /^$/,
    stderr: /not confirmed for network lan on n2 \(it is unreachable\)\n/,
  });
  t.same(ofFirst, [], 'it has waited for the other');
  api.on('getHostProgress', ({ params }) => (params['name'] === 'n1' ? WORKING : HANG));
  t.match(await ctl(`${line} --timeout 2s`), {
    code: 6,
    stderr: /waiting for network lan on n1 \(it is busy\), n2 \(it has not answered\)/,
  });
});

t.test('hosts have no work with a network that n3x does not connect', async (t) => {
  const { api, ctl } = await setUp(t, false);
  t.match(await ctl('network delete lan --wait'), { code: 0, stdout: 'network lan: deleted\n' });
  t.same(api.seen('getHostProgress'), []);
});

t.test('the deletion of a snapshot asks the hosts that had it', async (t) => {
  const lab = await guarded(t);
  const data = withData(lab);
  data.vm('web');
  const id = data.snapshot('web', 'old');
  lab.one.host.progress = async ({ kind, object }) => ({ state: 'failed', message: `${kind} ${object} is in use` });
  t.match(await runCli(['volume', 'snapshot', 'delete', 'old', '--wait', '--socket', lab.one.socket]), {
    code: 1,
    stderr: `snapshot ${id} on n1 (snapshot ${id} is in use)`,
  });
});

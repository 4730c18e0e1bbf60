import t, { type Test } from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeSet, makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

async function start(t: Test) {
  const api = await ApiDouble.start(t);
  api.on('createVm', () => ({ vm: makeVm(), changed: true, index: 12 }));
  const run = (line: string) => runCli(['vm', 'create', ...line.split(' '), '--socket', api.socket]);
  return { api, run, sent: () => api.requests.at(-1)?.body };
}

t.test('--like copies what two VMs can share, and flags change it', async (t) => {
  const { api, run, sent } = await start(t);
  const source = {
    ...{ kind: 'inline', interfaces: [{ type: 'tap', network: 'lan', ipv4: '10.7.0.9' }] },
    forwards: [{ guestPort: 80, hostPort: 8080 }],
    volumes: [{ name: 'data', sizeMib: 64, mountPoint: '/srv', from: 'v7-0' }],
  };
  api.on('getVm', () => makeVm({ spec: { source, vcpu: 3, labels: { a: 'b' } } }));
  t.match(await run('web --like old --memory 4G --no-start'), {
    code: 0,
    stderr: 'not copied from old: the address 10.7.0.9, the host port 8080',
  });
  t.match(sent(), { name: 'web', power: 'stopped', spec: { vcpu: 3, memoryMib: 4096, labels: { a: 'b' } } });
  t.notMatch(JSON.stringify(sent()), /10\.7\.0\.9|8080|v7-0/);
  const requests = () => api.requests.filter(({ body }) => body !== undefined).length;
  for (const [line, stderr] of [
    ['web --like web', /copy of itself/],
    ['web --like old --memory 1M', /--memory.* at least 16/],
    ['web --like old --image debian/13', /--like.*--image|--image.*--like/],
  ] as const)
    t.match(await run(line), { code: 2, stderr });
  t.equal(requests(), 1, 'wrong input creates nothing');
});

t.test('the rules of a set about itself are about the new set', async (t) => {
  const { api, run, sent } = await start(t);
  const placement = { spread: [{ label: 'n3x/set=old', per: 'host', weight: 5 }] };
  const set = { ...makeSet(), template: makeVm({ spec: { source: { kind: 'inline' }, placement } }).spec };
  api.on('getVm', () => {
    throw apiError('N3X_NOT_FOUND', 'no such VM', { kind: 'vm' });
  });
  api.on('getSet', () => set);
  api.on('createSet', () => ({ set, changed: true, index: 12 }));
  t.match(await run('web --like old --replicas 2'), { code: 0 });
  t.match(sent(), { replicas: 2, template: { placement: { spread: [{ label: 'n3x/set=web' }] } } });
});

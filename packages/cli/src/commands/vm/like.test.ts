import { vmCreateRequestSchema } from '@n3x/core/api/schemas';
import { EFI_VOLUME } from '@n3x/core/model/vm/boot-limits';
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
    kind: 'inline',
    interfaces: [{ type: 'tap', network: 'lan', ipv4: '10.7.0.9' }],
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
    ['web --like old --volume name=d,from=v7-0', /volume attach/],
    ['web --like old --memory 1M', /--memory.* at least 16/],
    ['web --like old --image debian/13', /--like.*--image|--image.*--like/],
  ] as const)
    t.match(await run(line), { code: 2, stderr });
  t.equal(requests(), 1, 'wrong input creates nothing');
});

t.test('the rules of a set about itself are about the new set', async (t) => {
  const { api, run, sent } = await start(t);
  const placement = { spread: [{ label: 'n3x/set=old', per: 'host', weight: 5 }] };
  const set = {
    ...makeSet(),
    maxUnavailable: 2,
    onFailure: 'pause' as const,
    template: makeVm({ spec: { source: { kind: 'inline' }, placement } }).spec,
  };
  api.on('getVm', () => {
    throw apiError('N3X_NOT_FOUND', 'no such VM', { kind: 'vm' });
  });
  api.on('getSet', () => set);
  api.on('createSet', () => ({ set, changed: true, index: 12 }));
  t.match(await run('web --like old --replicas 2'), { code: 0 });
  t.match(sent(), { replicas: 2, template: { placement: { spread: [{ label: 'n3x/set=web' }] } } });
  t.match(sent(), { maxUnavailable: 2, onFailure: 'pause' });
  await run('web --like old --replicas 2 --max-unavailable 1');
  t.match(sent(), { maxUnavailable: 1, onFailure: 'pause' });
  t.match(await run('web --like old'), { code: 0 }, 'a single VM takes no limits');
});

t.test('a copy gets the disks that the same flags give a new VM', async (t) => {
  const { api, run, sent } = await start(t);
  const root = { name: 'root', sizeMib: 1024, mountPoint: '/', fsType: 'ext4' };
  const data = { name: 'data', sizeMib: 64, mountPoint: '/srv', fsType: 'ext4' };
  const blank = [root, data].map(({ name, sizeMib }) => ({ name, sizeMib, fsType: 'none' }));
  for (const [source, flags, volumes] of [
    [{ volumes: [data] }, '--disk 1G', [root, data]],
    [{ volumes: [root, data] }, '--disk none', [data]],
    [{ volumes: [EFI_VOLUME], boot: { order: ['net'] } }, '--disk 1G --volume data:64M --firmware bios', blank],
  ] as const) {
    api.on('getVm', () => makeVm({ spec: { source: { kind: 'inline', ...source } } }));
    t.match(await run(`web --like old ${flags}`), { code: 0 });
    const asked = vmCreateRequestSchema.parse(sent()).spec.source;
    t.same(asked.kind === 'inline' && asked.volumes, volumes, flags);
  }
});

t.test('the copy of a VM from a flake says what both have', async (t) => {
  const { api, run } = await start(t);
  api.on('getVm', () => makeVm({ spec: { source: { kind: 'flake', ref: 'path:/srv/vms', attribute: 'old' } } }));
  t.match(await run('web --like old'), { code: 0, stderr: /same guest as old, .* MACs and ports/ });
});

import type { VmCreateRequest } from '@n3x/core/api/schemas';
import { ERROR_CODES } from '@n3x/core/base/errors';
import t, { type Test } from 'tap';
import { ApiDouble, apiError } from '../../testing/api-double.ts';
import { makeSet, makeVm } from '../../testing/objects.ts';
import { runCli } from '../../testing/run-cli.ts';

const volumes = [{ name: 'root', sizeMib: 256, image: 'import-0123456789-abcdef-0' }];
const spec = { source: { kind: 'inline', volumes, boot: {} }, readiness: { type: 'process' } };
const vm = makeVm({ spec });
const refuse = (code: keyof typeof ERROR_CODES) => () => {
  throw apiError(ERROR_CODES[code], 'no', { name: 'web' });
};

async function setUp(t: Test) {
  const cwd = t.testdir({ 's.raw': 'x' });
  const api = await ApiDouble.start(t);
  const ctl = (line: string) => runCli([...line.split(' '), '--socket', api.socket], { cwd });
  api.on('getImage', refuse('notFound')).on('getVm', () => vm);
  api.on('createVm', ({ body }) => ({ vm: makeVm({ spec: (body as VmCreateRequest).spec }), changed: true, index: 1 }));
  api.on('updateVm', () => ({ vm, changed: true, index: 1 }));
  return { api, ctl };
}

t.test('the name of an image may have its project', async (t) => {
  const { api, ctl } = await setUp(t);
  await ctl('vm create a --project shop --image shop.u --iso shop.v --volume name=b,size=1G,image=shop.w');
  t.hasStrict(api.seen('createVm')[0]?.body, {
    spec: { source: { volumes: [{ image: 'u' }, { name: 'n3x-efi' }, { image: 'w' }], boot: { cdroms: ['v'] } } },
  });
  t.match(await ctl('vm create shop.a --image default.u'), { code: 2, stderr: /projects do not share images/ });
  t.match(await ctl('vm create shop.a --image shop.qcow2'), { code: 2, stderr: /no file shop.qcow2: name a file/ });
});

t.test('likely mistakes are named', async (t) => {
  const { api, ctl } = await setUp(t);
  api.on('createImage', refuse('conflict'));
  const told = {
    'create a --cdrom u': /--iso/,
    'create a --image s.raw': /image create NAME FILE/,
    'update web --iso s.raw --dry-run': /--dry-run sends no file/,
    'update web --memory 2G': /^$/,
  };
  for (const [line, text] of Object.entries(told)) t.match((await ctl(`vm ${line}`)).stderr, text, line);
  t.match((await ctl('vm show web')).stdout, / imported\n/);
});

t.test('ssh waits for a guest that started two minutes ago', async (t) => {
  const { api, ctl } = await setUp(t);
  api.on('getVm', () => makeVm({ spec, status: { sinceMs: Date.now() - 120_000 } }));
  api.onTunnel = (stream) => stream.end();
  let late = await ctl('vm ssh web --timeout 400ms');
  // On a busy machine, the time may end before n3xctl has found the VM.
  for (let ms = 1600; ms < 30_000 && !late.stderr.includes('ssh server'); ms *= 4)
    late = await ctl(`vm ssh web --timeout ${ms}ms`);
  t.match(late.stderr, /may still be booting: --timeout/);
  let attempts = 0;
  api.onTunnel = (stream) => (++attempts === 1 ? stream.end() : refuse('refused')());
  t.match((await ctl('vm ssh web')).stderr, /waiting for the ssh server/);
  t.equal(attempts, 2);
});

t.test('n3xd judges another image for a set, since it knows the way around', async (t) => {
  const { api, ctl } = await setUp(t);
  api.on('getVm', refuse('notFound'));
  api.on('getSet', () => ({ ...makeSet(), template: vm.spec }));
  api.on('updateSet', refuse('refused'));
  t.equal((await ctl('vm update web --image v')).code, 7);
  t.has(api.seen('updateSet')[0]?.body, { template: { source: { volumes: [{ image: 'v' }] } } });
});

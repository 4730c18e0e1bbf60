/** The engine with doubles of Ceph's tools and of the kernel's directory. flock is real. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import fs, { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { type Exec, exec as run } from '../../../base/exec.ts';
import { MIB } from './engine.ts';
import { RbdEngine } from './rbd-engine.ts';

const mirror = { name: 'n3x-0123abcd-7', engine: 'rbd', pool: 'shared', sizeMib: 32 } as const;
const OPEN = { type: 'open', mirror, epoch: 5, isNew: false } as const;

function setUp(t: Test) {
  const root = t.testdir({ pool: { [mirror.name]: {} }, devices: {} });
  const directory = join(root, 'pool', mirror.name);
  const devices = join(root, 'devices');
  const calls: { readonly line: string; readonly timeoutMs: number }[] = [];
  const map = (id: number, nonce: number, snapshot = '-'): void => {
    mkdirSync(join(devices, `${id}`), { recursive: true });
    const files = { pool: 'vms', name: mirror.name, current_snap: snapshot, client_addr: `192.0.2.1:0/${nonce}` };
    for (const [file, text] of Object.entries(files)) writeFileSync(join(devices, `${id}`, file), `${text}\n`);
  };
  const exec: Exec = (argv, options) => {
    if (!argv.includes('--id')) return run(argv, options);
    const line = argv.join(' ');
    calls.push({ line, timeoutMs: options.timeoutMs });
    if (argv.includes('map')) map(0, calls.length);
    const stdout = JSON.stringify(argv.includes('ls') ? [mirror.name] : { size: mirror.sizeMib * MIB });
    return Promise.resolve({ code: 0, signal: null, stdout, stderr: '', timedOut: false });
  };
  const access = { ceph_pool: 'vms', ceph_user: 'n3x' };
  const engine = new RbdEngine({ path: join(root, 'pool'), access, exec, devices });
  return { engine, directory, devices, calls, map };
}

await t.test('an image is not mapped while an earlier attempt runs, nor after that has succeeded', async (t) => {
  const { engine, directory, calls } = setUp(t);
  const earlier = spawn('flock', [directory, 'sh', '-c', 'echo; cat']);
  t.teardown(() => void earlier.stdin.end());
  await once(earlier.stdout, 'data');
  await t.rejects(engine.act(OPEN), /an earlier attempt still waits/);
  earlier.stdin.end();
  await once(earlier, 'exit');
  await engine.act(OPEN);
  await engine.act(OPEN);
  t.same(
    calls.map(({ line }) => line),
    [`flock ${directory} rbd --id n3x device map --options noshare vms/${mirror.name}`],
  );
});

await t.test('a mapping that an opening replaces during a poll does not get the new epoch', async (t) => {
  const { engine, directory, devices, map } = setUp(t);
  map(0, 11);
  execFileSync('mkfifo', [join(directory, 'mirror.json')]);
  const polled = engine.inspect();
  const stamp = await open(join(directory, 'mirror.json'), 'w');
  rmSync(join(devices, '0'), { recursive: true });
  await stamp.writeFile(JSON.stringify({ format: 1, epoch: 5, isFormatted: true }));
  await stamp.close();
  t.same(await polled, [{ name: mirror.name, epoch: 5, isFormatted: true, isOpen: false }]);
});

await t.test("a mapped snapshot is not taken for the guest's device", async (t) => {
  const { engine, map } = setUp(t);
  map(0, 11, 'nightly');
  map(1, 12);
  t.has((await engine.inspect())[0], { device: '/dev/rbd1', client: '192.0.2.1:0/12' });
});

await t.test('a device that is being unmapped hides no other', async (t) => {
  const { engine, devices, map } = setUp(t);
  map(0, 11);
  map(1, 12);
  const read = fs.readFile;
  const gone = Object.assign(new Error('no such device'), { code: 'ENODEV' });
  t.capture(fs, 'readFile', (path: string, encoding: 'utf8') =>
    path.startsWith(join(devices, '0')) ? Promise.reject(gone) : read(path, encoding),
  );
  t.has((await engine.inspect())[0], { device: '/dev/rbd1' });
});

await t.test('the kernel learns a size that only Ceph has', async (t) => {
  const { engine, devices, calls, map } = setUp(t);
  map(3, 11);
  await engine.act({ type: 'grow', mirror });
  t.equal(await readFile(join(devices, '3', 'refresh'), 'utf8'), '1');
  t.notOk(calls.some(({ line }) => line.includes(' resize ')));
});

await t.test('the deletion of an image may take hours', async (t) => {
  const { engine, calls } = setUp(t);
  await engine.act({ type: 'remove', mirror });
  t.ok((calls.find(({ line }) => line.includes(' rm '))?.timeoutMs ?? 0) > 3_600_000);
});

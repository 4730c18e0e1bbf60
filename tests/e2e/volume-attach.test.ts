/** Volumes that come to guests that are there, and leave them: what one has written another finds. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import t from 'tap';
import { Cluster, until } from './cluster.ts';

/** How long a guest may take to boot on a machine that is busy and emulates it, in ms. */
const BOOT_MS = 150_000;

const cluster = await Cluster.formed(3, 'linux');
t.teardown(() => cluster.destroy());
const first = cluster.host(0);
const second = cluster.host(1);

const ok = (args: readonly string[]) => first.ok(args, { timeoutMs: BOOT_MS });

const create = (name: string, host: string, more: readonly string[] = []): Promise<string> =>
  ok([
    ...['vm', 'create', name, '--memory', '128M', '--net', 'user', '--ready-timeout', '150s', '--failover', 'stay'],
    ...['--host', host, ...more],
  ]);
const volumes = async (): Promise<VolumeView[]> => await first.items<VolumeView>(['volume', 'list']);
const running = (name: string): Promise<unknown> =>
  until(`${name} runs`, BOOT_MS, async () => (await first.vm(name)).phase === 'running');
const stop = (name: string): Promise<string> => ok(['vm', 'stop', name, '--wait', '--timeout', '150s']);

/** What the guest has printed since its last boot. */
async function console(name: string): Promise<string> {
  return (await first.ctl(['vm', 'logs', name, '--lines', '1000'])).stdout;
}

t.test('what one guest has written, another finds that is given its volume', async (t) => {
  await create('db', first.name, ['--volume', 'name=data,size=16M,mount=/data']);
  await create('web', first.name);
  await Promise.all([running('db'), running('web')]);
  t.match(await console('db'), /mounted \/data .* boot 1 of this volume/);
  t.match(await first.ctl(['volume', 'detach', 'db.data']), {
    code: 7,
    stderr: /VM db is running: stop it before its volumes are changed/,
  });
  await stop('db');
  await stop('web');
  const [{ uid = '' } = {}] = await volumes();
  t.equal(await ok(['volume', 'detach', 'db.data']), `volume ${uid}: detached; its data stays on ${first.name}\n`);
  t.match(await volumes(), [{ uid, state: 'kept', vm: null, formerVm: 'db', host: first.name }]);
  t.equal(await ok(['volume', 'detach', uid]), `volume ${uid}: unchanged\n`);
  t.equal(
    await ok(['volume', 'attach', uid, 'web', '--name', 'old', '--mount', '/old']),
    `volume ${uid}: attached to VM web as old\n`,
  );
  t.equal(await ok(['volume', 'attach', uid, 'web']), `volume ${uid}: unchanged\n`);
  await ok(['vm', 'start', 'web']);
  await ok(['vm', 'start', 'db']);
  await Promise.all([running('web'), running('db')]);
  t.match(await console('web'), /mounted \/old .* boot 2 of this volume/, 'under another name, with the same data');
  t.match(await volumes(), [{ uid, name: 'old', state: 'attached', vm: 'web' }]);
  t.notMatch((await console('db')).split('mounted /data').at(-1), /boot 2/, 'who had it runs without it');
  await ok(['vm', 'restart', 'web', '--wait', '--timeout', '150s']);
  await running('web');
  t.match(await console('web'), /boot 3 of this volume/, 'and finds it again, under its own stamp');
});

t.test('a new volume of an existing VM is mounted at its next start', async (t) => {
  await stop('db');
  t.match(await ok(['volume', 'create', 'db', 'logs:16M:/logs']), /^volume v\d+-0: created as logs of VM db\n$/);
  t.match(
    (await volumes()).find(({ name }) => name === 'logs'),
    { state: /^(planned|attached)$/, vm: 'db' },
  );
  await ok(['vm', 'start', 'db']);
  await running('db');
  t.match(await console('db'), /mounted \/logs .* boot 1 of this volume/);
  t.match(await first.ctl(['vm', 'rollback', 'db']), {
    code: 7,
    stderr: /the volumes of db cannot change through its spec, .*`n3xctl volume attach\|detach\|create`/,
  });
});

t.test('what cannot be is refused, and says what to do', async (t) => {
  const refused = async (args: readonly string[], code: number, stderr: RegExp): Promise<void> => {
    t.match(await first.ctl(['volume', ...args]), { code, stderr });
  };
  await create('far', second.name, ['--no-start']);
  await stop('web');
  await refused(
    ['attach', 'web.old', 'far'],
    7,
    /it belongs to VM web: detach it there first, `n3xctl volume detach v/,
  );
  await ok(['volume', 'detach', 'web.old']);
  const uid = (await volumes()).find(({ name }) => name === 'old')?.uid ?? '';
  await refused(['attach', uid, 'far'], 7, new RegExp(`volume ${uid} is on ${first.name}, and VM far`));
  await refused(['attach', uid, 'wed'], 3, /VM wed does not exist.*did you mean web\?/);
  await refused(['attach', 'nothing', 'web'], 3, /volume nothing does not exist/);
  await refused(['attach', uid, 'web', '--mount', 'data'], 2, /the mount point "data" is not an absolute path/);
  await refused(['create', 'web', 'tmp'], 2, /"tmp" is not NAME:SIZE\[:MOUNT\[:FSTYPE\]\]/);
  await refused(['create', 'web', 'tmp:1G:/tmp:zfs'], 2, /zfs/);
  await refused(['create', 'web', `name=tmp,from=${uid}`], 2, /n3xctl volume attach/);
  await stop('db');
  await refused(['attach', uid, 'db', '--name', 'logs'], 7, /VM db has a volume logs already/);
  await refused(['attach', uid, 'db', '--mount', '/logs'], 7, /VM db mounts its volume logs at \/logs/);
});

t.test('a rollback keeps a later volume', async (t) => {
  await ok(['vm', 'update', 'db', '--memory', '160M']);
  await ok(['volume', 'create', 'db', 'late:16M:/late']);
  await ok(['vm', 'rollback', 'db']);
  await ok(['vm', 'start', 'db', '--wait', '--timeout', '150s']);
  t.equal((await first.vm('db')).spec.memoryMib, 128);
  t.match(await console('db'), /mounted \/late .* boot 1 of this volume/);
});

t.test('a new set gets the kept volume of the former one', async (t) => {
  const flags = ['--replicas', '1', '--volume', 'store:16M:/store', '--wait', '--timeout', '150s'];
  await create('kv', first.name, flags);
  await ok(['vm', 'restart', 'kv-0', '--wait', '--timeout', '150s']);
  const uid = (await first.vm('kv-0')).volumes?.[0]?.uid ?? '';
  await ok(['vm', 'delete', 'kv', '--keep-volumes', '--wait']);
  await create('kv', first.name, [...flags, '--yes']);
  await stop('kv-0');
  t.match(await first.ctl(['volume', 'attach', uid, 'kv-0']), {
    code: 0,
    stderr: /^note: the former store of kv-0 .*\n$/,
  });
  await ok(['vm', 'start', 'kv-0', '--wait', '--timeout', '150s']);
  t.match(await console('kv-0'), /mounted \/store .* boot 3 of this volume/);
});

t.test('an apply gives a running guest further volumes, and takes none away', async (t) => {
  const file = join(cluster.directory, 'app.json');
  const apply = async (...names: string[]) => {
    const volumes = names.map((name) => ({ name, sizeMib: 16, mountPoint: `/${name}` }));
    const spec = { source: { kind: 'inline', volumes }, memoryMib: 128, readyTimeoutSeconds: 150 };
    await writeFile(file, JSON.stringify([{ collection: 'app' }, { kind: 'vm', name: 'app', spec }]));
    return await first.ctl(['apply', '-f', file, '--wait', '--timeout', '150s'], { timeoutMs: BOOT_MS });
  };
  t.match(await apply(), { code: 0 });
  t.match(await apply('one'), { code: 0, stdout: /rebuilds and restarts.*\n.*no longer starts on another host/ });
  t.match(await apply('one', 'two', 'three'), { code: 0 });
  for (const line of ['/one .* boot 2', '/two .* boot 1', '/three .* boot 1'])
    t.match(await console('app'), new RegExp(`mounted ${line} of this volume`));
  t.match(await apply('one', 'two', 'three'), { code: 0, stdout: /1 unchanged/ });
  t.match(await apply('one', 'two'), { code: 7, stderr: /does not remove volume three .* keeps its data/ });
});

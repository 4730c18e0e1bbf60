import { createHook } from 'node:async_hooks';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { findOverrides } from './host-files.ts';

const MEMORY = '/dev/shm';

function unitsIn(t: Test, parent: string, files: Record<string, string>): string {
  const directory = mkdtempSync(join(parent, 'n3x-units-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
  return directory;
}

const orderOf = (names: readonly string[]) => ({ units: names.map((vm) => ({ vm, taps: [] })) });

t.test('overrides are found on a disk, in memory and behind a link', async (t) => {
  const disk = unitsIn(t, tmpdir(), {
    'microvm@web.service.d/a.conf': 'EnvironmentFile=/etc/web\n',
    'linked/a.conf': 'BindPaths=/srv\n',
  });
  const memory = unitsIn(t, MEMORY, {
    'microvm@web.service.d/50-n3x.conf': 'ExecStartPre=true\n',
    'microvm-virtiofsd@web.service.d/b.conf': 'DeviceAllow=/dev/fuse\n',
  });
  symlinkSync(join(disk, 'linked'), join(memory, 'microvm@db.service.d'));
  t.same(await findOverrides([disk, memory, join(disk, 'missing')], orderOf(['web', 'db', 'plain'])), {
    web: [
      { unit: 'microvm', key: 'EnvironmentFile' },
      { unit: 'microvm-virtiofsd', key: 'DeviceAllow' },
    ],
    db: [{ unit: 'microvm', key: 'BindPaths' }],
    plain: [],
  });
});

t.test('VMs that have only the drop-in of n3x add no asynchronous calls', async (t) => {
  const names = Array.from({ length: 20 }, (_, at) => `vm${at}`);
  const own = Object.fromEntries(names.map((name) => [`microvm@${name}.service.d/50-n3x.conf`, '']));
  const directories = [unitsIn(t, tmpdir(), {}), unitsIn(t, MEMORY, own)];
  const callsFor = async (vms: readonly string[]): Promise<number> => {
    let calls = 0;
    const hook = createHook({
      init(_id, type) {
        if (type.startsWith('FSREQ')) calls += 1;
      },
    }).enable();
    await findOverrides(directories, orderOf(vms)).finally(() => hook.disable());
    return calls;
  };
  const forOne = await callsFor(names.slice(0, 1));
  t.ok(forOne > 0);
  t.equal(await callsFor(names), forOne);
});

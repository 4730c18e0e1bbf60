import { mkdir, readdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SampleCluster } from '@n3x/core/machine/sample';
import t from 'tap';
import { scratch } from '../base/test-scratch.ts';
import { Layout } from '../drivers/microvm/layout.ts';
import { writeMarker } from '../drivers/microvm/marker.ts';
import { migrateHostFiles } from './host-files.ts';

t.test('only the files of managed VMs, and the stages of this host, are changed', async (t) => {
  const root = await scratch(t);
  const stateDir = join(root, 'microvms');
  const pool = join(root, 'pool');
  for (const vm of ['web', 'foreign']) {
    await mkdir(join(stateDir, vm), { recursive: true });
    await writeFile(join(stateDir, vm, 'var.img'), '', { mode: 0o644 });
  }
  const marker = { format: 1, uid: 'u', epoch: 1, builtGeneration: 0, restarts: 0, run: null } as const;
  await writeMarker(join(stateDir, 'web'), { ...marker, volumes: [] });
  const { state } = new SampleCluster();
  const id = state.cluster?.id;
  const kept = [`.backup-${id}-12`, `.backup-${'f'.repeat(32)}-1`, 'v4-0'];
  for (const name of [`.backup-${id}-1`, `.backup-${id}-1-nas-7`, ...kept]) {
    await mkdir(join(pool, name, 'inner'), { recursive: true });
  }

  const layout = new Layout({ stateDir, gcrootsDir: join(root, 'roots'), owner: undefined });
  const files = { layout, pools: [join(root, 'missing'), pool], member: () => ({ state, hostId: 1 }) };
  await migrateHostFiles(files, { log: (_, event, fields) => t.fail(event, fields) });

  const othersMay = async (vm: string) => (await stat(join(stateDir, vm, 'var.img'))).mode & 0o007;
  t.same([await othersMay('web'), await othersMay('foreign')], [0, 0o004]);
  t.same((await readdir(pool)).sort(), kept.sort());
});

/** Runners of the usual forms start as before, and cloud-hypervisor gets a terminal. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { exec } from '../../../base/exec.ts';
import { scratch } from '../../../base/test-scratch.ts';
import { Layout } from '../../microvm/layout.ts';
import { startCommand } from '../../microvm/start-files.ts';
import { VolumeStore } from '../../storage/volumes/volume-store.ts';
import { adaptStart } from './adapted-start.ts';

async function runnerOf(directory: string, script: string): Promise<string> {
  for (const folder of ['bin', 'share/microvm']) await mkdir(join(directory, folder), { recursive: true });
  await writeFile(join(directory, 'bin/microvm-run'), script, { mode: 0o755 });
  await writeFile(join(directory, 'share/microvm/hypervisor'), 'cloud-hypervisor\n');
  return directory;
}

/** Adapts the start of a runner, and returns what `started` then prints. */
async function outputOf(t: Test, script: string, started?: string): Promise<string> {
  const root = await scratch(t);
  const layout = new Layout({ stateDir: join(root, "the VMs' $HOME"), gcrootsDir: root, owner: undefined });
  const store = new VolumeStore({ pools: [], exec, own: async () => undefined });
  const runner = await runnerOf(join(root, 'runner'), script);
  await adaptStart({ layout, store }, { name: 'web' }, runner, false);
  const program = join(started === undefined ? runner : await runnerOf(join(root, 'new'), started), 'bin/microvm-run');
  const [first = '', ...words] = await startCommand(layout, 'web', program);
  // As with a console, the input never ends.
  const typing = 'mkfifo "$0"; exec <>"$0"; echo typed >&0; exec setsid -w "$@"';
  const { stdout, stderr } = await exec(['sh', '-c', typing, join(root, 'input'), first, ...words], {
    timeoutMs: 60_000,
  });
  return stdout + stderr;
}

const GUEST = `bash -c '[ -t 0 ] && read -r line && echo "$line $1 $(head -c 11 /proc/$$/cmdline) $(cat <&3) $(cut -d" " -f7 /proc/$$/stat)"' - "it's"`;

t.test('its name, its descriptors and its words stay, and it gets no controlling terminal', async (t) => {
  const script = `#!/bin/bash\nset -eou pipefail\nexec 3< <(echo tap)\n\nexec -a "microvm@web" ${GUEST} \\\n  "$@"\n`;
  t.equal(await outputOf(t, script), "typed it's microvm@web tap 0\n");
});

t.test('another runner, and one of an unknown form, start as they are', async (t) => {
  const other = '#!/bin/sh\nexec sh -c "[ -t 0 ] || echo unchanged"\n';
  t.equal(await outputOf(t, '#!/bin/sh\nexec echo old\n', other), 'unchanged\n');
  t.equal(await outputOf(t, '#!/usr/bin/perl\nexec "echo", "unchanged";\n'), 'unchanged\n');
});

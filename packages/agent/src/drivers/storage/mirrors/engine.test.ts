import t from 'tap';
import type { Exec } from '../../../base/exec.ts';
import { runMirrorTool } from './engine.ts';

t.test('modules that n3xd may not load are named', async (t) => {
  const stderr = ['drbd', 'loop'].map((name) => `modprobe: ERROR: could not insert '${name}': Operation not permitted`);
  const exec: Exec = async () => ({ code: 1, signal: null, stdout: '', stderr: stderr.join('\n'), timedOut: false });
  await t.rejects(runMirrorTool(exec, ['modprobe', '--all', 'drbd', 'loop']), {
    message: 'the kernel modules drbd and loop are not loaded: run modprobe -a drbd loop, also at each boot',
  });
});

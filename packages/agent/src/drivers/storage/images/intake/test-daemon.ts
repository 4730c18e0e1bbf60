/** In place of n3xd: `test-daemon.ts DIRECTORY DIGITS` tries the sandbox, reports, and waits in it. SIGHUP cancels that. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runConfined } from './confine.ts';
import { convertImage } from './convert.ts';
import { MIB, shell, trySandbox } from './test-images.ts';

const [directory = '', digits = ''] = process.argv.slice(2);
const cancel = new AbortController();
process.on('SIGHUP', () => cancel.abort());

const sandbox = await trySandbox(directory);
await shell(directory, 'qemu-img convert -c -f raw -O qcow2 marker good; xz -0 good');
const bounds = { limitBytes: MIB, signal: cancel.signal, checkRoom: () => Promise.resolve() };
const { format } = await convertImage({ input: join(directory, 'good.xz'), directory, ...bounds });
await shell(directory, 'cmp marker image.raw');
await writeFile(join(directory, 'report'), JSON.stringify({ sandbox, format }));

const wait = (seconds: string, signal: AbortSignal) =>
  runConfined(['busybox', 'sleep', seconds], { reads: join(directory, 'in'), signal, timeoutMs: 600_000 });
await wait(`600.${digits}`, cancel.signal).catch(() => wait(`601.${digits}`, new AbortController().signal));

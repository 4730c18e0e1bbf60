/** Images for tests, made by the real tools. */
import { readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { exec, toolEnvironment } from '../../../../base/exec.ts';
import { INPUT, OUTPUT, runConfined } from './confine.ts';

/** Bytes in a MiB. */
export const MIB = 2 ** 20;
const MARKER = 'a file of the host';

/** Runs a script in a directory, and gives its output. Rejects when it fails. */
export async function shell(cwd: string, script: string): Promise<string> {
  const { code, stdout, stderr } = await exec(['sh', '-ec', script], {
    cwd,
    env: toolEnvironment(),
    timeoutMs: 120_000,
  });
  if (code !== 0) throw new Error(`${script}: ${stderr}`);
  return stdout;
}

/** Scripts that make `in`, which gets its content from `marker`, with the flags that qemu-img needs to follow it. */
export const NAMING = {
  backing: ['qemu-img create -f qcow2 -F raw -b "$PWD/marker" in', '-fqcow2'],
  data: ['qemu-img create -f qcow2 -o "data_file=$PWD/marker,data_file_raw=on" in 1M', '-fqcow2'],
  descriptor: [
    String.raw`printf 'version=1\nCID=1\nparentCID=ffffffff\ncreateType="monolithicFlat"\nRW 2048 FLAT "%s" 0\n' "$PWD/marker" >in`,
    '-fvmdk',
  ],
  disguised: ['qemu-img create -f qcow2 -F raw -b "$PWD/marker" in; truncate -s 1M in', '-q'],
} as const;

/** What {@link trySandbox} must find. */
export const SEALED = {
  leaksWithout: Object.keys(NAMING),
  leaks: [],
  notFound: Object.keys(NAMING),
  user: process.getuid?.() || 65_533,
  links: ['lo'],
  memoryKib: 2 ** 20,
  writable: [OUTPUT],
};

/** Gives qemu-img the images of {@link NAMING} unchecked, with and without the sandbox. Then looks around in there. */
export async function trySandbox(directory: string) {
  const reads = join(directory, 'in');
  const path = join(directory, 'out');
  const confinement = { reads, writes: { path, bytes: MIB }, signal: new AbortController().signal, timeoutMs: 120_000 };
  const found: Record<'leaksWithout' | 'leaks' | 'notFound', string[]> = { leaksWithout: [], leaks: [], notFound: [] };
  const mark = `echo ${MARKER} >marker; truncate -s 1M marker; chmod a+rX . marker`;
  for (const [name, [script, flag]] of Object.entries(NAMING)) {
    await shell(directory, `${mark}; ${script}; ${mark}; qemu-img convert ${flag} -O raw in out`);
    if ((await readFile(path)).includes(MARKER)) found.leaksWithout.push(name);
    await writeFile(path, '');
    await truncate(path, MIB);
    const { stderr } = await runConfined(['qemu-img', 'convert', flag, '-n', '-O', 'raw', INPUT, OUTPUT], confinement);
    if ((await readFile(path)).includes(MARKER)) found.leaks.push(name);
    if (stderr.includes("marker': No such file")) found.notFound.push(name);
  }
  const ask = async (...words: string[]) => (await runConfined(['busybox', ...words], confinement)).stdout.trim();
  const writable =
    'for file in / /* /*/*; do if [ -d $file ]; then true >$file/new; else true >>$file; fi && echo $file; done; true';
  return {
    ...found,
    user: Number(await ask('id', '-u')),
    links: (await ask('ip', '-o', 'link'))
      .split('\n')
      .filter((line) => /\bUP\b/.test(line))
      .map((line) => line.split(': ')[1]),
    memoryKib: Number(await ask('sh', '-c', 'ulimit -v')),
    writable: (await ask('sh', '-c', writable)).split('\n'),
  };
}

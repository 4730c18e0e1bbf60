/**
 * Runs programs that need more rights to files than the unit of n3xd has: to mount, to make device nodes and setuid files,
 * and to read and write all extended attributes. Where n3xd lacks them, each run gets a transient unit.
 */

import { shellWord } from '@n3x/core/base/shell-word';
import type { Exec } from './exec.ts';
import { childEnvironment, exec, IN_UNIT, signalGroup, toolEnvironment } from './exec.ts';
import { exists } from './files.ts';
import { inlineScript } from './inline-script.ts';

const SETTINGS = [
  'CapabilityBoundingSet=CAP_CHOWN CAP_DAC_OVERRIDE CAP_DAC_READ_SEARCH CAP_FOWNER CAP_FSETID CAP_MKNOD CAP_SETFCAP CAP_SYS_ADMIN CAP_SYS_CHROOT CAP_SYS_PTRACE CAP_SYS_RESOURCE',
  'NoNewPrivileges=yes',
  'IgnoreSIGPIPE=no',
  'KillSignal=SIGKILL',
  'LogLevelMax=warning',
];
const UNIT = [
  ...IN_UNIT,
  '--description=n3x: work on files',
  '--wait',
  '--pipe',
  ...SETTINGS.map((setting) => `--property=${setting}`),
  '--',
  // Each `$` is doubled, because systemd would expand variables.
  ...inlineScript(new URL('./privileged.sh', import.meta.url)).map((word) => word.replaceAll('$', '$$$$')),
] as const;
const PID_LINE = /^pid (\d+)\n/m;

/** A word of the shell, within one line. */
function quoted(text: string): string {
  return shellWord(text).replaceAll('\n', `'"$nl"'`);
}

/** Every user can read the command and the environment of a unit, so both go through a socket. */
const execInUnit: Exec = async (argv, { cwd = '/', env = childEnvironment(), onStart, onOutput, end, ...options }) => {
  const variables = Object.entries(env).flatMap(([name, value]) =>
    value !== undefined && /^[a-z_]\w*$/i.test(name) ? `export ${name}=${quoted(value)};` : [],
  );
  let pid: number | undefined;
  let isEnding = false;
  // systemd-run lives on, so that the result comes only when the program has really ended.
  const endProgram = (): void => {
    isEnding = true;
    if (pid === undefined) return;
    if (end === undefined) signalGroup(pid, 'SIGKILL');
    else end(pid);
  };
  const result = await exec(UNIT, {
    ...options,
    env: toolEnvironment(),
    toStderr: `${variables.join(' ')} set -- ${argv.map(quoted).join(' ')}; cd ${quoted(cwd)}\n`,
    end: endProgram,
    onOutput(chunk, stream) {
      const text = pid === undefined && stream === 'stderr' ? Buffer.from(chunk).toString() : '';
      const digits = PID_LINE.exec(text)?.[1];
      if (digits === undefined) return onOutput?.(chunk, stream);
      pid = Number(digits);
      onStart?.(pid);
      onOutput?.(Buffer.from(text.replace(PID_LINE, '')), stream);
      if (isEnding) endProgram();
    },
  });
  // A shell reports an end by a signal as a code above 128.
  return {
    ...result,
    code: (result.code ?? 0) > 128 ? null : result.code,
    stderr: result.stderr.replace(PID_LINE, ''),
  };
};

let needsUnit: Promise<boolean> | undefined;

/** The settings of n3xd's unit that take these rights come together, so the right to mount stands for all. */
async function isSandboxed(): Promise<boolean> {
  if (process.geteuid?.() !== 0 || !(await exists('/run/systemd/system'))) return false;
  return (await exec(['unshare', '--mount', 'true'], { env: toolEnvironment(), timeoutMs: 60_000 })).code !== 0;
}

/** Like `exec`, with those rights. In a unit, the program ends with n3xd, and keeps the default user and priority. */
export const execPrivileged: Exec = async (argv, options) => {
  needsUnit ??= isSandboxed();
  return await ((await needsUnit) ? execInUnit : exec)(argv, options);
};

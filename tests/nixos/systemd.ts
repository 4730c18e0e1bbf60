/** systemd of this host, as switch-to-configuration sees it. */
import { spawnSync } from 'node:child_process';

/** Whose systemd this process switches. */
export const SCOPE = process.env['OLD_TOPLEVEL'] === undefined ? 'system' : 'user';

/** A unit that is not inactive. */
export interface ActiveUnit {
  readonly state: string;
  readonly subState: string;
  /** Its file; empty when it has none. */
  readonly file: string;
  /** Exit code of its main process. */
  readonly exitCode: number;
}

const PROPERTIES = ['Id', 'ActiveState', 'SubState', 'FragmentPath', 'Following', 'ExecMainStatus'];

/** All units that are not inactive, by name. */
export function activeUnits(): Map<string, ActiveUnit> {
  const { stdout } = spawnSync('systemctl', [`--${SCOPE}`, 'show', '*', `--property=${PROPERTIES.join(',')}`], {
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
  });
  const units = new Map<string, ActiveUnit>();
  for (const block of stdout.split('\n\n')) {
    const of = new Map(
      block.split('\n').map((line) => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)]),
    );
    const id = of.get('Id');
    const state = of.get('ActiveState');
    if (id === undefined || state === undefined || state === 'inactive' || (of.get('Following') ?? '') !== '') continue;
    units.set(id, {
      state,
      subState: of.get('SubState') ?? '',
      file: of.get('FragmentPath') ?? '',
      exitCode: Number(of.get('ExecMainStatus') ?? 0),
    });
  }
  return units;
}

/** Whether a unit runs or is about to. */
export function isActive(unit: string): boolean {
  const { stdout } = spawnSync('systemctl', [`--${SCOPE}`, 'is-active', '--', unit], { encoding: 'utf8' });
  return ['active', 'activating'].includes(stdout.trim());
}

/** Runs jobs for units side by side, and waits for all of them however long that takes. Gives what went wrong, a line each. */
export function runJobs(job: 'stop' | 'start' | 'restart' | 'reload', units: Iterable<string>): string[] {
  const names = [...units];
  if (names.length === 0) return [];
  const { stderr } = spawnSync('systemctl', [`--${SCOPE}`, '--no-ask-password', job, '--', ...names], {
    encoding: 'utf8',
    env: { ...process.env, LC_ALL: 'C' },
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  const failures = stderr.split('\n').filter((line) => {
    // A unit that may not be stopped is left alone without a word.
    const isRefused = line.startsWith('Failed to') && job !== 'stop';
    return isRefused || /^(Job for|A dependency job for) .* (failed|timed out)/.test(line);
  });
  return failures.map((line) => {
    const [, unit] = /([\w@:.\\-]+\.[a-z]+)/.exec(line) ?? [];
    // Only a job that systemd refuses has a reason.
    const why = line.startsWith('Failed to') ? line.slice(line.indexOf(': ')) : '';
    return `Failed to ${job} ${SCOPE === 'user' ? 'user unit ' : ''}${unit ?? line}${why}`;
  });
}

/** A command to systemd that ends before this returns. Returns whether it succeeded. */
export function tell(...command: string[]): boolean {
  return spawnSync('systemctl', [`--${SCOPE}`, ...command], { stdio: ['ignore', 'inherit', 'inherit'] }).status === 0;
}

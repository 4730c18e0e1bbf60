/**
 * Switches a running guest from its disk to the target of a mirror job. A separate script, disk-switch.pl, does the
 * work on QEMU's control connection.
 */
import { once } from 'node:events';
import { dirname } from 'node:path';
import { execWithSocket } from '../../base/exec.ts';
import { scriptText } from '../../base/inline-script.ts';
import type { Qmp } from '../qmp/qmp.ts';
import { MIRROR_PREFIX } from './disk-mirrors.ts';

const SCRIPT = scriptText(new URL('./disk-switch.pl', import.meta.url));
/**
 * Time in ms that n3xd waits for the script. The script keeps running afterwards, and may finish once a frozen guest
 * thaws.
 */
const WAIT_MS = 60_000;

/** The parameters of a switch. The guest must have exactly one mirror job of n3x. */
export interface DiskSwitch {
  /** The node name of the job's target. */
  readonly node: string;
  /** The directory of the target's image. After the switch, it is renamed to `volume`. */
  readonly copy: string;
  /** The directory of the volume in the target's pool. */
  readonly volume: string;
  /** Whether the guest was running before, and so must be resumed. */
  readonly resumes: boolean;
}

/**
 * Pivots to the target (`job-complete`), or only finishes what an earlier call has begun (`job-cancel`). It hands
 * `control` to the script and closes it. When it resolves, the directory has its new name if and only if the guest is
 * on the target. After a rejection, the guest may be paused.
 */
export async function switchDisk(
  control: Qmp,
  ending: 'job-complete' | 'job-cancel',
  { node, copy, volume, resumes }: DiskSwitch,
): Promise<void> {
  const scriptArguments = [ending, `${MIRROR_PREFIX}0`, node, copy, volume, dirname(volume), resumes ? '1' : '0'];
  const child = await execWithSocket(['perl', '-e', SCRIPT, '--', ...scriptArguments], control.lines.socket);
  const ended = once(child, 'exit', { signal: AbortSignal.timeout(WAIT_MS) });
  // Close n3xd's end, so that only the script reads QEMU's answers.
  control.close();
  child.ref();
  child.stdin?.destroy();
  await ended.catch(() => child.unref());
  if (child.exitCode !== 0) throw new Error('QEMU has ended or does not answer, or the pool cannot be written');
}

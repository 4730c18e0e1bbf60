/** Switches a running guest from its disk to the target of a mirror job. See disk-switch.pl. */
import { once } from 'node:events';
import { dirname } from 'node:path';
import { execSharing } from '../../base/exec.ts';
import { scriptText } from '../../base/inline-script.ts';
import type { Qmp } from '../qmp/qmp.ts';
import { PREFIX } from './disk-mirrors.ts';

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
  const words = [ending, `${PREFIX}0`, node, copy, volume, dirname(volume), resumes ? '1' : '0'];
  const child = await execSharing(['perl', '-e', SCRIPT, '--', ...words], control.lines.socket);
  const ended = once(child, 'exit', { signal: AbortSignal.timeout(WAIT_MS) });
  // n3xd must not read the answers.
  control.close();
  child.ref();
  child.stdin?.destroy();
  await ended.catch(() => child.unref());
  if (child.exitCode !== 0) throw new Error('QEMU has ended or does not answer, or the pool cannot be written');
}

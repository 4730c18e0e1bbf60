/** Lets a running guest go on with the target of a mirror job. See disk-switch.pl. */
import { once } from 'node:events';
import { dirname } from 'node:path';
import { execSharing } from '../../base/exec.ts';
import { scriptText } from '../../base/inline-script.ts';
import type { Qmp } from '../qmp/qmp.ts';
import { PREFIX } from './disk-mirrors.ts';

const SCRIPT = scriptText(new URL('./disk-switch.pl', import.meta.url));
/** Time in ms that n3xd waits for the script. That goes on afterwards, for example once a frozen guest thaws. */
const WAIT_MS = 60_000;

/** One switch of the only job of n3x in a guest. */
export interface DiskSwitch {
  /** The target of the job. */
  readonly node: string;
  /** The directory of its image, and the name that this gets. */
  readonly copy: string;
  readonly volume: string;
  /** Whether the guest ran before. */
  readonly resumes: boolean;
}

/**
 * Pivots to the target (`job-complete`), or only finishes what an earlier call has begun (`job-cancel`). It uses up `control`. When
 * it resolves, the directory has its new name exactly if the guest is on the target. After a rejection, the guest may be paused.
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

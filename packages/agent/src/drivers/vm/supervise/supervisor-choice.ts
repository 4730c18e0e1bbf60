/** Decides whether systemd or n3xd itself runs the VMs of this host. */

import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { type Exec, exec } from '../../../base/exec.ts';
import { exists } from '../../../base/files.ts';
import type { SupervisorKind } from './supervisor.ts';

const CALL_TIMEOUT_MS = 30_000;

/** The chosen supervisor, and why. */
export interface SupervisorChoice {
  readonly kind: SupervisorKind;
  readonly reason: string;
}

/**
 * Chooses the supervisor. `auto` chooses systemd when it is the init and microvm.nix's host module serves this state
 * directory. Throws `N3X_CONFIG` when the configuration demands `systemd` and it cannot work, and `N3X_TIMEOUT`
 * when systemd does not answer.
 */
export async function resolveSupervisor(
  wanted: 'auto' | SupervisorKind,
  stateDir: string,
  environment: { readonly exec?: Exec; readonly booted?: () => Promise<boolean> } = {},
): Promise<SupervisorChoice> {
  if (wanted === 'direct') return { kind: 'direct', reason: 'configured' };
  const obstacle = await whyNoSystemd(stateDir, environment.exec ?? exec, environment.booted ?? isSystemdInit);
  if (obstacle === undefined)
    return { kind: 'systemd', reason: "microvm.nix's host module serves the state directory" };
  if (wanted === 'auto') return { kind: 'direct', reason: obstacle };
  throw new N3xError(ERROR_CODES.config, `microvm.supervisor is systemd, but ${obstacle}`);
}

async function isSystemdInit(): Promise<boolean> {
  // sd_booted(3)
  return await exists('/run/systemd/system');
}

async function whyNoSystemd(stateDir: string, run: Exec, booted: () => Promise<boolean>): Promise<string | undefined> {
  if (!(await booted())) return 'systemd is not the init of this host';
  const unit = await run(['systemctl', 'cat', '--no-pager', 'microvm@.service'], { timeoutMs: CALL_TIMEOUT_MS });
  // The choice lasts as long as n3xd runs, so failing to start is better than guessing.
  if (unit.timedOut)
    throw new N3xError(ERROR_CODES.timeout, 'systemd does not say whether it has microvm@.service: start n3xd again');
  if (unit.code !== 0) return "there is no microvm@.service: this host does not use microvm.nix's host module";
  if (!unit.stdout.includes(`${stateDir}/%i`)) return `microvm@.service does not serve the state directory ${stateDir}`;
  return undefined;
}

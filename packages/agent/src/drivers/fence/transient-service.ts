/** Starts transient systemd services that must outlive n3xd, a shortage of memory, and the beginning of a shutdown. */
import { childEnvironment, type Exec, type RunResult } from '../../base/exec.ts';

/** Time limit in ms for a call of systemd's tools. */
export const CALL_TIMEOUT_MS = 5_000;

/** A service whose program reads its script from its input. */
export interface TransientService {
  readonly unit: string;
  readonly description: string;
  readonly argv: readonly string[];
  readonly script: string;
}

/** Starts the service. Rejects with systemd's error message. */
export async function startService(exec: Exec, { unit, description, argv, script }: TransientService): Promise<void> {
  const properties = [
    // Otherwise a host that shuts down would stop it first, while its VMs still run.
    'DefaultDependencies=no',
    'IgnoreOnIsolate=yes',
    'OOMScoreAdjust=-1000',
    'Restart=on-abnormal',
    'LimitMEMLOCK=infinity',
    'MemorySwapMax=0',
    'MemoryMin=16M',
    'CPUWeight=200',
    // Pass the script as input, since systemd 252 changes `$` and `;` in a transient unit's arguments when it reloads
    // its units.
    'StandardInput=data',
    `StandardInputData=${Buffer.from(script).toString('base64')}`,
  ];
  const started = await exec(
    [
      ...(['systemd-run', '--quiet', '--collect', '--no-ask-password'] as const),
      `--unit=${unit}`,
      `--description=${description}`,
      `--setenv=PATH=${childEnvironment().PATH ?? ''}`,
      ...properties.map((property) => `--property=${property}`),
      ...argv,
    ],
    { timeoutMs: CALL_TIMEOUT_MS },
  );
  if (started.code !== 0) throw new Error(`systemd-run: ${whatWentWrong(started)}`);
}

function whatWentWrong(result: RunResult): string {
  if (result.timedOut) return `no answer within ${CALL_TIMEOUT_MS / 1000} s`;
  return result.spawnError ?? (result.stderr.trim().split('\n')[0] || `exit code ${result.code}`);
}

/** `n3xd doctor`: examines this host without its daemon. n3xctl runs it when no daemon answers. */
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { examinationText, hasBadFinding } from '@n3x/core/api/doctor-text';
import { N3xError } from '@n3x/core/base/errors';
import { parseToken } from '@n3x/core/join/token';
import { exec } from '../base/exec.ts';
import { withMemberName } from '../config/load.ts';
import { salvageConfig } from '../config/salvage.ts';
import { examinationOf, runChecks } from '../observe/doctor/examine.ts';
import { collectPart } from '../observe/support/collect.ts';
import { readIdentity } from '../store/identity.ts';

/** The flags of `n3xd doctor`. */
export interface DoctorFlags {
  /** Path of the configuration file. */
  readonly config: string;
  /** A join token, to check whether this host could join. `-` reads it from standard input. */
  readonly token?: string;
  readonly json?: true;
  /** Prints this host's part of a support bundle as JSON, instead of the findings. */
  readonly support?: true;
}

/** Runs the checks, and returns the output and the exit code. */
export async function diagnose(flags: DoctorFlags): Promise<{ output: string; code: number }> {
  const parsed =
    flags.token === undefined ? undefined : parseToken(flags.token === '-' ? await text(process.stdin) : flags.token);
  if (parsed?.ok === false) throw new N3xError('N3X_INVALID', parsed.message);
  const loaded = await salvageConfig(resolve(flags.config));
  // Ignore an unreadable identity here, because the checks report it.
  const identity = await readIdentity(join(loaded.config.dataDir, 'identity.json')).catch(() => undefined);
  const { config, values } = withMemberName(loaded, identity?.cluster?.name);
  const subject = { config, exec, root: '/', token: parsed?.token };
  const examination = runChecks(subject).then((verdicts) => examinationOf(config.name, verdicts));
  if (flags.support === true) {
    return {
      output: JSON.stringify(await collectPart({ subject, values, examination, logs: [], sees: () => true })),
      code: 0,
    };
  }
  const found = await examination;
  return {
    output: flags.json === true ? `${JSON.stringify(found, null, 2)}\n` : examinationText(found),
    code: hasBadFinding(found) ? 1 : 0,
  };
}

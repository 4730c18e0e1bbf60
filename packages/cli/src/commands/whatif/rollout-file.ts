/** Reads and validates the rollout request for `whatif rollout`. */
import { rolloutCreateRequestSchema } from '@n3x/core/api/rollout-routes';
import type { RouteBody } from '@n3x/core/api/routes';
import { describeIssues, issueLine } from '@n3x/core/model/issues';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import type { Terminal } from '../../terminal/terminal.ts';
import { readInput } from '../../terminal/text-input.ts';
import { documentsIn, type ParsedObject } from '../collection/documents.ts';

/**
 * Validates a rollout request, and fills in its defaults. Throws `UsageError` with the location of the first problem.
 */
export function checkedRollout({ value, place }: ParsedObject): RouteBody<'createRollout'> {
  const { data, error } = rolloutCreateRequestSchema.safeParse(value);
  if (error !== undefined) {
    const first = describeIssues(error, rolloutCreateRequestSchema, value).slice(0, 1);
    throw new UsageError(`${place(first[0]?.steps)}: ${issueLine(first)}`);
  }
  // A reboot takes no flake, and every other rollout needs one.
  if ((data.flake === undefined) === (data.action === 'reboot')) return data;
  throw new UsageError(`${place()}: a rollout needs either "flake: REF" or "action: reboot"`);
}

/** Reads YAML or JSON. Throws `UsageError` with file and line. */
export async function readRollout(terminal: Terminal, file: string): Promise<RouteBody<'createRollout'>> {
  const [found, other] = documentsIn(file, await readInput(terminal, file));
  if (found !== undefined && other === undefined) return checkedRollout(found);
  throw new UsageError(`${other?.place() ?? file}: the file must describe exactly one rollout`);
}

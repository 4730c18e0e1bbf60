/** Explains why `vm create` conflicts with an existing VM of the same name, in terms of flags instead of API fields. */
import type { VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { flagOf } from '../../sdk/requests/vm-request.ts';

/** A field in which the existing VM differs from the request. */
interface Difference {
  readonly path: string;
  readonly old: unknown;
  readonly new: unknown;
}

/** Returns the differing fields that n3xd reported in the error. Empty for other errors. */
function fieldsOf(error: unknown): readonly Difference[] {
  const fields: unknown = error instanceof N3xError ? error.details?.['fields'] : undefined;
  return Array.isArray(fields) ? fields : [];
}

function isScalar(value: unknown): value is string | number | boolean {
  return ['string', 'number', 'boolean'].includes(typeof value);
}

/**
 * Describes the differences with one phrase for each flag. Values are shown only if a flag has a single, scalar
 * difference.
 */
function describeDifferences(fields: readonly Difference[]): string {
  const differences = new Map<string, string>();
  for (const { path, old, new: asked } of fields) {
    const [flag = path] = flagOf(['spec', ...path.split('.')]).split(',');
    const showsValues = isScalar(old) && isScalar(asked) && !differences.has(flag);
    differences.set(flag, showsValues ? `${flag} is ${old}, asked for ${asked}` : `${flag} differs`);
  }
  return [...differences.values()].join('; ');
}

/**
 * Rewords n3xd's refusal to create a different VM with the name of `vm`, in terms of flags. Returns other errors
 * unchanged.
 */
export function nameTaken(error: unknown, vm: VmView): unknown {
  const fields = fieldsOf(error);
  if (!(error instanceof N3xError) || fields.length === 0) return error;
  const { name, memberOf } = vm;
  const updateTarget = memberOf === undefined ? name : memberOf.set;
  const belongs = memberOf === undefined ? '' : ` It belongs to the set ${updateTarget}.`;
  const message = `VM ${name} exists with other settings: ${describeDifferences(fields)}.${belongs} Change it with \`n3xctl vm update ${updateTarget}\`, or choose another name`;
  return new N3xError(ERROR_CODES.conflict, message, { details: error.details ?? {} });
}

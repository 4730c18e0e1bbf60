/** Validates a policy before it is stored. */
import type { DetailedError } from '@cedar-policy/cedar-wasm/nodejs';
import { cedarSchema } from '@n3x/core/access/cedar-text';
import { N3xError } from '@n3x/core/base/errors';
import { validateInThread } from './cedar-module.ts';

/** Maximum number of open brackets, and of operators of one statement. Cedar's stack overflows at some 150 levels. */
const DEPTH_MAX = 16;
const OPERATORS_MAX = 64;

function isTooComplex(text: string): boolean {
  const code = text.replace(/"(?:[^"\\]|\\.)*"|\/\/.*/g, '');
  let depth = 0;
  for (const character of code) {
    if ('([{'.includes(character) && ++depth > DEPTH_MAX) return true;
    if (')]}'.includes(character)) depth--;
  }
  const operators = /&&|\|\||[-+*.!]|\b(?:if|when|unless)\b/g;
  return code.split(';').some((statement) => (statement.match(operators)?.length ?? 0) > OPERATORS_MAX);
}

/** Formats an error of Cedar as one line, with its line and column in `text` if it has them. */
function describe(text: string, { message, help, sourceLocations }: DetailedError): string {
  const [place] = sourceLocations ?? [];
  const what = message.replace(/^(?:failed to parse policies from string: |for policy `\w+`, )/, '');
  const words = [what, help ?? place?.label ?? ''].filter((one) => one !== '').join(': ');
  const line = words.replace(/\s+/g, ' ').slice(0, 300);
  if (place === undefined) return line;
  // Cedar counts bytes.
  const before = Buffer.from(text).subarray(0, place.start).toString().split('\n');
  return `line ${before.length}, column ${(before.at(-1)?.length ?? 0) + 1}: ${line}`;
}

function sourceRangeLength({ sourceLocations }: DetailedError): number {
  const [place] = sourceLocations ?? [];
  return place === undefined ? Number.MAX_SAFE_INTEGER : place.end - place.start;
}

async function problemOf(text: string, signal?: AbortSignal): Promise<string | undefined> {
  if (isTooComplex(text)) {
    return `a statement has more than ${DEPTH_MAX} levels or ${OPERATORS_MAX} operators: split it, or use a set`;
  }
  const { validation: answer, parts } = await validateInThread(cedarSchema(), text, signal);
  // Warnings count too: a `forbid` that can never apply protects nothing.
  const errors =
    answer.type === 'failure'
      ? answer.errors
      : [...answer.validationErrors, ...answer.validationWarnings].map((one) => one.error);
  // One mistake causes several errors. The error with the shortest source range is the most exact.
  const [error] = errors.toSorted((a, b) => sourceRangeLength(a) - sourceRangeLength(b));
  if (error !== undefined) return describe(text, error);
  return parts.type === 'success' && parts.policies.length > 0 ? undefined : 'it has no `permit` or `forbid`';
}

/** Rejects with `N3X_INVALID`, with line and column, unless the text fits the schema. See also {@link validateInThread}. */
export async function checkPolicy(name: string, text: string, signal?: AbortSignal): Promise<void> {
  let problem: string | undefined;
  try {
    problem = await problemOf(text, signal);
  } catch (cause) {
    // These two errors mean that Cedar's stack has overflowed, or its WebAssembly has crashed.
    if (!(cause instanceof RangeError) && !(cause instanceof Error && cause.name === 'RuntimeError')) throw cause;
    problem = 'it is too complex for Cedar: split it';
  }
  if (problem !== undefined) throw new N3xError('N3X_INVALID', `policy ${name}: ${problem}`, { details: { name } });
}

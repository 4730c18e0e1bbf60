/** Verbs for several VMs. If one VM fails, the others are still changed. */
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { Interrupted, reportJson, reportOf, reportText } from '../output/error-report.ts';
import { ExitWith } from '../output/exit-codes.ts';

/** The result for one VM. */
export interface Outcome {
  readonly name: string;
  /** The result for JSON and YAML output. */
  readonly value: object;
  /** One line for people. */
  readonly text: string;
}

/** Sends the request for one VM. It resolves to a function that waits for the result, if the user asked to wait. */
export type Request = (name: string) => Promise<() => Promise<Outcome>>;

/** Errors that concern one VM only. After any other, the next VM would fail in the same way. */
export function concernsOneVm(error: unknown): error is N3xError {
  return error instanceof N3xError && !(error instanceof Interrupted) && error.code !== ERROR_CODES.noQuorum;
}

/**
 * Sends all requests, then waits for one VM after the other, and reports each. JSON and YAML are the value of a single VM, or
 * `{"items": [...]}` of several. Ends with the highest exit code of the failures.
 */
export async function forEachVm(context: Context, requestedNames: readonly string[], request: Request): Promise<void> {
  const names = [...new Set(requestedNames)];
  const [first = ''] = names;
  if (names.length <= 1) {
    const outcome = await (await request(first))();
    return await context.show(outcome.value, { names: [outcome.name], text: () => outcome.text });
  }
  let exitCode = 0;
  const attempt = async <T>(work: () => Promise<T>): Promise<T | undefined> => {
    try {
      return await work();
    } catch (error) {
      if (!concernsOneVm(error)) throw error;
      const report = reportOf(error);
      context.terminal.stderr.write(context.options.output === 'json' ? reportJson(report) : reportText(report));
      exitCode = Math.max(exitCode, report.exitCode);
      return undefined;
    }
  };
  const waits: (() => Promise<Outcome>)[] = [];
  for (const name of names) {
    const wait = await attempt(() => request(name));
    if (wait !== undefined) waits.push(wait);
  }
  const items: object[] = [];
  for (const wait of waits) {
    const outcome = await attempt(wait);
    if (outcome === undefined) continue;
    items.push(outcome.value);
    if (!context.structured) context.write(context.quiet ? `${outcome.name}\n` : outcome.text);
  }
  if (context.structured) await context.showStructured({ items });
  if (exitCode !== 0) throw new ExitWith(exitCode);
}

/** Asks before an irreversible change. */
import { createInterface } from 'node:readline/promises';
import type { Readable, Writable } from 'node:stream';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';

/** What a command may write to and read from. */
export interface Console {
  readonly stdin: Readable & { readonly isTTY?: boolean };
  readonly stdout: Writable & { readonly isTTY?: boolean };
  readonly stderr: Writable;
}

/** Consent given on the command line. */
export interface ConsentFlags {
  readonly yes?: true;
  /** The expected cluster, by its id or at least the first eight digits of it. */
  readonly clusterId?: string;
}

/** What is about to change. */
export interface Subject {
  readonly kind: 'cluster' | 'host';
  readonly name: string;
  readonly clusterId: string;
}

/** Throws `N3X_INVALID` if the user expects another cluster. */
export function requireCluster({ clusterId: expected }: ConsentFlags, clusterId: string): void {
  if (expected === undefined || (expected.length >= 8 && clusterId.startsWith(expected))) return;
  throw new N3xError(ERROR_CODES.invalid, `nothing was changed: this is cluster ${clusterId}, not ${expected}`);
}

/**
 * Resolves when the user agrees, either by typing the name of the subject at a terminal or in advance with `--yes` and
 * `--cluster-id`. Throws `N3X_REFUSED` when the user does not agree, and `N3X_INVALID` without a terminal or when the
 * cluster id differs.
 */
export async function requireConsent(
  console: Console,
  agreed: ConsentFlags,
  { kind, name, clusterId }: Subject,
): Promise<void> {
  requireCluster(agreed, clusterId);
  if (agreed.yes === true && agreed.clusterId !== undefined) return;
  if (agreed.yes === true || console.stdin.isTTY !== true) {
    throw new N3xError(
      ERROR_CODES.invalid,
      `nothing was changed: to confirm without a terminal, add --yes --cluster-id ${clusterId.slice(0, 8)}`,
    );
  }
  const prompt = createInterface({ input: console.stdin, output: console.stdout });
  // A line can arrive together with the end of the input. Resolve one turn after `close`, so that such a line still
  // counts as the answer.
  const inputClosed = new Promise<string>((resolve) => prompt.once('close', () => setImmediate(() => resolve(''))));
  // Ctrl-C and Ctrl-D end the question without an answer, which means no.
  const answer = prompt.question(`\nType the name of the ${kind} (${name}) to continue: `).catch(() => '');
  const reply = await Promise.race([answer, inputClosed]);
  prompt.close();
  if (reply.trim() === name) return;
  throw new N3xError(ERROR_CODES.refused, `nothing was changed: that is not the name of the ${kind}`);
}

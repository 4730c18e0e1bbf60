/** Short runs of every workload. As a program, this prints the hashes of their traces, and runs them in reverse order. */
import { createHash } from 'node:crypto';
import { resolveRequest } from '@n3x/sim/commands/run-options';
import { simulate } from '@n3x/sim/simulator';
import { everyWorkload, type Pair } from './soak.ts';

/** Other pairs than those of the soak test. */
export const PAIRS = everyWorkload(11);

/** What a run printed. */
export interface Trace extends Pair {
  readonly lines: number;
  readonly sha256: string;
  readonly digest: string;
}

/** Runs a pair with a fixed seed. */
export function traceOf(pair: Pair): Trace {
  const options = resolveRequest({ seed: 7, hosts: 3, durationMs: 8_000, ...pair });
  const hash = createHash('sha256');
  let lines = 0;
  const onLine = (line: string): void => {
    hash.update(`${line}\n`);
    lines += 1;
  };
  const { digest } = simulate({ ...options, onLine });
  return { profile: options.profile.name, workload: options.workload.name, lines, sha256: hash.digest('hex'), digest };
}

if (import.meta.main) console.log(JSON.stringify(PAIRS.toReversed().map(traceOf).reverse()));

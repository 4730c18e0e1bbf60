/** Every verb, flag and default in the help of a release means the same today. `make-verbs.ts` records them. */
import { readFileSync } from 'node:fs';
import type { Test } from 'tap';
import * as today from '../../packages/cli/src/program.ts';
import { type ReleasedVerb, runsOf, type Values, valuesOf } from './verbs.ts';

export async function meansTheSame(t: Test, release: string): Promise<void> {
  const lines = readFileSync(new URL(`${release}/verbs.jsonl`, import.meta.url), 'utf8')
    .trimEnd()
    .split('\n');
  for (const released of lines.map((line): ReleasedVerb => JSON.parse(line))) {
    const { least, most, defaults, flags, runs } = released;
    const verb = released.verb || 'version';
    const cases = Object.entries(flags).map(([typed, values]) => [`${least} ${typed}`, values] as const);
    // One assertion covers all lines of a verb, because thousands of assertions take seconds.
    const found: [string, Values][] = [];
    const meant: [string, Values][] = [];
    for (const [rest, values] of [[least, {}], [most, {}], ...cases] as const) {
      const line = `${verb} ${rest}`;
      found.push([line, await valuesOf(today, line)]);
      meant.push([line, { ...defaults, ...values }]);
    }
    t.strictSame(found, meant, `the flags of ${verb}`);
    t.strictSame(await runsOf(today, Object.keys(runs)), runs, `what ${verb} does`);
  }
}

/** Every verb, flag and default of a released n3xctl means the same today. `make-verbs.ts` records them. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import * as today from '../../packages/cli/src/program.ts';
import { type ReleasedVerb, runsOf, type Values, valuesOf } from './verbs.ts';

/** Flags that handlers now read under another name. */
const RENAMED: Record<string, Record<string, string>> = {
  'rollout status': { watch: 'follow' },
  'volume snapshot list': { watch: 'follow' },
  'host orphans clean': { confirm: 'force' },
  'secret recovery-key': { replace: 'force' },
  'secret set': { follow: 'onChange' },
  'secret rotate': { follow: 'onChange' },
};

/** The same for flags that e5356626 still had. */
const RENAMED_LATER: typeof RENAMED = { 'vm create': { replicas: 'count' }, 'vm scale': { replicas: 'count' } };

/** Defaults of `--no-` flags that came after e5356626, and that concern only other flags which came after it. */
const ADDED_LATER: Record<string, Values> = { apply: { guests: true } };

function renamed(values: Values, names: Record<string, string> = {}): Values {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [names[name] ?? name, value]));
}

/** The values that today's handler must get for those of a release before e5356626. */
function expected({ verb, flags, defaults }: ReleasedVerb, given: Values, now: Values): Values {
  // `--publish` also set `forward`, which is the one that handlers read.
  const { publish: _, ...values } = { ...defaults, ...given };
  // It waits only where releases refused: for a running VM, and without a VM.
  if (verb === 'volume create') values['wait'] = true;
  // Only verbs that waited had `--no-wait`, apart from one that always did.
  if (typeof now['wait'] === 'boolean') values['wait'] ??= '--no-wait' in flags || verb === 'rollout plan';
  // Later builds added `--no-ssh`, and moved the default of `events --lines` to the handler: its request shows it.
  if (now['ssh'] === true) values['ssh'] = true;
  if (verb === 'events' && given['lines'] === undefined) delete values['lines'];
  return renamed(values, RENAMED[verb]);
}

/** Releases share most of their lines. */
const parsed = new Map<string, Values>();

/** Adds the test of a release's `verbs.jsonl`. */
export function testVerbs(commit: string): void {
  t.test(`the command lines of ${commit}`, async (t) => {
    const lines = readFileSync(new URL(`${commit}/verbs.jsonl`, import.meta.url), 'utf8')
      .trimEnd()
      .split('\n');
    for (const released of lines.map((line): ReleasedVerb => JSON.parse(line))) {
      const { least, most, flags, runs } = released;
      const verb = released.verb || 'version';
      const cases = Object.entries(flags).map(([typed, values]) => [`${least} ${typed}`, values] as const);
      // One assertion covers all lines of a verb, because thousands of assertions take seconds.
      const found: [string, Values][] = [];
      const meant: [string, Values][] = [];
      for (const [rest, values] of [[least, {}], [most, {}], ...cases] as const) {
        const line = `${verb} ${rest}`;
        const now = parsed.get(line) ?? (await valuesOf(today, line));
        parsed.set(line, now);
        const isEarly = commit === '66b8f75' || commit === 'b6bebde5';
        const wanted = isEarly ? expected(released, values, now) : { ...released.defaults, ...values };
        const updated = { ...renamed(wanted, RENAMED_LATER[verb]), ...ADDED_LATER[verb] };
        found.push([line, now]);
        meant.push([line, isEarly || commit === 'e5356626' ? updated : wanted]);
      }
      t.strictSame(found, meant, `the flags of ${verb}`);
      // Since b6bebde5 it reads the VM first, to name the volumes that go with it.
      if ('vm delete x' in runs) runs['vm delete x'] = 'GET /v1/vms/x?consistency=linearizable';
      t.strictSame(await runsOf(today, Object.keys(runs)), runs, `what ${verb} does`);
    }
  });
}

/**
 * The code knows two command formats: that of the last release, and the next. So a branch or a marker may name only
 * the next one. The types see to that in `inForce` and `since`, and this test in comparisons and constants too.
 * History belongs in the folders `migrations`.
 */
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import t from 'tap';
import { read, sources, withoutComments } from './sources.ts';

const [RELEASED, NEXT] = COMMAND_FORMATS;

/** What must name an older format to agree with the last release, by file. */
const NEEDED: Readonly<Record<string, readonly string[]>> = {
  'packages/core/src/machine/audit-line.ts': ['format !== FIRST_ENTRY_FORMAT'],
  'packages/core/src/machine/relay-mark.ts': ['supportsFormat(facts.commandFormats, RELAY_MARK)'],
};

/** A number, or the name of a constant. */
const VALUE = String.raw`(\d+|COMMAND_FORMATS\[0\]|[A-Z][A-Z\d_]+)(?![\w.[])`;
const COMPARED = String.raw`\s*(?:[<>]=?|[!=]==)\s*`;
const ARGUMENT = String.raw`(?:[^(),]|\([^()]*\))+`;
const MARKERS = [
  String.raw`\b(?:inForce|supportsFormat|hostsWithoutFormat)\(${ARGUMENT},\s*${VALUE}\s*\)`,
  String.raw`(?<![.\w])since\(\s*${VALUE}`,
  String.raw`\bsince: ${VALUE}(?=,\s+needs:)`,
  String.raw`\bconst \w+_SINCE\b[^=]*= ${VALUE}`,
];

/** The numeric constants of some sources, by name. */
function constantsOf(code: string): [string, number][] {
  const found = code.matchAll(/\bconst ([A-Z][A-Z\d_]+)\b[^=\n]*= (\d+)(?: as const)?;/g);
  return [...found].map(([, name = '', value]) => [name, Number(value)]);
}

/** The names that hold a command format in a source: the fields, the variables that are set from them, and `format` where commands or the state are at hand. */
function holdersIn(code: string): string[] {
  const assigned = code.matchAll(/(?:const|let) (\w+|\[[\w, ]+\]) = (?!\w+\()[^;{]*\bcommandFormats?\b[^;{]*;/g);
  const renamed = code.matchAll(/[{,] commandFormat: (\w+)(?: = \d+)?[, ][^;]*= /g);
  const names = [...assigned, ...renamed].flatMap(([, list = '']) => list.match(/\w+/g) ?? []);
  return [
    'commandFormat',
    'commandFormats',
    ...names,
    ...(/\b(?:Proposal|FormatRange|ClusterState|Transaction)\b/.test(code)
      ? [String.raw`(?<!\.)format`, String.raw`proposal\.format`]
      : []),
  ];
}

/** The branches and markers of a source that name a format other than the next. */
function oldFormatsIn(code: string, shared: ReadonlyMap<string, number>): string[] {
  const constants = new Map([...shared, ...constantsOf(code), ['COMMAND_FORMATS[0]', RELEASED]]);
  const holder = String.raw`\b(?:${holdersIn(code).join('|')})\b(?:\[\d\])?`;
  const branches = [
    String.raw`${holder}(?: \?\? \d+\))?${COMPARED}${VALUE}`,
    String.raw`(?<![\w.])${VALUE}${COMPARED}\(?[\w.?#]*${holder}`,
    String.raw`switch \([\w.?#]*${holder}\) \{\s+case ${VALUE}`,
  ];
  return [...MARKERS, ...branches]
    .flatMap((pattern) => [...code.matchAll(new RegExp(pattern, 'g'))])
    .filter(([, value = '']) => {
      const format = /^\d/.test(value) ? Number(value) : constants.get(value);
      // No format has the number 0.
      return format !== undefined && format !== 0 && format !== NEXT;
    })
    .map(([text]) => text);
}

t.test('no branch or marker names a format other than the next', async (t) => {
  const codes = sources()
    .filter((path) => path.startsWith('packages/') && !/\.test\.ts$/.test(path))
    .map((path) => [path, withoutComments(read(path))] as const);
  const exported = codes.flatMap(([, code]) => code.match(/^export const [A-Z].*$/gm) ?? []);
  const shared = new Map(constantsOf(exported.join('\n')));
  const found = codes
    .filter(([path]) => !path.includes('/migrations/'))
    .map(([path, code]) => [path, oldFormatsIn(code, shared)] as const)
    .filter(([, texts]) => texts.length > 0);
  t.strictSame(Object.fromEntries(found), NEEDED, 'fold it: see "After a release" in CONTRIBUTING.md');
});

t.test('each way to name one is found', async (t) => {
  const ways = (format: number) => [
    `if (inForce(call.stateNow(), ${format})) run();`,
    `const LIMIT = ${format}; if (inForce(state, LIMIT)) run();`,
    `mtu: since(${format}, 'omit', z.int().optional()),`,
    `vmPoke: { since: ${format}, needs: 'write', apply },`,
    `export const POKES_SINCE = ${format};`,
    `if (cluster.commandFormat >= ${format}) run();`,
    `if (${format} > state.cluster?.commandFormat) run();`,
    'if ((state.cluster?.commandFormat ?? 0) < ELSEWHERE) run();',
    `if ((host.facts?.commandFormats[1] ?? 0) < ${format}) run();`,
    `const known = cluster.commandFormat; if (known === ${format}) run();`,
    `const { commandFormat: known } = cluster; if (known === ${format}) run();`,
    `const [, newest] = facts.commandFormats; if (newest <= ${format}) run();`,
    `function check({ format }: Proposal) { return format < ${format}; }`,
    `if (supportsFormat(facts.commandFormats, ${format})) run();`,
    `switch (cluster.commandFormat) { case ${format}: run(); }`,
  ];
  for (const format of [RELEASED - 1, RELEASED, NEXT]) {
    for (const code of ways(format))
      t.equal(oldFormatsIn(code, new Map([['ELSEWHERE', format]])).length, format === NEXT ? 0 : 1, code);
  }
  t.equal(oldFormatsIn('if (cluster.commandFormat > COMMAND_FORMATS[0]) run();', new Map()).length, 1);
});

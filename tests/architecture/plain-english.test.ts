/**
 * Keeps texts in plain English: counts constructions that make a reader stop, for each 1,000 words of each group of texts.
 *
 * A hit is a place to look at. Rewrite its whole sentence, with the subject and the verb first. After that lower the limit
 * of its group to just above the new rate, which this test prints. Never raise one. A group with a limit of 0 fails and
 * lists all its places.
 */
import t from 'tap';
import { countWords, markdownPassages, type Passage, sourcePassages } from './prose.ts';
import { allFiles, read } from './sources.ts';

/** Most constructions for each 1,000 words. */
const LIMITS = {
  'documentation for users': 0.2,
  'other documentation': 1,
  'help and messages of n3xctl': 0.4,
  'other comments and messages': 1.4,
};
type Group = keyof typeof LIMITS;

const VERB =
  '(?:is|are|was|were|has|had|does|did|may|can|cannot|could|must|will|would|should|comes?|goes|runs?|wants?|holds?|leads?|asks?|hears?|knows?|depends?|follows?|fails?|fits?|stays?|belongs?|happens?|needs?|gets?|takes?|begins?|ends?|votes?|looks?|makes?|reads?|writes?)';

const CONSTRUCTIONS: readonly RegExp[] = [
  // A clause with a bare "what" or "who" as its subject: name the thing. Questions may have one.
  new RegExp(
    `(?:(?:^|[.;:(] )(?:who|whoever|what|whatever)|, (?:and |or |but )?(?:whoever|what|whatever)) ${VERB}\\b(?![^.;]*\\?)`,
    'gi',
  ),
  // "Those that" and "that of": name the thing.
  /\b(?:those (?:that|which|who|of|whose)|the ones? that|that of)\b/gi,
  // Must, should or will.
  /\b(?:is|are|was|were) (?:not )?to be\b/gi,
  /\bshall\b/gi,
  // Bookish adverbs: again, permanently, immediately, otherwise, so.
  /\b(?:anew|anyhow|at once|for good|for want of|in vain|all the same|lest|forthwith|hitherto|whence|henceforth|(?:there|here|where)(?:by|of|upon|in|with))\b/gi,
];

/** Documentation of the project itself. All other texts are for users. */
const FOR_DEVELOPERS =
  /^(?:packages|tests)\/|^CONTRIBUTING|^docs\/(?:internals\/(?!tested|evaluation)|reference\/measurements\.md$)/;

function passagesByGroup(): Map<Group, (Passage & { path: string })[]> {
  const groups = new Map<Group, (Passage & { path: string })[]>();
  for (const path of allFiles()) {
    const isMarkdown = path.endsWith('.md');
    if (!isMarkdown && !(/^packages\/.*\.ts$/.test(path) && !path.endsWith('.test.ts'))) continue;
    for (const passage of isMarkdown ? markdownPassages(read(path)) : sourcePassages(read(path))) {
      const group = groupOf(path, passage);
      const passages = groups.get(group);
      if (passages === undefined) groups.set(group, [{ ...passage, path }]);
      else passages.push({ ...passage, path });
    }
  }
  return groups;
}

function groupOf(path: string, { kind }: Passage): Group {
  if (kind === 'text') return FOR_DEVELOPERS.test(path) ? 'other documentation' : 'documentation for users';
  const isForUsers = path.startsWith('packages/cli/') && kind === 'message';
  return isForUsers ? 'help and messages of n3xctl' : 'other comments and messages';
}

function constructionsIn(text: string): string[] {
  return CONSTRUCTIONS.flatMap((pattern) => [...text.matchAll(pattern)].map(([found]) => found));
}

t.test('only prose is looked at, and each construction is found in it', async (t) => {
  const source = [
    '/** Who asks is answered. */',
    "const key = 'shall';",
    'const half = 4 / 2; // It shall',
    '// be built anew.',
    `const message = \`the host \${name('at once')} is to be removed\`;`,
    'const pattern = /who is "shall/;',
  ].join('\n');
  t.same(
    sourcePassages(source).map(({ kind, line, text }) => [kind, line, text]),
    [
      ['comment', 1, 'Who asks is answered.'],
      ['comment', 3, 'It shall be built anew.'],
      ['message', 5, 'the host … is to be removed'],
    ],
  );
  const markdown =
    '# What is it\n\nIt is that of\na host. `shall`\n\n```\nshall\n```\n| What is it? | those that are |\n';
  t.same(
    markdownPassages(markdown).map(({ line, text }) => [line, text, constructionsIn(text).length]),
    [
      [3, 'It is that of a host. …', 1],
      [9, 'What is it?', 0],
      [9, 'those that are', 1],
    ],
  );
  t.same(
    sourcePassages(source).map(({ text }) => constructionsIn(text).length),
    [1, 2, 1],
  );
});

t.test('no group of texts goes beyond its limit', async (t) => {
  const groups = passagesByGroup();
  for (const [group, limit] of Object.entries(LIMITS)) {
    const passages = groups.get(group as Group) ?? [];
    const words = passages.reduce((sum, { text }) => sum + countWords(text), 0);
    const places = passages.flatMap(({ path, line, text }) =>
      constructionsIn(text).map((found) => `${path}:${line}: ${found}`),
    );
    const rate = (places.length * 1_000) / words;
    t.ok(words > 1_000, `${group}: there is prose`);
    t.comment(`${group}: ${rate.toFixed(2)} for each 1,000 words (${places.length} in ${words}), limit ${limit}`);
    t.ok(rate <= limit, `${group}: at most ${limit} for each 1,000 words`, { rate, places });
  }
});

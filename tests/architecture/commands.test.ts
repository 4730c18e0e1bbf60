/** Every command of n3xctl that a message, an alert, the web page or a document names is in the tree. */
import t from 'tap';
import { commandTree } from '../../packages/cli/src/testing/tree.ts';
import { commandNamed } from '../../packages/cli/src/verbs/spellings.ts';
import { declarationOf } from '../../packages/cli/src/verbs/verb.ts';
import { allFiles, read } from './sources.ts';

const PROGRAM = commandTree();
/** A command in quotes, in the web page's `ctl`, or at the start of a line in a block of code. */
const QUOTED = /(?:[`"']n3xctl |\bctl\(')([a-z][^`"'#|;&$(),\n]*)/g;
const IN_BLOCK = /^(?:\$ |sudo )?\s*n3xctl ([a-z][^"'#|;&$()\n]*)/gm;

/** Refusals of the state machine are part of the replicated state, so they keep the words of their release. */
const MAY_BE_OLD = /^packages\/core\/src\/machine\/|^CHANGELOG\.md$/;

function problemOf(line: string, mayBeOld: boolean): string | undefined {
  const [words = ''] = line.split(/ -- /);
  let command = PROGRAM;
  for (const word of words.trim().split(/\s+/)) {
    const next = commandNamed(command, word);
    const isNoun = declarationOf(command) === undefined;
    if (next === undefined && isNoun && /^[a-z-]+$/.test(word) && word[0] !== '-') return `no command ${word}`;
    if (next === undefined) break;
    if (next.name() !== word && !mayBeOld) return `write ${next.name()} for ${word}`;
    command = next;
  }
  const verb = command.commands.find((one) => declarationOf(one)?.isDefault) ?? command;
  if (declarationOf(verb) === undefined || verb.name() === 'help' || mayBeOld) return undefined;
  const flags = [...verb.options, ...PROGRAM.options].filter(({ hidden }) => !hidden).map(({ long }) => long);
  const unknown = words.match(/(?<= )--[a-z\d-]+/g)?.find((flag) => flag !== '--help' && !flags.includes(flag));
  return unknown && `no preferred flag ${unknown}`;
}

t.test('commands in sources and documents exist, in their preferred spelling', async (t) => {
  const problems: string[] = [];
  let count = 0;
  for (const path of allFiles().filter((one) => /\.(ts|md|ya?ml|json|nix|sh)$/.test(one))) {
    if (/^\.|^tests\/|\.test\.ts$/.test(path)) continue;
    const text = read(path);
    const blocks = path.endsWith('.md') ? (text.match(/^```.*?^```/gms) ?? []).join('\n') : '';
    for (const [, line = ''] of [...text.matchAll(QUOTED), ...blocks.matchAll(IN_BLOCK)]) {
      const problem = problemOf(line, MAY_BE_OLD.test(path));
      if (problem !== undefined) problems.push(`${path}: n3xctl ${line}: ${problem}`);
      count++;
    }
  }
  t.ok(count > 500, `${count} commands were found`);
  t.same(problems, []);
});

/** Every verb has examples, and each runs as far as a command line can without n3xd. */
import t from 'tap';
import { scratchDirectory } from '../testing/api-double.ts';
import { runCli } from '../testing/run-cli.ts';
import { allVerbs, runExample, writeExampleFiles } from '../testing/tree.ts';

/** The exit code without an n3xd. Verbs that need none end with another one. */
const UNREACHABLE = 8;
const WITHOUT_N3XD: Readonly<Record<string, number>> = {
  version: 0,
  completion: 0,
  help: 0,
  manual: 0,
  'context list': 0,
  'tofu install': 0,
  // Only tofu starts it.
  'tofu serve': 2,
  // There is no such context, invitation or login.
  ...Object.fromEntries(['use', 'show', 'set', 'rename', 'delete'].map((verb) => [`context ${verb}`, 3])),
  login: 2,
  logout: 2,
  // There is no such file.
  'cluster verify-backup': 2,
  'host deploy': 2,
  'vm import': 2,
};

t.test('the examples of every verb are right', async (t) => {
  const cwd = scratchDirectory(t);
  writeExampleFiles(cwd);
  for (const { path, examples } of allVerbs()) {
    const help = await runCli([...path.split(' '), '--help']);
    for (const line of examples) {
      t.ok(help.stdout.includes(`\n  ${line}\n`), `${line}: is in the help`);
      t.ok(`${line} `.startsWith(`n3xctl ${path} `), `${line}: is of this verb`);
      const { code, stderr } = await runExample(cwd, line);
      t.equal(code, WITHOUT_N3XD[path] ?? UNREACHABLE, `${line}: ${stderr}`);
    }
  }
});

/** Every verb has examples, and each runs as far as a command line can without n3xd. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import type { Command } from 'commander';
import t from 'tap';
import { buildProgram } from '../program.ts';
import { scratchDirectory } from '../testing/api-double.ts';
import { runCli } from '../testing/run-cli.ts';
import { TOKEN } from '../testing/token.ts';

/** The exit code without an n3xd. Verbs that need none end with another one. */
const UNREACHABLE = 8;
const WITHOUT_N3XD: Readonly<Record<string, number>> = {
  version: 0,
  completion: 0,
  help: 0,
  manual: 0,
  'context list': 0,
  // There is no such context, invitation or login.
  ...Object.fromEntries(['use', 'show', 'set', 'rename', 'remove'].map((verb) => [`context ${verb}`, 3])),
  login: 2,
  logout: 2,
  // There is no such file.
  'cluster verify-backup': 2,
  'vm import': 2,
};

/** Verbs with the words that lead to them. */
function verbs(command: Command, path: readonly string[] = []): (readonly string[])[] {
  const own = command.commands.filter((one) => !one.name().startsWith('__'));
  return [
    ...(path.length > 0 && command.registeredArguments !== undefined && !isNoun(command) ? [path] : []),
    ...own.flatMap((one) => verbs(one, [...path, one.name()])),
  ];
}

/** `host orphans` is a verb and has another one below it. */
function isNoun(command: Command): boolean {
  return command.commands.length > 0 && command.registeredArguments.length === 0 && command.options.length === 0;
}

/** The words of a command line as a shell would split them, without a redirection. */
function words(line: string): string[] {
  const [before = ''] = line.split(/ [<>] /);
  return [...before.matchAll(/"([^"]*)"|(\S+)/g)].map(([, quoted, plain]) => quoted ?? plain ?? '');
}

const surroundings = () => ({
  ...{ stdout: new PassThrough(), stderr: new PassThrough(), stdin: new PassThrough(), env: {}, cwd: '/' },
  ...{ startedAtMs: 0, interrupted: new AbortController().signal },
});

t.test('the examples of every verb are right', async (t) => {
  const cwd = scratchDirectory(t);
  mkdirSync(join(cwd, 'home'));
  mkdirSync(join(cwd, 'site'));
  mkdirSync(join(cwd, 'cluster'));
  writeFileSync(join(cwd, 'cluster/all.yaml'), 'collection: shop\n');
  writeFileSync(join(cwd, 'postgres.nix'), '{ }\n');
  writeFileSync(join(cwd, 'rules.cedar'), 'permit(principal, action, resource);\n');
  writeFileSync(join(cwd, 'project.json'), '{"name": "shop"}\n');
  const program = buildProgram(surroundings());
  for (const path of verbs(program)) {
    const help = await runCli([...path, '--help']);
    const [, text = ''] = help.stdout.split('\nExamples:\n');
    const lines = text.split('\n').filter((line) => line.startsWith('  n3xctl '));
    t.ok(lines.length > 0, `${path.join(' ')} has an example`);
    for (const line of lines) {
      const args = words(line.trim()).slice(1);
      t.same(args.slice(0, path.length), path, `${line}: is of this verb`);
      const stdin = new PassThrough();
      stdin.end(`${TOKEN}\n`);
      const given = args.map((word) => (word === 'TOKEN' ? TOKEN : word));
      const options = {
        cwd,
        stdin,
        // This PATH has no ssh, so no example leaves the machine.
        env: { PATH: cwd, HOME: join(cwd, 'home'), N3X_SOCKET: join(cwd, 'none.sock'), EDITOR: 'true' },
      };
      const { code, stderr } = await runCli(given, options);
      t.equal(code, WITHOUT_N3XD[path.join(' ')] ?? UNREACHABLE, `${line.trim()}: ${stderr}`);
    }
  }
});

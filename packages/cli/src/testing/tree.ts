/** The tree of verbs, for tests that go through all of it. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import type { Command } from 'commander';
import { buildProgram } from '../program.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { declarationOf } from '../verbs/verb.ts';
import { type CliResult, runCli } from './run-cli.ts';
import { TOKEN } from './token.ts';

/** A terminal that nobody reads. */
export function unreadTerminal(): Terminal {
  const streams = { stdout: new PassThrough(), stderr: new PassThrough(), stdin: new PassThrough() };
  return { ...streams, env: {}, cwd: '/', startedAtMs: 0, interrupted: new AbortController().signal };
}

/** The whole tree, on such a terminal. */
export function commandTree(): Command {
  return buildProgram(unreadTerminal());
}

/** A verb: the words that lead to it, its command, and its declaration. */
export type FoundVerb = { readonly path: string; readonly command: Command } & NonNullable<
  ReturnType<typeof declarationOf>
>;

/** All verbs below a command. */
export function allVerbs(parent = commandTree(), above = ''): FoundVerb[] {
  return parent.commands.flatMap((command) => {
    const path = `${above}${command.name()}`;
    const declared = declarationOf(command);
    return [...(declared === undefined ? [] : [{ ...declared, path, command }]), ...allVerbs(command, `${path} `)];
  });
}

/** Writes the files that examples name into an empty directory. */
export function writeExampleFiles(cwd: string): void {
  for (const folder of ['home', 'site', 'cluster']) mkdirSync(join(cwd, folder));
  writeFileSync(join(cwd, 'cluster/all.yaml'), 'collection: shop\n');
  writeFileSync(join(cwd, 'allowed_signers'), 'me@example.org ssh-ed25519 AAAA\n');
  writeFileSync(join(cwd, 'id_backup'), 'a private key\n');
  writeFileSync(join(cwd, 'known_hosts'), 'vault.example.org ssh-ed25519 AAAA\n');
  writeFileSync(join(cwd, 's3.env'), 'AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=key\n');
  writeFileSync(join(cwd, 'postgres.nix'), '{ }\n');
  writeFileSync(join(cwd, 'rules.cedar'), 'permit(principal, action, resource);\n');
  writeFileSync(join(cwd, 'project.json'), '{"name": "shop"}\n');
}

/** Runs an example there without n3xd. The line is split as a shell would, and a redirection is left out. */
export function runExample(cwd: string, line: string): Promise<CliResult> {
  const [before = ''] = line.split(/ [<>] /);
  const words = [...before.matchAll(/"([^"]*)"|(\S+)/g)].map(
    ([word, quoted]) => quoted ?? (word === 'TOKEN' ? TOKEN : word),
  );
  // This PATH has no ssh, so no example leaves the machine.
  const env = { PATH: cwd, HOME: join(cwd, 'home'), N3X_SOCKET: join(cwd, 'none.sock'), EDITOR: 'true' };
  return runCli(words.slice(1), { cwd, stdin: new PassThrough().end(`${TOKEN}\n`), env });
}

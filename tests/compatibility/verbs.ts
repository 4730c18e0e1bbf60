/** Asks a build of n3xctl what it makes of command lines. The same code records a released build and checks today's. */
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { TOKEN } from '../../packages/cli/src/testing/token.ts';

/** The module `program.ts` of a build. */
export type Build = typeof import('../../packages/cli/src/program.ts');
/** Values of flags, by the names under which handlers read them. */
export type Values = Record<string, unknown>;

/** One line of `verbs.jsonl`. */
export interface ReleasedVerb {
  /** Empty for the flags of every command. */
  readonly verb: string;
  /** The least that must follow the verb, and the most arguments that may. */
  readonly least: string;
  readonly most: string;
  readonly defaults: Values;
  /** Each spelling and choice of each flag, with the values that it changes. */
  readonly flags: Record<string, Values>;
  /** Whole command lines, each with its first request, or else with its exit code. */
  readonly runs: Record<string, string>;
}

/** The surroundings of a run. */
export function terminal(cwd = '/', env: Record<string, string> = {}) {
  const streams = { stdout: new PassThrough().resume(), stderr: new PassThrough().resume() };
  const stdin = new PassThrough().end(`${TOKEN}\n`);
  return { ...streams, stdin, env, cwd, startedAtMs: performance.now(), interrupted: new AbortController().signal };
}

/** The words of a command line. Double quotes keep a word with spaces together. */
export function words(line: string): string[] {
  return [...line.matchAll(/"([^"]*)"|(\S+)/g)].map(([word, quoted]) => quoted ?? (word === 'TOKEN' ? TOKEN : word));
}

/** The values that the handler of a command line would get. It does not run. Rejects if the line is refused. */
export async function valuesOf(build: Build, line: string): Promise<Values> {
  const stop = new Error('parsed');
  let values: Values = {};
  const program = build.buildProgram(terminal(), words(line)).hook('preAction', (_, verb) => {
    values = verb.optsWithGlobals();
    throw stop;
  });
  await program.parseAsync(words(line), { from: 'user' }).catch((error: unknown) => {
    if (error !== stop) throw new Error(`${line}: ${String(error)}`);
  });
  return values;
}

const FILES = {
  'cluster/all.yaml': 'collection: shop\n',
  'site/index.html': '',
  'postgres.nix': '{ }\n',
  'rules.cedar': 'permit(principal, action, resource);\n',
  'project.json': '{"name": "shop"}\n',
};

/** Runs each line against a socket that refuses everything. Gives the first request of each, or else its exit code. */
export async function runsOf(build: Build, lines: readonly string[]): Promise<Record<string, string>> {
  const cwd = mkdtempSync(join(tmpdir(), 'n3x-verbs-'));
  for (const folder of ['cluster', 'site']) mkdirSync(join(cwd, folder));
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(cwd, name), text);
  const requests: string[] = [];
  const server = createServer((request, response) => {
    requests.push(`${request.method} ${request.url?.replace(/\d{13}/g, 'TIME')}`);
    response.writeHead(403, { 'content-type': 'application/json', connection: 'close' });
    response.end(JSON.stringify({ error: { code: 'N3X_REFUSED', message: 'refused' } }));
  });
  // This PATH has no ssh, so no line leaves the machine.
  const env = { PATH: cwd, HOME: cwd, N3X_SOCKET: join(cwd, 'n3xd.sock'), EDITOR: 'true' };
  await once(server.listen(env.N3X_SOCKET), 'listening');
  const runs: Record<string, string> = {};
  try {
    for (const line of lines) {
      const code = await build.run(words(line), terminal(cwd, env));
      // These verbs read the start order of several VMs first, and go on without it if that is refused.
      if (/^vm (start|stop|delete) /.test(line) && requests[0] === 'GET /v1/vms') requests.shift();
      runs[line] = requests.splice(0).sort()[0] ?? `exit ${code}`;
    }
    return runs;
  } finally {
    server.close();
    rmSync(cwd, { recursive: true });
  }
}

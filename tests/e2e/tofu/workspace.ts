/** A directory in which the real tofu runs, with its own home and the provider of this build. */
import { mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { testPort } from '@n3x/agent/transport/test-port';
import { runCli } from '@n3x/cli/testing/run-cli';
import type { Whoami } from '@n3x/core/api/user-schemas';
import { shellWord } from '@n3x/core/base/shell-word';
import { type Cluster, outputOf, type Run, run, until } from '../cluster.ts';
import { Session } from '../session.ts';
import { TOFU } from './program.ts';

const N3XCTL = join(import.meta.dirname, '../../../packages/cli/bin/n3xctl.mjs');
/** Time limit of one command, in ms. */
export const COMMAND_MS = 300_000;
/** The block that names the provider. */
export const HEAD = 'terraform {\n required_providers {\n n3x = { source = "n3x.internal/n3x/n3x" }\n }\n}\n';

type Variables = Record<string, string>;

/** A configuration with VMs that need no host. */
export function stoppedVms(prefix: string, count: number): string {
  return `${HEAD}resource "n3x_vm" "all" {
    count = ${count}
    name  = "${prefix}-\${count.index}"
    power = "stopped"
    spec {
      source { kind = "inline" }
    }
  }\n`;
}

/** Forms the cluster with the remote API. Returns the variables of an admin, with the leader as the first URL. */
export async function formRemote(cluster: Cluster): Promise<Variables> {
  for (const host of cluster.hosts) {
    host.api = `listen = ["127.0.0.1:${await testPort()}"]`;
    await host.configure();
  }
  await cluster.form();
  const leader = await cluster.leader();
  const endpoints = await until('all hosts listen', 60_000, async () => {
    const found = (await leader.json<Whoami>(['whoami'])).cluster.endpoints;
    return found.length === cluster.hosts.length && found;
  });
  endpoints.sort((a, b) => Number(b.host === leader.name) - Number(a.host === leader.name));
  const { token } = await leader.json<{ token: string }>(['key', 'create', 'tofu', '--role', 'admin', '--cluster']);
  return {
    N3X_URL: endpoints.flatMap(({ urls }) => urls).join(),
    N3X_PIN: endpoints.flatMap(({ pins }) => pins).join(),
    N3X_TOKEN: token,
  };
}

/** One configuration with its state. */
export class Workspace {
  readonly directory: string;
  /** The variables of all later commands. They get no others. */
  readonly env: Variables;

  private constructor(directory: string, env: Variables) {
    this.directory = directory;
    this.env = { ...env, HOME: directory, TMPDIR: tmpdir(), PATH: `${directory}:${process.env['PATH']}` };
  }

  /** Installs the provider and runs `tofu init`, in a new directory below `parent`. */
  static async create(parent: string, env: Variables, configuration: string, n3xctl = N3XCTL): Promise<Workspace> {
    const workspace = new Workspace(await mkdtemp(join(parent, 'tofu-')), env);
    const script = `#!/bin/sh\nexec ${shellWord(process.execPath)} ${shellWord(n3xctl)} "$@"\n`;
    await writeFile(join(workspace.directory, 'n3xctl'), script, { mode: 0o755 });
    await workspace.write('main.tf', configuration);
    await outputOf('n3xctl tofu install', runCli(['tofu', 'install'], { env: workspace.env }));
    await workspace.ok('init');
    return workspace;
  }

  write(name: string, text: string): Promise<void> {
    return writeFile(join(this.directory, name), text);
  }

  read(name: string): Promise<string> {
    return readFile(join(this.directory, name), 'utf8');
  }

  #words(line: string, env: Variables): string[] {
    const [verb = '', ...rest] = line.split(' ');
    const variables = Object.entries({ ...this.env, ...env }).map((pair) => pair.join('='));
    const consent = verb === 'apply' || verb === 'destroy' ? ['-auto-approve'] : [];
    return ['-i', ...variables, TOFU, `-chdir=${this.directory}`, verb, '-no-color', ...consent, ...rest];
  }

  /** Runs tofu, which asks for no consent. */
  run(line: string, env: Variables = {}): Promise<Run> {
    return run('env', this.#words(line, env), { timeoutMs: COMMAND_MS });
  }

  /** The output of tofu. Throws when it fails. */
  ok(line: string, env: Variables = {}): Promise<string> {
    return outputOf(`tofu ${line}`, this.run(line, env));
  }

  /** Starts tofu without waiting. */
  start(line: string): Session {
    return new Session('env', this.#words(line, {}));
  }
}

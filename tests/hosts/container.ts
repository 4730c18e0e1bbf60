/** A host as a container of systemd-nspawn. Its kernel is this machine's, and its root a directory here. */
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ask } from '../lab/ask.ts';
import { groupFolders, processesOf } from './control-group.ts';
import { CHECKOUT, type Files, SEARCH_PATH } from './host-root.ts';
import type { Command, MadeOf, Place } from './made-of.ts';

const SCRIPT = fileURLToPath(new URL('host.sh', import.meta.url));

export class Container implements MadeOf {
  readonly #name: string;
  readonly #root: string;
  readonly #group: string;

  constructor(name: string, place: Place) {
    this.#name = name;
    this.#root = join(place.directory, name);
    this.#group = join(place.group, name);
  }

  get start(): Command {
    return ['sh', SCRIPT, this.#name, this.#root, this.#group, CHECKOUT, process.execPath];
  }

  async process(): Promise<number | undefined> {
    // systemd moves there from the group above it. A host that hangs before has its first process in that.
    for (const group of ['payload/init.scope', 'payload']) {
      for (const folder of groupFolders(join(this.#group, group))) {
        // systemd's children begin in its group, and pids wrap around. So only the pid inside tells which one it is.
        for (const pid of await processesOf(folder)) {
          const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
          if (/^NSpid:.*\t1$/m.test(status)) return pid;
        }
      }
    }
    return undefined;
  }

  async enter(command: Command): Promise<Command> {
    const init = await this.process();
    if (init === undefined) throw new Error(`${this.#name} is off`);
    const variables = ['HOME=/root', 'LANG=C.UTF-8', SEARCH_PATH];
    return ['nsenter', `--target=${init}`, '--all', 'env', '-i', '--chdir=/', ...variables, ...command];
  }

  async ask<T>(path: string, timeoutMs?: number): Promise<T> {
    // /run is mounted there, and so not below its root as this machine sees it.
    const root = join('/proc', String(await this.process()), 'root');
    return ask(join(root, 'run/n3x/n3xd.sock'), path, timeoutMs);
  }

  read(path: string): Promise<string> {
    return readFile(join(this.#root, path), 'utf8');
  }

  async write(files: Files): Promise<void> {
    for (const [path, text] of Object.entries(files)) {
      await mkdir(dirname(join(this.#root, path)), { recursive: true });
      await writeFile(join(this.#root, path), text);
    }
  }

  async remove(paths: readonly string[]): Promise<void> {
    for (const path of paths) await rm(join(this.#root, path), { recursive: true, force: true });
  }
}

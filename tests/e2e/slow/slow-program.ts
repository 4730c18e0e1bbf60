/** A program that takes longer than any attempt of a usual request, and records its runs. */
import { existsSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

export const SLOW_SECONDS = 15;
/** What it prints at its start. Clients must not see the password. */
const FIRST_LINE = "unpacking 'https://me:hunter2@git.example/infra'";
export const SHOWN_LINE = /unpacking 'https:\/\/(?!.*hunter2).*git\.example/;

/** The program `slow` in a directory. */
export class SlowProgram {
  readonly path: string;

  private constructor(directory: string) {
    this.path = join(directory, 'slow');
  }

  /** `ending` is the shell code that runs after the wait. */
  static async create(directory: string, ending: string): Promise<SlowProgram> {
    const program = new SlowProgram(directory);
    const text = `#!/bin/sh
echo $$ >>"$0.begun"
[ "$1" = --quiet ] || echo "${FIRST_LINE}" >&2
sleep ${SLOW_SECONDS} || exit
echo $$ >>"$0.finished"
${ending}
`;
    await writeFile(program.path, text, { mode: 0o755 });
    return program;
  }

  #pids(list: 'begun' | 'finished'): string[] {
    const file = `${this.path}.${list}`;
    return existsSync(file) ? (readFileSync(file, 'utf8').match(/\d+/g) ?? []) : [];
  }

  /** How many runs have begun, still run, and have waited all their time. */
  get runs(): { begun: number; running: number; finished: number } {
    const begun = this.#pids('begun');
    const running = begun.filter((pid) => existsSync(`/proc/${pid}`));
    return { begun: begun.length, running: running.length, finished: this.#pids('finished').length };
  }
}

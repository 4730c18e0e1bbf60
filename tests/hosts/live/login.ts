/** One ssh login from outside the cluster. It keeps asking the guest for synced writes, and notes each answer. */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../e2e/until.ts';
import type { Lab } from '../lab.ts';

const OPTIONS = ['StrictHostKeyChecking=no', 'UserKnownHostsFile=/dev/null', 'BatchMode=yes', 'ConnectionAttempts=60'];
const ANSWER_MS = 240_000;
let logins = 0;

/** It never connects a second time. */
export class Login {
  readonly file = `/data/numbers${++logins}`;
  acknowledged = 0;
  isOpen = true;
  readonly #ssh;
  readonly #lines;
  #last: Promise<unknown> = Promise.resolve();

  constructor(lab: Lab, key: string, address: string) {
    const [program, ...words] = [...lab.enter(), 'ssh', '-F', 'none', '-i', key, ...OPTIONS.map((one) => `-o${one}`)];
    this.#ssh = spawn(program, [...words, `root@${address}`, 'sh'], { stdio: ['pipe', 'pipe', 'ignore'] });
    this.#ssh.stdin.on('error', () => undefined);
    this.#lines = createInterface({ input: this.#ssh.stdout })[Symbol.asyncIterator]();
    void this.#write();
  }

  /** Runs a script that prints one line. Undefined when the login has ended. */
  ask(script: string): Promise<string | undefined> {
    const answer = this.#last.then(async () => {
      const timer = setTimeout(() => this.close(), ANSWER_MS);
      this.#ssh.stdin.write(`${script}\n`);
      return (await this.#lines.next().finally(() => clearTimeout(timer))).value;
    });
    this.#last = answer;
    return answer;
  }

  async #write(): Promise<void> {
    while ((await this.ask(`echo ${this.acknowledged + 1} >>${this.file} && sync; echo $?`)) === '0') {
      this.acknowledged += 1;
      await sleep(100);
    }
    this.isOpen = false;
  }

  /** Waits for two more writes. False if the login ends instead. */
  async goesOn(): Promise<boolean> {
    const goal = this.acknowledged + 2;
    await until('the guest writes', 2 * ANSWER_MS, async () => !this.isOpen || this.acknowledged >= goal);
    return this.isOpen;
  }

  /** How many of the writes that were acknowledged to a login are not on the guest's disk. */
  async lost({ file, acknowledged }: Login = this): Promise<number> {
    const count = `awk '$0 == NR && NR <= ${acknowledged} { n++ } END { print n + 0 }'`;
    return acknowledged - Number(await this.ask(`echo 3 >/proc/sys/vm/drop_caches; cat ${file} | ${count}`));
  }

  close(): void {
    this.#ssh.kill('SIGKILL');
  }
}

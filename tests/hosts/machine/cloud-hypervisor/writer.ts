/** The guest appends each number to its disk and then to its share, and syncs both before it acknowledges it. */
import type { Shell } from '../kvm/shell.ts';

const ACKNOWLEDGED = /^record (\d+)\n/gm;

/** A command that prints the last record of a file. It fails if an earlier one is missing or wrong. */
export const LAST_RECORD = `awk '$0 != NR { print "line " NR " is " $0; exit 1 } END { print NR }'`;

/** The last records of a guest or of a copy. */
export interface Records {
  readonly disk: number;
  readonly share: number;
}

/** One boot of the guest. */
export class Writer {
  readonly shell: Shell;

  constructor(shell: Shell) {
    this.shell = shell;
  }

  /** The last record that this boot has acknowledged, or 0. It is known after the guest's death too. */
  get acknowledged(): number {
    return Number([...this.shell.output.matchAll(ACKNOWLEDGED)].at(-1)?.[1] ?? 0);
  }

  /** Reads the records past the guest's cache. The guest must not be writing. */
  async found(): Promise<Records> {
    const each = `touch $at/records && ${LAST_RECORD} $at/records || exit`;
    const text = await this.shell.ask(`echo 3 >/proc/sys/vm/drop_caches; for at in /data /share; do ${each}; done`);
    const [disk = 0, share = 0] = text.split('\n').map(Number);
    return { disk, share };
  }

  /** Goes on after the last record on the disk. */
  async write(): Promise<void> {
    const { disk } = await this.found();
    await this.shell.ask(`rm -f /run/stop; cp /data/records /share/records; sync /data /share /share/records`);
    const append = (at: string) => `echo $n >>${at}/records && sync ${at}/records`;
    const turn = `n=$((n + 1)); ${append('/data')} && ${append('/share')} || { echo "write failed"; break; }`;
    this.shell.type(`(n=${disk}; until [ -e /run/stop ]; do ${turn}; echo "record $n"; sleep 2; done) &`);
    await this.#reaches(disk + 1);
  }

  /** Waits for some more records, and returns the last. Rejects if a write has ever failed. */
  async advance(): Promise<number> {
    await this.#reaches(this.acknowledged + 3);
    return this.acknowledged;
  }

  /** Ends the writes, and returns the last record. */
  async stop(): Promise<number> {
    this.shell.type('touch /run/stop; wait');
    await this.shell.ask('true');
    return this.acknowledged;
  }

  async #reaches(record: number): Promise<void> {
    const [said] = await this.shell.prints(new RegExp(`^(?:record ${record}|write failed)\n`, 'm'));
    if (!said.startsWith('record')) throw new Error(`a write has failed: ${this.shell.output.slice(-500)}`);
  }
}

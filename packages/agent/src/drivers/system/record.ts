/**
 * The on-disk record of a change, which is one switch of this host to another NixOS system. The decision to keep it or
 * roll it back is one atomic rename in the record, so n3xd and the guard (the service that rolls back at the deadline)
 * can never decide differently. `change.sh` describes the record's files.
 */

import { join } from 'node:path';
import { rolloutModeSchema } from '@n3x/core/model/rollout/rollout-host';
import { INTERRUPTIONS, type Interruption, type SystemChange } from '@n3x/core/ports/system';
import { z } from 'zod';
import { syncDirectory, writeFileAtomically } from '../../base/atomic-file.ts';
import { mkdir, rename, rm } from '../../base/disk.ts';
import { exists, readJsonFile, unlessMissing } from '../../base/files.ts';
import { scriptText } from '../../base/inline-script.ts';
import { journalName, type SystemPlaces, textOf } from './places.ts';
import { preSwitchCheckOf } from './pre-switch-checks.ts';
import { READ_ACTIVATION } from './read-activation.ts';

const SCRIPT = `${READ_ACTIVATION}\n${scriptText(new URL('change.sh', import.meta.url))}`;

const interruptionSchema = z.enum(INTERRUPTIONS);
const outcomeSchema = z.object({
  ok: z.boolean(),
  message: z.string(),
  interrupted: interruptionSchema.exactOptional(),
});
const recordSchema = z.object({
  /** The Raft index at which the cluster allowed the change, which identifies it. */
  token: z.int(),
  /** The Raft index that created its rollout. */
  createdIndex: z.int(),
  /** The store paths of the old and the new system. */
  from: z.string(),
  to: z.string(),
  /** Whether the system is activated live or by a reboot. */
  way: rolloutModeSchema,
  /** The system that a boot starts until the change is kept. */
  default: z.string(),
  /** Id of the boot in which the change began. */
  since: z.string(),
  /** Units that had failed before. */
  failed: z.array(z.string()),
});

/** The facts of a change that are fixed when its record is created. */
export type ChangeFacts = z.infer<typeof recordSchema>;
/** Whether a change is undecided (`open`), kept (`keep`), or rolled back (`back`). */
export type Decision = 'open' | 'keep' | 'back';

/** Units before the change. */
export interface UnitsBefore {
  readonly active: readonly string[];
  readonly failed: readonly string[];
}

export function recordDirectory({ directory }: Pick<SystemPlaces, 'directory'>): string {
  return join(directory, 'change');
}

/** The record of the host's only change. */
export class ChangeRecord {
  readonly #directory: string;
  readonly recorded: ChangeFacts;

  private constructor(directory: string, recorded: ChangeFacts) {
    this.#directory = directory;
    this.recorded = recorded;
  }

  /** The record on the disk. Undefined when no change has one. */
  static async read(places: Pick<SystemPlaces, 'directory'>): Promise<ChangeRecord | undefined> {
    const directory = recordDirectory(places);
    const record = await readJsonFile(join(directory, 'change.json'), recordSchema);
    return record && new ChangeRecord(directory, record);
  }

  /** Writes the record of a change. It is on the disk, complete, when this resolves. */
  static async create(
    places: SystemPlaces,
    change: SystemChange,
    { active, failed }: UnitsBefore,
    boot: { readonly default: string; readonly since: string },
  ): Promise<ChangeRecord> {
    const { token, createdIndex, from, to, way, timeoutSeconds } = change;
    const recorded = { token, createdIndex, from, to, way, ...boot, failed: [...failed] };
    const directory = recordDirectory(places);
    const draft = `${directory}.new`;
    await rm(draft, { recursive: true, force: true });
    await mkdir(draft, { recursive: true, mode: 0o700 });
    const { current, booted, profiles, boot: loader, path } = places;
    const variables = {
      log: journalName(createdIndex),
      check: (await preSwitchCheckOf(to)).join(' '),
      here: directory,
      from,
      to,
      default: boot.default,
      way,
      seconds: String(timeoutSeconds),
      since: boot.since,
      current,
      booted,
      profiles,
      boot: loader,
      PATH: path,
    };
    const assignments = Object.entries(variables).map(
      ([name, value]) => `${name}='${value.replaceAll("'", "'\\''")}'\n`,
    );
    // The braces make the shell read everything before it runs anything: the record may be removed meanwhile.
    const script = `${assignments.join('')}export PATH\n{\n${SCRIPT}\nexit\n}\n`;
    await writeFileAtomically(join(draft, 'change.sh'), script, 0o700);
    for (const [name, units] of Object.entries({ active, failed })) {
      await writeFileAtomically(join(draft, name), units.map((unit) => `${unit}\n`).join(''), 0o600);
    }
    await writeFileAtomically(join(draft, 'change.json'), JSON.stringify(recorded), 0o600);
    await writeFileAtomically(join(draft, 'open'), '', 0o600);
    await rename(draft, directory);
    await syncDirectory(places.directory);
    return new ChangeRecord(directory, recorded);
  }

  /** The path of the record's copy of `change.sh`, which finishes the change even without n3xd. */
  get script(): string {
    return join(this.#directory, 'change.sh');
  }

  /** What was decided. */
  async decision(): Promise<Decision> {
    if (await this.has('open')) return 'open';
    return (await this.has('keep')) ? 'keep' : 'back';
  }

  /** Records the decision, unless one has been made. `reason` says why the host is rolled back. */
  async decide(decision: 'keep' | 'back', reason?: string, interrupted?: Interruption): Promise<void> {
    if (reason !== undefined && (await this.has('open'))) {
      await this.write('reason', reason);
      if (interrupted !== undefined) await this.write('interrupted', interrupted);
    }
    await unlessMissing(rename(join(this.#directory, 'open'), join(this.#directory, decision)));
    await syncDirectory(this.#directory);
  }

  /** Whether the record has a file of this name. */
  has(name: string): Promise<boolean> {
    return exists(join(this.#directory, name));
  }

  /** The content of a file in the record. Undefined if it does not exist. */
  text(name: string): Promise<string | undefined> {
    return textOf(join(this.#directory, name));
  }

  /** Replaces a file in the record. */
  write(name: string, text: string): Promise<void> {
    return writeFileAtomically(join(this.#directory, name), text, 0o600);
  }

  /** How the activation ended. Undefined while that is unknown. */
  async activated(): Promise<z.infer<typeof outcomeSchema> | undefined> {
    const text = await this.text('activated');
    return text === undefined ? undefined : outcomeSchema.parse(JSON.parse(text));
  }

  /** What interrupted the change, if its failure was not the new system's fault. */
  async interrupted(): Promise<Interruption | undefined> {
    return interruptionSchema.safeParse(await this.text('interrupted')).data;
  }

  /** Units that were active before the change. */
  async active(): Promise<string[]> {
    return ((await this.text('active')) ?? '').split('\n').filter((unit) => unit !== '');
  }

  /** Removes the record. */
  async remove(): Promise<void> {
    const old = `${this.#directory}.old`;
    await rm(old, { recursive: true, force: true });
    await rename(this.#directory, old);
    await rm(old, { recursive: true, force: true });
  }
}

/**
 * Keeps the copies of secrets that guests get in place of a host's files. Each VM has a folder in memory, which only root
 * can enter. A copy has one of two origins:
 *
 * - The sealed copy of another host's files.
 * - A share of this host that sops-nix or agenix replaces at each switch. virtiofsd would keep the deleted folder open.
 */
import { dirname, join } from 'node:path';
import { describeError, N3xError } from '@n3x/core/base/errors';
import { type SecretSource, secretSourceSchema } from '@n3x/core/model/secret/carried';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { FoundSecrets } from '@n3x/core/ports/secrets';
import { z } from 'zod';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { mkdir, realpath, rm, stat } from '../base/disk.ts';
import { namesIn, readJsonFile, unlessMissing } from '../base/files.ts';
import { isInMemory } from '../base/in-memory.ts';
import { KeyedQueue } from '../base/keyed-queue.ts';
import { findOwner } from '../base/owner.ts';
import { type CarriedFile, originOf, unitCredential } from './carried-files.ts';
import { readTree, type Tree, writeTree } from './file-tree.ts';
import { guestCopiesFolder } from './memory-folder.ts';
import { SourceWatch } from './source-watch.ts';

const RECORD = 'copies.json';
const recordSchema = z.object({
  /** That of the secret from which the carried copies were written. */
  valueIndex: z.int().optional(),
  /** Each copy is named after its position here. */
  sources: z.array(secretSourceSchema.extend({ isCarried: z.boolean() })),
});
type CopiesRecord = z.infer<typeof recordSchema>;

/** A source, and the copy that the guest's units must find at its path. */
export interface GuestCopy extends SecretSource {
  readonly copy: string;
  readonly isReadOnly: boolean;
}

/** The opened secret of a VM. */
export interface CarriedValue {
  readonly valueIndex: number;
  readonly files: readonly CarriedFile[];
}

/** Whether a share is in a generation of secrets: a folder in memory behind a link. */
async function isInGeneration({ type, path }: SecretSource): Promise<boolean> {
  const real = type === 'share' ? await unlessMissing(realpath(path)) : undefined;
  return real !== undefined && /\/\d+(?:\/|$)/.test(real) && real !== path && (await isInMemory(real));
}

/** Whether this host has something of its own for a source. */
export async function hasSource({ path }: SecretSource): Promise<boolean> {
  const origin = await originOf(path);
  // systemd makes such a credential when it starts the unit.
  if (unitCredential(origin) !== undefined) return true;
  const found = await unlessMissing(stat(origin));
  return found !== undefined && (found.isDirectory() ? (await namesIn(origin)).length > 0 : found.size > 0);
}

/** The hypervisor reads a credential as this host's `microvm` and `kvm`. In a share, the guest sees the numbers. */
async function forThisHost({ tree, vmUser }: CarriedFile): Promise<Tree> {
  const own = vmUser && (await findOwner());
  if (vmUser === undefined || own === undefined) return tree;
  return {
    ...tree,
    uid: tree.uid === vmUser.uid ? own.uid : tree.uid,
    gid: tree.gid === vmUser.gid ? own.gid : tree.gid,
  };
}

/** The copies of one host. They outlive n3xd, but not a reboot. */
export class GuestCopies {
  readonly #root: string;
  readonly #journal: Pick<JournalPort, 'log'>;
  readonly #queue = new KeyedQueue();
  readonly #records = new Map<string, CopiesRecord>();
  readonly #watches = new Map<string, SourceWatch>();
  /** Resolves once the copies of an earlier n3xd are known, and current. */
  readonly #resumed: Promise<void>;
  #isStopped = false;

  constructor(runDir: string, journal: Pick<JournalPort, 'log'>) {
    this.#root = guestCopiesFolder(runDir);
    this.#journal = journal;
    this.#resumed = this.#resume().catch((error: unknown) => this.#warn('', error));
  }

  async #resume(): Promise<void> {
    for (const vm of await namesIn(this.#root)) {
      const record = await readJsonFile(join(this.#root, vm, RECORD), recordSchema);
      if (record === undefined) continue;
      this.#records.set(vm, record);
      await this.#followHost(vm);
    }
  }

  #warn(vm: string, error: unknown): void {
    this.#journal.log('warn', 'secrets.delayed', { vm, message: describeError(error) });
  }

  async #run<T>(vm: string, work: () => Promise<T>): Promise<T> {
    await this.#resumed;
    return await this.#queue.run(vm, work);
  }

  /** The VMs with carried copies. */
  async carried(): Promise<NonNullable<FoundSecrets['copies']>> {
    await this.#resumed;
    return [...this.#records].flatMap(([name, { valueIndex }]) =>
      valueIndex === undefined ? [] : { name, valueIndex },
    );
  }

  /** Writes the copies for a start, and returns them. A source that is not in `value` is this host's own. */
  write(vm: string, sources: readonly SecretSource[], value: CarriedValue | undefined): Promise<GuestCopy[]> {
    return this.#run(vm, async () => {
      await this.#remove(vm);
      const folder = join(this.#root, vm);
      const record: CopiesRecord = { sources: [] };
      const copies: GuestCopy[] = [];
      for (const source of sources) {
        const file = value?.files.find(({ path }) => path === source.path);
        const tree = file === undefined ? await this.#ownTree(vm, source) : await forThisHost(file);
        if (tree === undefined) continue;
        if (tree.type !== (source.type === 'file' ? 'file' : 'folder'))
          throw new N3xError('N3X_CORRUPT', `the copy of ${source.path} has another type: check it on its own host`);
        if (!(await isInMemory(dirname(this.#root))))
          throw new N3xError(
            'N3X_STORAGE',
            `secrets are never written to a disk: mount a tmpfs at ${dirname(this.#root)}`,
          );
        await mkdir(folder, { recursive: true, mode: 0o700 });
        await writeTree(folder, `${copies.length}`, tree);
        // A write to a copy never reaches its origin. So it must fail, unless the origin would lose it too.
        copies.push({ ...source, copy: join(folder, `${copies.length}`), isReadOnly: file?.isTransient === false });
        record.sources.push({ ...source, isCarried: file !== undefined });
        if (file !== undefined) record.valueIndex = value?.valueIndex;
      }
      if (copies.length === 0) return [];
      await this.#keep(vm, record);
      await this.#followHost(vm);
      return copies;
    });
  }

  /** The content of a share that needs a copy. One that cannot have a copy is shared as it is. */
  async #ownTree(vm: string, source: SecretSource): Promise<Tree | undefined> {
    if (!(await isInGeneration(source)) || !(await isInMemory(dirname(this.#root)))) return undefined;
    return await readTree(source.path).catch((error: unknown) => {
      this.#warn(vm, `a switch of the host will empty its share, because ${source.path} ${describeError(error)}`);
      return undefined;
    });
  }

  async #keep(vm: string, record: CopiesRecord): Promise<void> {
    await writeFileAtomically(join(this.#root, vm, RECORD), JSON.stringify(record), 0o600);
    this.#records.set(vm, record);
  }

  /** Updates the copies of this host's own shares, now and at their next change. One whose source is gone stays. */
  async #followHost(vm: string): Promise<void> {
    const own = [...(this.#records.get(vm)?.sources.entries() ?? [])].filter(([, one]) => !one.isCarried);
    if (own.length === 0 || this.#isStopped) return;
    const watch = this.#watches.get(vm) ?? new SourceWatch(() => void this.#run(vm, () => this.#followHost(vm)));
    this.#watches.set(vm, watch);
    watch.clear();
    for (const [at, { path }] of own) {
      try {
        await watch.addPath(path);
        const tree = await readTree(path, (folder) => watch.addFolder(folder));
        // After a switch without these secrets, microvm.nix makes an empty folder there.
        if (tree.type === 'folder' && tree.entries.length > 0) await writeTree(join(this.#root, vm), `${at}`, tree);
      } catch (error) {
        this.#warn(vm, `its share keeps the last files of ${path}: ${describeError(error)}`);
      }
    }
  }

  /** Gives a guest the new content of its carried shares. */
  renew(vm: string, { valueIndex, files }: CarriedValue): Promise<void> {
    return this.#run(vm, async () => {
      const record = this.#records.get(vm);
      if (record?.valueIndex === undefined) return;
      for (const [at, { path, type, isCarried }] of record.sources.entries()) {
        const tree = files.find((one) => one.path === path)?.tree;
        // The hypervisor has read the credentials at its start.
        if (isCarried && type === 'share' && tree?.type === 'folder')
          await writeTree(join(this.#root, vm), `${at}`, tree);
      }
      await this.#keep(vm, { ...record, valueIndex });
    });
  }

  /** Removes the copies of a VM. */
  remove(vm: string): Promise<void> {
    return this.#run(vm, () => this.#remove(vm));
  }

  async #remove(vm: string): Promise<void> {
    this.#watches.get(vm)?.clear();
    this.#watches.delete(vm);
    await rm(join(this.#root, vm), { recursive: true, force: true });
    this.#records.delete(vm);
  }

  /** Follows no more changes. The copies stay. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#resumed;
    await this.#queue.idle();
    for (const watch of this.#watches.values()) watch.clear();
  }

  /** Removes the carried copies, for a host that leaves its cluster. */
  async forget(): Promise<void> {
    for (const { name } of await this.carried()) await this.remove(name);
  }
}

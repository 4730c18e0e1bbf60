/**
 * Stores a VM in a repository. restic reads only files, so it gets the volumes as a tree of files, each with one chunk
 * of data (a piece). The tree is mounted with FUSE, or staged (written to a folder in memory) if this host cannot
 * mount.
 *
 * A long backup takes several runs. Each but the last leaves a step: a partial snapshot that the next run builds on,
 * and so does the next attempt.
 */

import { describeError, N3xError } from '@n3x/core/base/errors';
import { parseJson } from '@n3x/core/base/json';
import type { Manifest } from '@n3x/core/model/backup/backup-job';
import type { BackupFacts } from '@n3x/core/ports/backups';
import { z } from 'zod';
import type { RunResult } from '../base/exec.ts';
import { COMPLETE_TAG, lastStep, stepTags, tagsOf } from './catalog.ts';
import { type FileTree, folderWith, newFile, ParentLost } from './file-tree.ts';
import type { Plan, Source } from './plan.ts';
import { type Restic, ResticError } from './restic.ts';
import { hasProblem } from './restic-error.ts';
import type { ResticRun } from './restic-process.ts';
import { type LastStep, stepBytes } from './step-size.ts';
import { TreeMount } from './tree-mount.ts';
import { stageBytes, withStage } from './tree-stage.ts';
import { planWindows } from './window-plan.ts';

/** restic's exit code for a snapshot that it has made although it could not read a file. */
const EXIT_INCOMPLETE = 3;
/**
 * A feature flag of restic 0.17. Without it, restic stores the mount's device number with each folder, and that number
 * may differ next time.
 */
const NO_DEVICE_IDS = 'device-id-for-hardlinks';

/**
 * The snapshots in repositories whose data has proved to be lost. The view of a running guest keeps only what its first
 * plan needs, so a backup may have to begin again with a new one, and must not build on these then.
 */
const lostParents = new Set<string | undefined>();
const LOST_PARENTS_MAX = 1_024;

const summarySchema = z.object({
  message_type: z.literal('summary'),
  files_unmodified: z.number(),
  data_added: z.number(),
  snapshot_id: z.string().min(8),
});

/** One backup. */
export interface Upload extends Source {
  /** What the snapshot's tags record besides the manifest, such as the schedule. */
  readonly facts: BackupFacts;
  /** The tag of the final snapshot. Default: the tag of a VM's backup. */
  readonly tag?: string;
  /** Resolves to further tags of the final snapshot, when that may be made. */
  readonly finalTags?: () => Promise<readonly string[]>;
  /** A path whose base name becomes the prefix of this backup's staging folders. */
  readonly stage: string;
  /** Runs before the first write, when the repository is known to exist. */
  readonly prepare?: () => Promise<void>;
  /** Receives the total number of bytes that the backup will read. */
  readonly expect?: (bytes: number) => void;
  /** For tests: the size in bytes of all steps. */
  readonly stepBytes?: number;
  /** For tests: act like a host that cannot mount. */
  readonly isStaged?: boolean;
}

/** A finished backup. */
export interface Uploaded {
  readonly id: string;
  /** Bytes that the repository did not have, before compression. */
  readonly addedBytes: number;
  /** Whether it has left steps in the repository. */
  readonly hasSteps: boolean;
}

async function canMount(restic: Restic): Promise<boolean> {
  const lastFile = newFile('', 0, () => Buffer.alloc(0));
  try {
    await (await TreeMount.of({ root: folderWith('', []), lastFile, newFiles: 0, knownFiles: 0 }, restic)).close();
    return true;
  } catch (error) {
    restic.host.journal.log('warn', 'backup.cannotMount', { error: describeError(error) });
    return false;
  }
}

/**
 * Returns the environment variables for `restic backup`. It first asks for restic's features, because restic refuses an
 * unknown one.
 */
export async function variablesFor(restic: Restic): Promise<string[]> {
  const features = await restic.run(['features', '--no-lock']).catch((error: unknown) => {
    if (error instanceof ResticError) return undefined;
    throw error;
  });
  // restic records this path, and users group snapshots by it. A mount without a mount point has no other stable path.
  const path = 'PWD=/proc/self/cwd';
  return features?.stdout.includes(NO_DEVICE_IDS) ? [path, `RESTIC_FEATURES=${NO_DEVICE_IDS}`] : [path];
}

/** The arguments that all runs of a backup have. */
export function backupArguments(manifest: Manifest, facts: BackupFacts, tags: readonly string[]): string[] {
  return [
    ...['backup', '--json', '--host', facts.cluster],
    ...['--time', new Date(manifest.atMs).toISOString().slice(0, 19).replace('T', ' ')],
    ...['--tag', [...tags, ...tagsOf(manifest, facts)].join(',')],
  ];
}

/**
 * Returns the options that run restic in `path`. `env -C` changes the directory, because Node would wait for that in
 * its main thread, which must answer the kernel meanwhile.
 */
export function runIn(path: string, variables: readonly string[]): ResticRun {
  return { prefix: ['env', '-C', path, ...variables], alsoFine: EXIT_INCOMPLETE };
}

/** The summary in the output of `restic backup`. */
export function summaryIn(stdout: string): z.infer<typeof summarySchema> {
  const summary = stdout
    .split('\n')
    .flatMap((line) => summarySchema.safeParse(parseJson(line)).data ?? [])
    .at(-1);
  if (summary === undefined) throw new N3xError('N3X_DRIVER', 'restic did not report the id of its snapshot');
  return summary;
}

/** The runs of one backup. */
class Uploader {
  readonly #upload: Upload;
  readonly #variables: readonly string[];
  readonly #isStaged: boolean;
  /** The number of the VM's last step. */
  #lastStepNumber: number;
  #addedBytes = 0;

  constructor(upload: Upload, variables: readonly string[], isStaged: boolean, steps: number) {
    this.#upload = upload;
    this.#variables = variables;
    this.#isStaged = isStaged;
    this.#lastStepNumber = steps;
  }

  async upload(plan: Plan): Promise<Uploaded> {
    const { restic, tag = COMPLETE_TAG } = this.#upload;
    const totalBytes = plan.leftBytes;
    let parentId = plan.parentId;
    for (let pace: LastStep | undefined; ;) {
      const { leftBytes } = plan;
      const fromMs = performance.now();
      const newBytes = this.#upload.stepBytes ?? stepBytes(totalBytes, leftBytes, pace);
      const { tree, isWhole } = await plan.next({
        newBytes,
        stagedBytes: this.#isStaged ? await stageBytes() : undefined,
      });
      const made = await this.#store(
        tree,
        isWhole ? [tag, ...((await this.#upload.finalTags?.()) ?? [])] : stepTags(++this.#lastStepNumber),
        parentId,
      );
      parentId = made.snapshot_id;
      this.#addedBytes += made.data_added;
      pace = { ms: performance.now() - fromMs, readBytes: leftBytes - plan.leftBytes, addedBytes: made.data_added };
      if (!isWhole) continue;
      // Old versions of restic report only the first digits of the snapshot's id. Look up the rest.
      const ids = parentId.length === 64 ? [parentId] : await restic.list('snapshots');
      const id = ids.find((one) => one.startsWith(made.snapshot_id));
      if (id === undefined) throw new ParentLost(restic.target.name);
      return { id, addedBytes: this.#addedBytes, hasSteps: this.#lastStepNumber > 0 };
    }
  }

  /**
   * Runs `restic backup` on one tree, and returns its summary. If restic has skipped a file, or has not reused exactly
   * the known files, this deletes the snapshot and throws `ParentLost`.
   */
  async #store(tree: FileTree, tags: readonly string[], parentId: string | undefined) {
    const { restic, stage, manifest, facts } = this.#upload;
    const args = [
      ...backupArguments(manifest, facts, tags),
      ...['--quiet', '--ignore-inode', '--ignore-ctime'],
      // This removes the cache of a target that has not been used for 30 days.
      '--cleanup-cache',
      ...(parentId === undefined ? ['--force', '.'] : ['--parent', parentId, '.']),
    ];
    const { code, stdout } = this.#isStaged
      ? await withStage(tree, stage, (path) => restic.run(args, runIn(path, this.#variables)))
      : await this.#runMounted(tree, args);
    const summary = summaryIn(stdout);
    if (code !== EXIT_INCOMPLETE && summary.files_unmodified === tree.knownFiles) return summary;
    await restic.run(['forget', summary.snapshot_id]);
    throw new ParentLost(restic.target.name);
  }

  async #runMounted(tree: FileTree, args: readonly string[]): Promise<RunResult> {
    const { restic } = this.#upload;
    await using mount = await TreeMount.of(tree, restic);
    try {
      return await restic
        .until(mount.failure)
        .run(args, { ...runIn(mount.path, this.#variables), onKilled: () => mount.close() });
    } catch (error) {
      if (!hasProblem(error, 'silent') || !mount.isLoading) throw error;
      throw new N3xError('N3X_DRIVER', `a pool of host ${restic.host.name} does not answer: check its disks`);
    }
  }
}

/**
 * Makes one backup. If the repository has lost data that the backup builds on, everything is stored again. When an
 * image cannot be read, no snapshot with the tag of a complete backup remains.
 */
export async function upload(request: Upload): Promise<Uploaded> {
  const { restic, manifest } = request;
  let readBytes = 0;
  const count = (bytes: number): void => {
    readBytes += bytes;
    request.count(bytes);
  };
  const planOf = async (parent: Source['parent'], stepId: Promise<string | undefined>): Promise<Plan> => {
    const source = { ...request, parent, count };
    const readBefore = readBytes;
    const plan = await planWindows(source, stepId);
    request.expect?.(readBefore + plan.readBytes);
    return plan;
  };
  // This also finds out whether the repository can be used at all.
  const step = lastStep(restic, manifest);
  await using plan = await planOf(
    lostParents.has(request.parent?.id) ? undefined : request.parent,
    step.then((found) => (lostParents.has(found?.id) ? undefined : found?.id)),
  );
  await request.prepare?.();
  const [variables, isMountable] = await Promise.all([
    variablesFor(restic),
    request.isStaged !== true && canMount(restic),
  ]);
  const uploader = new Uploader(request, variables, !isMountable, (await step)?.number ?? 0);
  try {
    return await uploader.upload(plan);
  } catch (error) {
    if (!(error instanceof ParentLost) || plan.parentId === undefined) throw error;
    if (lostParents.size >= LOST_PARENTS_MAX) lostParents.clear();
    lostParents.add(request.parent?.id).add((await lastStep(restic, manifest))?.id);
    await using fullPlan = await planOf(undefined, Promise.resolve(undefined));
    return { ...(await uploader.upload(fullPlan)), hasSteps: true };
  }
}

/**
 * `cluster restore`: reads the saved state of a lost cluster from a backup repository, and plans the first state of the
 * new cluster on this host.
 */

import { randomBytes } from 'node:crypto';
import { PassThrough } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { ClusterRestoreRequest, ClusterRestoreView } from '@n3x/core/api/cluster-restore';
import { N3xError } from '@n3x/core/base/errors';
import { withMergedBackups } from '@n3x/core/machine/backup/merged';
import { chooseState, statesText } from '@n3x/core/machine/backup/saved-states';
import { ClusterState } from '@n3x/core/machine/state/state';
import type { Listing, SavedState } from '@n3x/core/model/backup/stored-backup';
import { shortId } from '@n3x/core/model/backup/vm-backups';
import { isTargetSecret, type Secret } from '@n3x/core/model/secret/secret';
import { leavesDataBehind } from '@n3x/core/model/volume/vm-data';
import { departureNotes } from '@n3x/core/notes/host';
import { type NewHost, type Renewed, renew } from '@n3x/core/recovery/renew';
import { noteOn } from '@n3x/core/recovery/total-loss';
import { listStored } from '../backups/catalog.ts';
import { masterKeyOf, STATE_FILE, secretsKey } from '../backups/cluster-state.ts';
import { decodeKeys } from '../backups/keys/stored-keys.ts';
import { Restic } from '../backups/restic.ts';
import { hasProblem } from '../backups/restic-error.ts';
import type { ResticHost } from '../backups/restic-host.ts';
import { keepStandIns } from '../backups/stand-ins.ts';
import { readFile } from '../base/disk.ts';
import { type OpeningKey, unseal, unwrap } from '../secrets/cipher.ts';
import { type LoadedBackup, readBackup, stateOf } from './backup-source.ts';
import { type RestoreOptions, restoreWarnings, vmsWithoutData } from './restore.ts';
import { rescueSecrets } from './secrets.ts';
import { stillAlive } from './still-alive.ts';
import { backupNotes, filesNotes, scheduleNotes, standInNotes, successorNotes } from './target-notes.ts';

const RESTORE_VMS_ADVICE = 'run `n3xctl cluster init`, `backup target create` and `backup restore --all`';

/** The host on which the cluster is restored. */
export interface RestoringHost {
  readonly config: RestoreOptions['config'];
  readonly host: NewHost;
  readonly identity: Parameters<typeof stillAlive>[0];
  readonly restic: ResticHost;
  /** Whether its disks have VMs or volumes of n3x. */
  readonly hasData: boolean;
}

/** A restore that has changed nothing yet. */
export interface PlannedRestore {
  readonly view: ClusterRestoreView;
  readonly clusterId: string;
  /** The first Raft snapshot of the new cluster. */
  readonly renewed: Renewed;
  /** Whether this host takes the place of the former host with the same name. */
  readonly keepsPlace: boolean;
  /** Stores the host's key for the secrets, and the names of the given files. Call this before the host becomes a member. */
  keep(): Promise<void>;
}

/**
 * Chooses the saved state to restore. Throws if there is none, or if the listing is incomplete and the request names no
 * state.
 */
function chooseSavedState({ states = [], stored, gap }: Listing, request: ClusterRestoreRequest): SavedState {
  if (gap !== undefined && request.state === undefined) {
    const other = states.length === 0 ? '' : `, or give --state an id from ${statesText(states)}`;
    throw new N3xError('N3X_DRIVER', `the newest state may be missing, because ${gap}${other}`);
  }
  if (states.length > 0) return chooseState(states, request);
  const advice =
    stored.length === 0 ? 'and no backups: check its address' : `only backups of VMs: ${RESTORE_VMS_ADVICE}`;
  throw new N3xError('N3X_NOT_FOUND', `${request.from.repository} has no state of a cluster, ${advice}`);
}

async function readSavedState(
  restic: Restic,
  { id }: SavedState,
  others: readonly SavedState[],
): Promise<LoadedBackup> {
  const output = new PassThrough();
  try {
    const dumping = restic.run(['dump', '--no-lock', id, `/${STATE_FILE}`], { output }).finally(() => output.end());
    const [bytes] = await Promise.all([buffer(output), dumping]);
    return await readBackup(STATE_FILE, [bytes]);
  } catch (cause) {
    if (!(cause instanceof N3xError)) throw cause;
    const advice =
      others.length === 0
        ? `restore only the VMs: ${RESTORE_VMS_ADVICE}`
        : `give --state an id from ${statesText(others)}`;
    const message = `state ${shortId(id)} cannot be read: ${cause.message}. Try again, or ${advice}`;
    throw new N3xError(cause.code, message, { cause });
  }
}

async function listRepository(restic: Restic): Promise<Listing> {
  try {
    return await listStored(restic);
  } catch (cause) {
    if (!hasProblem(cause, 'missing')) throw cause;
    const message = `host ${restic.host.name} finds no repository at ${restic.target.name}: check --from, and that its disk is mounted`;
    throw new N3xError('N3X_NOT_FOUND', message, { cause });
  }
}

/** Throws `N3X_REFUSED` if another host of the saved cluster still answers. */
async function refuseIfAlive({ identity }: RestoringHost, state: ClusterState): Promise<void> {
  const others = [...state.hosts()].filter(({ peerId }) => peerId !== identity.peerId);
  const [alive] = await stillAlive(identity, others);
  if (alive === undefined) return;
  const message = `nothing was changed: host ${alive.name} of that cluster still answers. Join it, or recover there, where the data is newer: see \`n3xctl manual recovery\``;
  throw new N3xError('N3X_REFUSED', message);
}

function isReaderIn(state: ClusterState, { recipient }: OpeningKey): boolean {
  return [...state.table('backuptarget').all()].some((target) => target.recipient === recipient);
}

/** The former keys of the target that `key` opens the secrets for, as a state remembers them. */
async function formerKeys(state: ClusterState, key: OpeningKey): Promise<readonly Buffer[]> {
  const target = [...state.table('backuptarget').all()].find(({ recipient }) => recipient === key.recipient);
  const secret = state.table('secret').get(target?.keys?.secret);
  const dataKey = secret && (await unwrap(secret, [key]));
  return secret === undefined || dataKey === undefined ? [] : decodeKeys(unseal(secret, dataKey)).former;
}

/**
 * Returns the keys that may open the secrets of a state. A state from before a rotation needs a former key of its target,
 * which the newest states have.
 */
async function openingKeys(
  restic: Restic,
  password: Buffer,
  state: ClusterState,
  saved: readonly SavedState[],
): Promise<[OpeningKey, ...OpeningKey[]]> {
  const master = await masterKeyOf(restic);
  const keys: [OpeningKey, ...OpeningKey[]] = [await secretsKey(master), await secretsKey(master, password)];
  const isOpened = ({ wraps }: Secret): boolean =>
    wraps.every(({ target }) => target === undefined) ||
    wraps.some(({ recipient }) => keys.some((key) => key.recipient === recipient));
  if ([...state.table('secret').all()].every(isOpened)) return keys;
  const id = state.cluster?.id;
  const later = saved.filter((one) => [one, ...one.formerly].some(({ clusterId }) => clusterId === id));
  for (const ofCluster of Map.groupBy(later, ({ clusterId }) => clusterId).values()) {
    const newest = ofCluster.reduce((a, b) => (b.index > a.index ? b : a));
    // A damaged state may be the reason to restore an earlier one. A note then names the secrets that stay locked.
    const loaded = await readSavedState(restic, newest, []).catch((error: unknown) => {
      if (error instanceof N3xError) return undefined;
      throw error;
    });
    if (loaded === undefined) continue;
    const newer = ClusterState.fromRecords(loaded.header.index, loaded.records);
    for (const key of keys.slice(0, 2))
      for (const former of await formerKeys(newer, key)) keys.push(await secretsKey(master, former));
  }
  return keys;
}

/** Plans the restore, without changing anything. Rejects with `N3xError`, or with the reason of the signal. */
export async function planRestore(
  restoringHost: RestoringHost,
  request: ClusterRestoreRequest,
  signal: AbortSignal,
): Promise<PlannedRestore> {
  const { config, host, hasData } = restoringHost;
  const settings = request.from;
  const restic = new Restic({ name: settings.repository, settings }, restoringHost.restic, signal);
  const listing = await listRepository(restic);
  const saved = chooseSavedState(listing, request);
  // The other saved states of this cluster, also from under its earlier ids, are the alternatives to offer.
  const lineage = [saved, ...saved.formerly].map(({ clusterId }) => clusterId);
  const others = (listing.states ?? []).filter((one) => lineage.includes(one.clusterId) && one !== saved);
  const backup = await readSavedState(restic, saved, others);
  const { header } = backup;
  const state = stateOf(backup, `state ${shortId(saved.id)}`);
  await refuseIfAlive(restoringHost, state);
  const keys = await openingKeys(restic, await readFile(settings.keyFile), state, listing.states ?? []);
  const key = keys.find((one) => isReaderIn(state, one)) ?? keys[0];
  const secrets = await rescueSecrets(state, config.dataDir, keys);
  const lostSecrets = secrets?.lost.filter((name) => !isTargetSecret(name)) ?? [];
  const keepsPlace = hasData && state.hostByName(host.name) !== undefined;
  const warnings = restoreWarnings(state, header);
  const lostHostSettings = [...state.hosts()]
    .filter(({ name }) => !keepsPlace || name !== host.name)
    .flatMap(({ name }) => departureNotes(state, name))
    .flatMap(({ code, message }) => (code === 'HostSettingsEnd' ? message : []));
  const formerTargets = new Map([...state.table('backuptarget').all()].map((one) => [one.name, one.settings]));
  const clusterId = randomBytes(16).toString('hex');
  // Keep only those VMs stopped whose own Nix code would create new, empty disks. A VM with volumes never starts
  // without them anyway.
  const withDisks = new Set([...state.vms()].filter(leavesDataBehind).map(({ name }) => name));
  const held = [...(await vmsWithoutData(state, config))].filter(([name]) => withDisks.has(name));
  const { stored, templates } = withMergedBackups(state.cluster, listing);
  const renewed = renew(state, {
    clusterId,
    cause: 'restored',
    atMs: Date.now(),
    lastIndex: header.index,
    term: header.term + 1,
    successor: { type: 'new', host },
    keepStopped: new Map(held),
    secrets: secrets?.rescued,
    totalLoss: {
      source: { settings, recipient: key.recipient, stored, templates },
      state: saved.id,
      keepsPlace,
      isAlone: request.stateOnly !== true,
    },
  });
  const target = state.cluster?.recoveries?.at(-1)?.target ?? '';
  const sourceTarget = state.table('backuptarget').get(target) ?? { name: target, settings };
  const notes = [
    ...renewed.notes,
    ...lostHostSettings,
    ...warnings,
    ...noteOn(
      lostSecrets,
      (names) =>
        `the key does not open the secrets ${names}, so their VMs do not start: give the recovery key to \`n3xctl secret unlock\`, or set them again`,
    ),
    ...backupNotes(state, listing, saved),
    ...successorNotes(state, listing, saved),
    ...scheduleNotes(state, target),
    ...filesNotes(target, formerTargets.get(target), sourceTarget.settings),
    ...standInNotes(state, sourceTarget, settings, lostSecrets),
    ...(hasData ? ['data on the disks of this host stays: `n3xctl host orphans` lists what the state lacks'] : []),
    ...(request.dryRun && others.length > 0 ? [`--state chooses another state: ${statesText(others)}`] : []),
  ];
  const from = { id: saved.id, atMs: header.madeAtMs, vms: state.vmCount, secrets: secrets?.count ?? 0 };
  const view = { clusterName: header.clusterName, target, state: from, notes };
  const keep = async (): Promise<void> => {
    await secrets?.keep();
    await keepStandIns(restoringHost.restic.directory, sourceTarget, settings);
  };
  return { view, clusterId, renewed, keepsPlace, keep };
}

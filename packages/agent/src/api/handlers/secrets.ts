/**
 * Handlers for secrets and the recovery key. A wrap is a secret's data key, encrypted so that only one reader, such as
 * a host, can open it.
 */
import { timingSafeEqual } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { clusterSecretNeeds, deliverNeed } from '@n3x/core/access/secret-needs';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { targetsUsing } from '@n3x/core/machine/secret/cluster-uses';
import {
  canOpen,
  isLocked,
  isRecoverable,
  missingReaders,
  secretServers,
  targetReaders,
} from '@n3x/core/machine/secret/readers';
import { secretUses } from '@n3x/core/machine/secret/uses';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Note, noteLists } from '@n3x/core/model/note';
import { isDelivered, isOfProject, type Secret } from '@n3x/core/model/secret/secret';
import { sizeProblem } from '@n3x/core/model/secret/secret-limits';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { hostsLosing, knownValueNotes, newValueNotes, withdrawalNotes } from '@n3x/core/notes/cluster-secrets';
import { newKey, parseKeys, seal, wrap } from '../../secrets/cipher.ts';
import type { Keyring } from '../../secrets/keyring.ts';
import { secretView } from '../../views/secret-view.ts';
import type { Call } from '../calls/call.ts';
import { serverKeyring } from '../calls/server-keyring.ts';
import { knownObject, knownProject } from '../calls/unknown-object.ts';
import { tryOnTargets } from './backup-keys.ts';

/** Time limit in ms for which an answer waits for new wraps to appear in the state. */
const WRAP_WAIT_MS = 5_000;
const POLL_MS = 50;

type AnyCall = Pick<Call, 'backend' | 'caller' | 'stateNow' | 'timeoutMs' | 'signal'>;

/**
 * Requires `secret.deliver` if the cluster itself uses the secret. Returns the secret's `changedIndex`, or 0 if it does
 * not exist. The state machine refuses the command if the secret has changed since.
 */
function authorise({ caller }: AnyCall, state: ClusterState, name: string): number {
  for (const need of clusterSecretNeeds(state, name)) caller.require(need);
  return state.table('secret').get(name)?.changedIndex ?? 0;
}

/** Throws `N3X_REFUSED` if a backup target needs the secret as a file, and a host would lose it. */
function keepForTargets(state: ClusterState, secret: Secret, hosts: Secret['hosts'] | undefined): void {
  const [use] = targetsUsing(state, secret.name);
  if (use === undefined || (hosts !== undefined && hostsLosing(state, secret, hosts).length === 0)) return;
  const { name } = use.target;
  const [what, wayOut] =
    use.part === 'key'
      ? ['key', `give the target its own key with \`n3xctl backup target rotate ${name}\``]
      : ['login', `give the target its own login with \`n3xctl backup target set ${name}\``];
  const message = `every host needs secret ${secret.name} as the ${what} of backup target ${name}: first ${wayOut}`;
  throw new N3xError('N3X_REFUSED', message, { details: { name: secret.name } });
}

/** Polls until the callback returns an empty list or the time is up. Returns the items that are left. */
async function pollUntilEmpty<T>(call: AnyCall, pending: (state: ClusterState) => T[]): Promise<T[]> {
  const deadline = performance.now() + Math.min(WRAP_WAIT_MS, call.timeoutMs / 3);
  while (pending(call.stateNow()).length > 0 && performance.now() < deadline && !call.signal.aborted)
    await sleep(POLL_MS);
  return pending(call.stateNow());
}

/** Whether the secret has this value; undefined when this host cannot read it. */
async function hasValue(keyring: Keyring, secret: Secret | undefined, value: Buffer): Promise<boolean | undefined> {
  if (secret === undefined) return false;
  try {
    const stored = await keyring.open(secret);
    return stored.length === value.length && timingSafeEqual(stored, value);
  } catch (error) {
    if (error instanceof N3xError && (error.code === 'N3X_REFUSED' || error.code === 'N3X_CORRUPT')) return undefined;
    throw error;
  }
}

/** Decodes the secret's value in a request. Throws `N3X_INVALID` if its encoding or size is wrong. */
function checkedValue({ params: { name }, body: { value, encoding } }: Call<'setSecret'>): Buffer {
  const bytes = Buffer.from(value, encoding);
  // `Buffer.from` does not report invalid input, so encode the bytes again and compare.
  const isExact = bytes.toString(encoding) === (encoding === 'base64' ? value.replace(/\s/g, '') : value);
  const problem = isExact ? sizeProblem(name, bytes.length) : `the value for secret ${name} is not valid ${encoding}`;
  if (problem !== undefined) throw new N3xError('N3X_INVALID', problem);
  return bytes;
}

/**
 * Returns warnings about how the secret could be lost. Hosts generate their keys at the first secret, so this first
 * waits for the servers to be able to read it.
 */
async function lossRiskNotes(call: AnyCall, name: string): Promise<Note[]> {
  const serversWithoutAccess = await pollUntilEmpty(call, (state) => {
    const secret = state.table('secret').get(name);
    return secretServers(state).filter((host) => host.reachable && secret !== undefined && !canOpen(host, secret));
  });
  const notes: Note[] =
    serversWithoutAccess.length === 0
      ? []
      : [
          {
            code: 'SecretNotEverywhere',
            message: `not all servers can read it yet: see \`n3xctl secret show ${name}\``,
          },
        ];
  const state = call.stateNow();
  if (state.cluster.recoveryRecipient !== undefined || targetReaders(state).length > 0) return notes;
  return [
    ...notes,
    {
      code: 'NoRecoveryKey',
      message:
        'a backup cannot restore secrets until an admin creates a backup target, or runs `n3xctl secret recovery-key`',
    },
  ];
}

/** `PUT /v1/secrets/:name` */
async function setSecret(call: Call<'setSecret'>): Promise<RouteResult<'setSecret'>> {
  const { name } = call.params;
  const { follow, rotate } = call.body;
  const value = checkedValue(call);
  await call.stateFor('linearizable');
  const keyring = await serverKeyring(call);
  // Wait until the cluster knows this host's seal key.
  await keyring.announce(call);
  const state = call.stateNow();
  const seenIndex = state.index;
  const existing = state.table('secret').get(name);
  const baseIndex = authorise(call, state, name);
  const isSame = await hasValue(keyring, existing, value);
  if (existing !== undefined && isSame === false)
    call.requireConsent([...(await tryOnTargets(call, name, value)), ...newValueNotes(state, existing)]);
  const { sealed, dataKey } = seal(state.cluster.id, name, (existing?.version ?? 0) + 1, value);
  const readers = missingReaders(
    state,
    { ...existing, name, hosts: existing?.hosts ?? [], wraps: [] },
    secretUses(state),
  );
  // If the value is unchanged, the command carries no new one. `baseIndex` makes it fail if the secret has changed
  // since.
  const draft =
    isSame === true ? { baseIndex } : { baseIndex, value: { sealed, wraps: await keyring.wrapFor(dataKey, readers) } };
  const { changed, index, values } = await call.command({
    type: 'secretSet',
    name,
    rotate,
    draft,
    ...(!call.caller.allows(deliverNeed(name)) && { byMember: true }),
    ...(follow === undefined ? {} : { follow }),
  });
  const version = Number(values?.['version']);
  // The result may belong to an earlier request with this id: then its index is old, or it stored another ciphertext
  // than ours. The log cannot tell whether that request had the same value, so compare the values here.
  const now = (await call.stateAt(index)).table('secret').get(name);
  const isRepeatedId = index <= seenIndex || (now?.valueIndex === index && now.sealed.data !== sealed.data);
  if (isRepeatedId && (await hasValue(keyring, now, value)) === false) {
    const message = `this request id was already used for version ${version} of secret ${name}, and the secret now has a different value: nothing was done. Use a new id for each change`;
    throw new N3xError('N3X_CONFLICT', message, { details: { name } });
  }
  const notes = await lossRiskNotes(call, name);
  return { changed, index, version, restarts: Number(values?.['restarts']), ...noteLists(notes) };
}

/** `GET /v1/secrets` */
async function listSecrets(call: Call<'listSecrets'>): Promise<RouteResult<'listSecrets'>> {
  const { project } = call.query;
  return await call.list(call.query, (state) => {
    if (project !== undefined) knownProject(state, project);
    const uses = secretUses(state);
    return [...state.table('secret').all()]
      .filter(({ name }) => isOfProject(name))
      .filter(({ name }) => (project === undefined || projectOf(name) === project) && call.caller.sees('secret', name))
      .map((secret) => secretView(state, secret, uses));
  });
}

/** `GET /v1/secrets/:name` */
async function getSecret(call: Call<'getSecret'>): Promise<RouteResult<'getSecret'>> {
  const state = await call.stateFor(call.query.consistency);
  return secretView(state, knownObject(state, 'secret', call.params.name));
}

/** `GET /v1/secrets/:name/value`. The router has written the audit line. */
async function revealSecret(call: Call<'revealSecret'>): Promise<RouteResult<'revealSecret'>> {
  const state = await call.stateFor(call.query.consistency);
  const secret = knownObject(state, 'secret', call.params.name);
  authorise(call, state, secret.name);
  const value = await (await serverKeyring(call)).open(secret);
  call.reply.header('cache-control', 'no-store');
  return { name: secret.name, version: secret.version, value: value.toString('base64'), encoding: 'base64' };
}

/** `DELETE /v1/secrets/:name` */
async function deleteSecret(call: Call<'deleteSecret'>): Promise<RouteResult<'deleteSecret'>> {
  const { name } = call.params;
  const state = await call.stateFor('linearizable');
  const secret = state.table('secret').get(name);
  const baseIndex = authorise(call, state, name);
  if (secret !== undefined) {
    keepForTargets(state, secret, undefined);
    call.requireConsent(withdrawalNotes(state, secret, true));
  }
  return await call.change({ type: 'secretDelete', name, draft: { baseIndex } });
}

/** `PUT /v1/secrets/:name/hosts` */
async function deliverSecret(call: Call<'deliverSecret'>): Promise<RouteResult<'deliverSecret'>> {
  const state = await call.stateFor('linearizable');
  const secret = state.table('secret').get(call.params.name);
  if (secret !== undefined) {
    keepForTargets(state, secret, call.body.hosts);
    if (!isDelivered(call.body)) call.requireConsent(withdrawalNotes(state, secret, false));
    else if (!isDelivered(secret)) call.requireConsent(knownValueNotes(state, secret.name));
  }
  return await call.change({ type: 'secretDeliver', ...call.params, ...call.body });
}

/** `POST /v1/recovery-key/draw`: generates a new key and returns it, without storing it. */
async function drawRecoveryKey(call: Call<'drawRecoveryKey'>): Promise<RouteResult<'drawRecoveryKey'>> {
  await serverKeyring(call);
  call.reply.header('cache-control', 'no-store');
  return await newKey();
}

/** `PUT /v1/recovery-key`. It waits for the wraps, because a backup usually follows. */
async function setRecoveryKey(call: Call<'setRecoveryKey'>): Promise<RouteResult<'setRecoveryKey'>> {
  // Encrypt a dummy data key, to test whether the recipient is a valid public key.
  if ((await wrap(new Uint8Array(32), call.body.recipient)) === undefined) {
    throw new N3xError(
      'N3X_INVALID',
      'the recipient is not a public X25519 key of age: `age-keygen -y FILE` prints one, which starts with age1',
    );
  }
  const { changed, index } = await call.command({ type: 'secretRecovery', ...call.body });
  await call.stateAt(index);
  const { length } = await pollUntilEmpty(call, (state) =>
    [...state.table('secret').all()].filter((one) => !isRecoverable(state, one)),
  );
  const note = `it does not open ${length} of the secrets yet: see \`n3xctl secret list -A -o wide\``;
  return { changed, index, notes: length === 0 ? [] : [note] };
}

/**
 * `POST /v1/recovery-key/unlock`. A secret is locked if no server can open it. This opens such secrets with the
 * recovery key, and wraps them for their readers again.
 */
async function unlockSecrets(call: Call<'unlockSecrets'>): Promise<RouteResult<'unlockSecrets'>> {
  const lockedSecrets = (state: ClusterState) => [...state.table('secret').all()].filter((one) => isLocked(state, one));
  const before = lockedSecrets(await call.stateFor('linearizable'));
  const keyring = await serverKeyring(call);
  if (before.length === 0) return { unlocked: [], locked: [] };
  const keys = await parseKeys(call.body.identity);
  if (keys.length === 0)
    throw new N3xError(
      'N3X_INVALID',
      'this is not a recovery key: it needs a valid line that starts with AGE-SECRET-KEY-1',
    );
  // The host proposes the wraps in its own name, so no entry of the log names the caller. The audit log must therefore
  // record the request here.
  await call.caller.record();
  await keyring.announce(call);
  const state = call.stateNow();
  const uses = secretUses(state);
  await keyring.share(
    before.map((secret) => ({ secret, missing: missingReaders(state, secret, uses) })),
    call,
    keys,
  );
  const locked = lockedSecrets(call.stateNow());
  const unlocked = before.filter(({ name }) => !locked.some((one) => one.name === name));
  const names = (all: readonly Secret[]) =>
    all.flatMap(({ name, keyOf }) =>
      isOfProject(name)
        ? name
        : ((keyOf && `of backup target ${keyOf}`) ?? uses.get(name)?.map((vm) => `of VM ${vm.name}`) ?? []),
    );
  if (unlocked.length > 0) return { unlocked: names(unlocked), locked: names(locked) };
  throw new N3xError(
    'N3X_REFUSED',
    'this key opens none of the locked secrets: use the recovery key from the time of the backup',
  );
}

/** Handlers for secrets, by operation id. */
export const SECRET_HANDLERS = {
  listSecrets,
  getSecret,
  revealSecret,
  setSecret,
  deleteSecret,
  deliverSecret,
  drawRecoveryKey,
  setRecoveryKey,
  unlockSecrets,
};

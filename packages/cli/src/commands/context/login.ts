/**
 * `login` exchanges an invitation for an API key, and saves that in a context. `logout` revokes the key, and removes
 * the context.
 */
import { hostname } from 'node:os';
import { parseKey } from '@n3x/core/api/key-text';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { findContext } from '../../contexts/file.ts';
import { type Invitation, parseInvitation } from '../../contexts/invitation.ts';
import { type KeySecret, keySecret } from '../../contexts/key-secret.ts';
import type { ContextFile, SavedContext } from '../../contexts/schema.ts';
import { changeContexts, requireFreeName, withContext, withoutContext } from '../../contexts/store.ts';
import { caFileOf } from '../../contexts/target.ts';
import type { Context } from '../../invocation/context.ts';
import { grantsText } from '../../output/access-text.ts';
import { isDenial } from '../../sdk/client/answers.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { readInput } from '../../terminal/text-input.ts';
import { type ConnectionFlags, withFlags, withWhoami } from './settings.ts';
import { showChange, warnIfOverridden } from './verbs.ts';

/** Maximum number of unanswered logins whose keys are kept. */
const PENDING_MAX = 16;

/**
 * The context of an earlier login of this user to this cluster. The new login replaces it. With `name`, only the
 * context of that name counts.
 */
function formerLogin(file: ContextFile, { cluster, user }: Invitation, name?: string): SavedContext | undefined {
  return file.contexts.find(
    (one) =>
      one.invitation !== undefined &&
      one.principal === user &&
      one.cluster?.id.startsWith(cluster) &&
      one.name === (name ?? one.name),
  );
}

function freeName({ contexts }: ContextFile, wanted: string): string {
  const taken = new Set(contexts.map(({ name }) => name));
  let name = wanted;
  for (let number = 2; taken.has(name); number++) name = `${wanted}-${number}`;
  return name;
}

/**
 * Generates the new API key, and saves it as pending before it is sent to the cluster. A repeated login with the same
 * invitation gets the same key.
 */
async function prepareKey(context: Context, invitation: Invitation, name: string | undefined) {
  const { id } = keySecret(invitation.secret);
  const savedKey = (file: ContextFile) => [...file.contexts, ...file.pending].find((one) => one.invitation === id)?.key;
  const newKey = keySecret().text;
  const after = await changeContexts(context.terminal.env, (file) => {
    if (name !== undefined && formerLogin(file, invitation, name) === undefined) requireFreeName(file, name);
    if (savedKey(file) !== undefined) return file;
    return { ...file, pending: [...file.pending, { invitation: id, key: newKey }].slice(-PENDING_MAX) };
  });
  const key = keySecret(parseKey(savedKey(after) ?? newKey)?.secret);
  return { key, isRepeated: key.text !== newKey };
}

/**
 * Redeems the invitation (`bearer`) for `key`. If a repeated login is denied or has expired, checks whether `key`
 * already works.
 */
async function redeem(context: Context, saved: SavedContext, bearer: KeySecret, key: KeySecret, isRepeated: boolean) {
  const deadline = context.requestDeadline();
  const device =
    hostname()
      .replaceAll(/[^\w.-]/g, '-')
      .slice(0, 64) || 'unknown';
  const invitationClient = context.clientFor({ ...saved, key: bearer.text });
  try {
    const me = await invitationClient.call('login', { deadline, body: { secretHash: key.secretHash, device } });
    return { me, lastUrl: invitationClient.answeredBy };
  } catch (error) {
    const isRejected = isDenial(error) || (error instanceof N3xError && error.code === ERROR_CODES.tokenExpired);
    if (!isRepeated || !isRejected) throw error;
    // The earlier attempt may have succeeded while the invitation was valid.
    const keyClient = context.clientFor({ ...saved, key: key.text });
    const me = await keyClient.call('whoami', { deadline }).catch((second: unknown) => {
      throw isDenial(second) ? error : second;
    });
    return { me, lastUrl: keyClient.answeredBy };
  }
}

/** `login INVITATION`. */
export async function login(
  context: Context,
  [text = '']: readonly string[],
  flags: ConnectionFlags & { readonly name?: string },
): Promise<void> {
  context.refuseStale();
  const { terminal } = context;
  const invitation = parseInvitation(text === '-' ? await readInput(terminal, '-', 'invitation') : text);
  const bearer = keySecret(invitation.secret);
  const wantedName = flags.name ?? context.options.context;
  const baseContext = { name: '', pins: [], endpoints: invitation.endpoints, invitation: bearer.id, refreshedAtMs: 0 };
  const invitedContext = withFlags(context, baseContext, {
    url: flags.url,
    caFile: flags.caFile ?? caFileOf(terminal),
  });
  const { key, isRepeated } = await prepareKey(context, invitation, wantedName);
  const { me, lastUrl } = await redeem(context, invitedContext, bearer, key, isRepeated);
  let former: SavedContext | undefined;
  const after = await changeContexts(terminal.env, (file) => {
    former = formerLogin(file, { ...invitation, cluster: me.cluster.id, user: me.principal }, wantedName);
    const name = former?.name ?? freeName(file, wantedName ?? me.cluster.name);
    const saved = withWhoami(context, { ...invitedContext, name, key: key.text }, me, lastUrl);
    const pending = file.pending.filter((one) => one.invitation !== bearer.id);
    return { ...withContext(file, saved), current: name, pending };
  });
  const { name, project } = findContext(after, after.current ?? '');
  const roles = `${grantsText(me.grants)}${project === undefined ? '' : `; default project ${project}`}`;
  await showChange(context, after, name, `logged in to cluster ${me.cluster.name} as ${me.principal} (${roles})`);
  const formerKeyId = parseKey(former?.key ?? '')?.id ?? key.id;
  if (formerKeyId !== key.id)
    context.tell(`this replaces an earlier login, but does not revoke it: n3xctl key revoke ${formerKeyId}`);
  warnIfOverridden(context, name);
}

/** `logout`. The context stays if the cluster cannot be reached, so that the user can try again. */
export async function logout(context: Context): Promise<void> {
  context.refuseStale();
  const { saved } = context;
  if (saved === undefined) throw new UsageError('this command uses no login: choose one with --context NAME');
  const { name } = saved;
  if (saved.invitation === undefined) {
    throw new UsageError(`context ${name} has no login: remove it with "n3xctl context delete ${name}"`);
  }
  let isRevoked = true;
  try {
    // Revoke the context's own key, never the one in N3X_TOKEN: other programs may need that.
    const client = context.clientFor({ ...saved, caFile: saved.caFile ?? caFileOf(context.terminal) });
    await client.call('logout', { deadline: context.requestDeadline() });
  } catch (error) {
    if (!(error instanceof N3xError) || error.code !== ERROR_CODES.unauthenticated) throw error;
    isRevoked = false;
  }
  await changeContexts(context.terminal.env, (file) => withoutContext(file, name));
  const outcomeText = isRevoked
    ? `logged out of cluster ${saved.cluster?.name}, and removed`
    : 'removed; the cluster no longer accepts its key';
  await context.show({ name, revoked: isRevoked }, { names: [name], text: () => `context ${name}: ${outcomeText}\n` });
}

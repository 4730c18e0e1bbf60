/** Implements the `user` verbs, except `link`. */
import { type Grant, grantText } from '@n3x/core/model/user/role';
import { encodeInvitation } from '../../contexts/invitation.ts';
import { keySecret } from '../../contexts/key-secret.ts';
import type { Context } from '../../invocation/context.ts';
import { keyTable, userDetails, userTable } from '../../output/access-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseLifetime } from '../../sdk/requests/duration.ts';
import { formatTime } from '../../sdk/texts/age.ts';
import { readingVerbs } from '../../verbs/listing.ts';
import { grantOf, type ScopeFlags } from './scope.ts';

const INVITATION_DAYS_MAX = 7;

/** `user list` and `user show NAME`. */
export const { list, show } = readingVerbs({
  kind: 'user',
  all: (client, read) => client.call('listUsers', read),
  one: (client, read) => client.call('getUser', read),
  table: userTable,
  details: userDetails,
  below: async (context, { name }) => {
    const { items } = await context.call('listKeys');
    const keys = items.filter(({ user }) => user === name);
    return keys.length === 0 ? '' : `\n${keyTable(keys, context.paint, Date.now(), false)}`;
  },
});

/** Flags of `user invite` and `user link`. */
export interface InviteFlags extends ScopeFlags {
  readonly role?: string;
  readonly ttl: string;
}

/** Reads an invitation's grant and lifetime from the flags. Throws `UsageError`. */
export function invitationTerms(
  context: Context,
  flags: InviteFlags,
): { grant: Grant | undefined; ttlSeconds: number } {
  context.refuseStale();
  if (flags.role === undefined && (context.options.project ?? flags.cluster) !== undefined) {
    throw new UsageError('--project and --cluster say where a role applies: give --role too');
  }
  const grant = flags.role === undefined ? undefined : grantOf(context, flags.role, flags);
  return { grant, ttlSeconds: parseLifetime(flags.ttl, INVITATION_DAYS_MAX) };
}

/** `user invite NAME`. Standard output has only the invitation. */
export async function invite(context: Context, [name = '']: readonly string[], flags: InviteFlags): Promise<void> {
  const { grant, ttlSeconds } = invitationTerms(context, flags);
  const { secret, secretHash } = keySecret();
  const body = { secretHash, grant, ttlSeconds };
  const answer = await context.call('inviteUser', { params: { name }, body });
  const { id: cluster, endpoints } = answer.cluster;
  const invitation = encodeInvitation({ secret, cluster, user: name, endpoints });
  await context.show({ invitation, grant, ...answer }, { names: [invitation], text: () => `${invitation}\n` });
  const role = grant === undefined ? 'gets no new role' : `is ${grantText(grant)}`;
  const until = formatTime(answer.key.expiresAtMs);
  context.warn([`${name} ${role}, and can log in once until ${until}: n3xctl login INVITATION`, ...answer.notes]);
}

/** Shows the result of a change of a user, and its warnings. */
export async function showUserChange(
  context: Context,
  name: string,
  answer: { readonly changed: boolean; readonly notes?: readonly string[] },
  done: string,
  unchanged = 'unchanged',
): Promise<void> {
  await context.show(answer, { names: [name], text: () => `user ${name}: ${answer.changed ? done : unchanged}\n` });
  context.warn(answer.notes ?? []);
}

/** `user create NAME`. */
export async function create(context: Context, [name = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await context.call('createUser', { body: { name } });
  await showUserChange(context, name, answer, 'created, without a role');
}

async function setDisabled(context: Context, name: string, disabled: boolean): Promise<void> {
  context.refuseStale();
  const request = { deadline: context.requestDeadline(), params: { name }, body: { disabled } };
  await showUserChange(context, name, await context.call('setUser', request), disabled ? 'disabled' : 'enabled');
}

/** `user disable NAME`. */
export function disable(context: Context, [name = '']: readonly string[]): Promise<void> {
  return setDisabled(context, name, true);
}

/** `user enable NAME`. */
export function enable(context: Context, [name = '']: readonly string[]): Promise<void> {
  return setDisabled(context, name, false);
}

/** `user delete NAME`. */
export async function remove(context: Context, [name = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await context.call('deleteUser', { params: { name } });
  await showUserChange(context, name, answer, 'deleted, with all keys');
}

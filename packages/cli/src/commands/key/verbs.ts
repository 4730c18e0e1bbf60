/** Implements the `key` verbs, which manage API keys. */
import { grantText } from '@n3x/core/model/user/role';
import { parseInvitation } from '../../contexts/invitation.ts';
import { keySecret } from '../../contexts/key-secret.ts';
import type { Context } from '../../invocation/context.ts';
import { keyTable } from '../../output/access-text.ts';
import { parseLifetime } from '../../sdk/requests/duration.ts';
import { formatTime } from '../../sdk/texts/age.ts';
import { showList } from '../../verbs/listing.ts';
import { grantOf, namedProject, type ScopeFlags } from '../user/scope.ts';

const KEY_DAYS_MAX = 3650;

/** `key create NAME`. Standard output has only the key. */
export async function create(
  context: Context,
  [name = '']: readonly string[],
  flags: ScopeFlags & { readonly role: string; readonly ttl: string },
): Promise<void> {
  context.refuseStale();
  const grant = grantOf(context, flags.role, flags);
  const { text: token, secretHash } = keySecret();
  const body = { name, secretHash, grant, ttlSeconds: parseLifetime(flags.ttl, KEY_DAYS_MAX) };
  const answer = await context.call('createKey', { body });
  await context.show({ token, ...answer }, { names: [token], text: () => `${token}\n` });
  const until = formatTime(answer.key.expiresAtMs);
  context.warn([`key ${name} is ${grantText(grant)} until ${until}, and is shown only now`, ...answer.notes]);
  const [host] = answer.cluster.endpoints;
  if (host === undefined) return;
  // A pin is the fingerprint of a host's TLS key, by which a client recognises that host.
  const pins = host.pins.length === 0 ? '' : ` N3X_PIN=${host.pins.join(',')}`;
  const project = grant.project === undefined ? '' : `N3X_PROJECT=${grant.project} `;
  context.tell(`use it as N3X_TOKEN, with ${project}N3X_URL=${host.urls[0]}${pins}`);
}

export async function list(context: Context): Promise<void> {
  const answer = await context.call('listKeys', { query: context.consistency });
  await showList(context, answer, { name: ({ id }) => id, table: keyTable });
}

/**
 * Extracts the key id from a whole key, invitation or login link, and returns other text unchanged. People paste a
 * leaked key whole, and its secret must not end up in a URL.
 */
function idOrName(text: string): string {
  // An invitation starts with `n3xl`, and a key with `n3xk_` and its id.
  if (/^n3xl\d+\./.test(text)) return keySecret(parseInvitation(text).secret).id;
  return /(?:^|#login=)n3xk_([0-9a-f]{16})/.exec(text)?.[1] ?? text;
}

/** `key revoke ID`. */
export async function revoke(context: Context, [text = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const name = idOrName(text);
  // An id, or a name that includes its project, needs no project added.
  const project = /^[0-9a-f]{16}$|\./.test(name) ? undefined : namedProject(context, {});
  const answer = await context.call('revokeKey', {
    params: { name: project === undefined ? name : `${project}.${name}` },
  });
  await context.show({ name, ...answer }, { names: [name], text: () => `key ${name}: revoked\n` });
}

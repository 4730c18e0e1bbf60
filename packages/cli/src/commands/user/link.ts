/** `user link [USER]`: an invitation for a browser, as a link and as a QR code. */
import type { ClusterContact } from '@n3x/core/api/user-schemas';
import { N3xError } from '@n3x/core/base/errors';
import { type Grant, grantText } from '@n3x/core/model/user/role';
import { keySecret } from '../../contexts/key-secret.ts';
import type { Context } from '../../invocation/context.ts';
import { qrCode } from '../../output/qr-code.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { isHttpsUrl } from '../../sdk/requests/remote.ts';
import { formatTime } from '../../sdk/texts/age.ts';
import { type InviteFlags, invitationTerms } from './verbs.ts';

function parseOrigin(text: string): string {
  if (isHttpsUrl(text) && new URL(text).pathname === '/') return new URL(text).origin;
  throw new UsageError('--url: write https://HOST:PORT, without a path');
}

/** Returns the URL of the cluster's web UI. Throws if no host serves it. */
function webUiUrlOf({ pageUrl }: ClusterContact): string {
  if (pageUrl !== undefined) return pageUrl;
  const message = 'no host serves the web UI: set api.listen in the configuration of a server, or use "n3xctl ui"';
  throw new N3xError('N3X_REFUSED', message);
}

/**
 * Returns a note that the browser will warn about the certificate. It lists the hosts' pins (the SHA-256 of their
 * public keys) in hex, as browsers show them. Empty without pins.
 */
function certificateAdvice(origin: string, { endpoints }: ClusterContact): string[] {
  const matching = endpoints.filter(({ urls }) => urls.includes(origin));
  const keys = (matching.length > 0 ? matching : endpoints).flatMap(({ host, pins: [pin] }) =>
    pin === undefined ? [] : [`\n  ${host}  ${Buffer.from(pin, 'base64').toString('hex')}`],
  );
  const warning = 'the browser will warn about the certificate ("n3xctl manual logins"). SHA-256 of its public key:';
  return keys.length === 0 ? [] : [warning + keys.join('')];
}

/**
 * Rejects an unknown user unless `grant` is given, so that a typo does not create a user without roles. Also rejects a
 * `grant` for a user with other roles, because the browser would get all of them.
 */
async function checkUser(context: Context, name: string, grant: Grant | undefined): Promise<void> {
  const user = await context.call('getUser', { params: { name } }).catch((error: unknown) => {
    if (!(error instanceof N3xError) || error.code !== 'N3X_NOT_FOUND') throw error;
    if (grant !== undefined) return undefined;
    throw new N3xError(error.code, `there is no user ${name}: see "n3xctl user list", or add --role to create one`);
  });
  const others = grant && user?.grants.map(grantText).filter((one) => one !== grantText(grant));
  if (!others?.length) return;
  throw new N3xError(
    'N3X_REFUSED',
    `${name} is ${others.join(' and ')}, and a browser gets all roles of its user: leave out --role, or name a new user`,
  );
}

/** `user link [USER]`. Standard output has only the link. */
export async function link(
  context: Context,
  [named]: readonly string[],
  flags: InviteFlags & { readonly url?: string; readonly qr: boolean },
): Promise<void> {
  const { grant, ttlSeconds } = invitationTerms(context, flags);
  const givenOrigin = flags.url === undefined ? undefined : parseOrigin(flags.url);
  const me = await context.call('whoami');
  const defaultOrigin = webUiUrlOf(me.cluster);
  const loggedInUser = me.key?.type === 'login' ? me.principal : undefined;
  const name = named ?? loggedInUser;
  if (name === undefined) {
    throw new UsageError('you are not logged in as a user, so name one: n3xctl user link NAME --role ROLE');
  }
  const params = { name };
  const { text, secretHash } = keySecret();
  if (name !== loggedInUser || grant !== undefined) await checkUser(context, name, grant);
  const answer = await (name === loggedInUser && grant === undefined
    ? context.call('inviteSelf', { body: { secretHash, ttlSeconds } })
    : context.call('inviteUser', { params, body: { secretHash, ttlSeconds, grant } }));
  const origin = givenOrigin ?? defaultOrigin;
  const url = `${origin}/#login=${text}`;
  if (flags.qr && !context.quiet && !context.structured) context.note(qrCode(url, context.hasColours));
  await context.show({ url, grant, ...answer }, { names: [url], text: () => `${url}\n` });
  const role = grant === undefined ? '' : ` (${grantText(grant)})`;
  context.warn([
    `one browser can log in as ${name}${role} until ${formatTime(answer.key.expiresAtMs)}`,
    ...answer.notes,
  ]);
  for (const line of certificateAdvice(origin, answer.cluster)) context.tell(line);
}

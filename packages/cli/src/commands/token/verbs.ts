/** Implements the `token` verbs, which manage join tokens. */
import type { TokenView } from '@n3x/core/api/schemas';
import type { HostRole } from '@n3x/core/model/host/host';
import type { Context } from '../../invocation/context.ts';
import { type Column, renderTable } from '../../output/table.ts';
import { parseSeconds } from '../../sdk/requests/duration.ts';
import { formatAge, formatSpan, formatTime } from '../../sdk/texts/age.ts';
import type { Paint } from '../../terminal/terminal.ts';
import { showList } from '../../verbs/listing.ts';

/** `token create`. Standard output holds nothing but the token, so that it can be piped on. */
export async function create(
  context: Context,
  _args: readonly string[],
  options: { readonly role?: HostRole; readonly ttl: string },
): Promise<void> {
  context.refuseStale();
  const ttlSeconds = parseSeconds('--ttl', options.ttl, ['10s', '7d']);
  const body = { ttlSeconds, ...(options.role === undefined ? {} : { role: options.role }) };
  const answer = await context.call('createToken', { body });
  await context.show(answer, { names: [answer.token], text: () => `${answer.token}\n` });
  if (!context.structured && !context.quiet) {
    context.note(
      `token ${answer.id} lets one host join until ${formatTime(answer.expiresAtMs)}; run on that host: n3xctl cluster join TOKEN`,
    );
  }
}

/** Names the host that joined with a token, or gives its id if it has left the cluster. */
function usedBy({ usedBy: user }: TokenView): string {
  if (user === undefined) return '-';
  return user.hostName ?? `host ${user.hostId}, gone`;
}

function tokenTable(tokens: readonly TokenView[], paint: Paint, nowMs: number, wide: boolean): string {
  const columns: Column<TokenView>[] = [
    { head: 'ID', cell: (token) => token.id },
    { head: 'STATE', cell: (token) => paint(token.state === 'open' ? 'good' : 'faint', token.state) },
    { head: 'ROLE', cell: (token) => token.role ?? 'any' },
    {
      head: 'EXPIRES',
      cell: (token) => (token.state === 'open' ? `in ${formatSpan(token.expiresAtMs - nowMs)}` : '-'),
    },
    { head: 'AGE', cell: (token) => formatAge(token.createdAtMs, nowMs) },
    { head: 'USED BY', cell: (token) => usedBy(token) },
    { head: 'PEER', wide: true, cell: (token) => token.usedBy?.peerId ?? '-' },
  ];
  return renderTable(columns, tokens, wide);
}

export async function list(context: Context): Promise<void> {
  const answer = await context.call('listTokens', { query: context.consistency });
  await showList(context, answer, { name: (token) => token.id, table: tokenTable });
}

/** `token revoke ID`. */
export async function revoke(context: Context, [id = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  const answer = await context.call('revokeToken', { params: { id } });
  const text = () => `token ${id}: ${answer.changed ? 'revoked' : 'unchanged'}\n`;
  await context.show({ id, ...answer }, { names: [id], text });
}

/** `host delete --compromised`: removes a host that an attacker controls, and prints the steps that must follow. */
import type { RouteResult } from '@n3x/core/api/routes';
import { countText } from '@n3x/core/base/count-text';
import { describeError } from '@n3x/core/base/errors';
import { withoutHost } from '../../contexts/refresh.ts';
import type { SavedContext } from '../../contexts/schema.ts';
import { changeContexts } from '../../contexts/store.ts';
import { agree } from '../../invocation/consent.ts';
import type { Context } from '../../invocation/context.ts';
import type { ApiClient } from '../../sdk/client/api-client.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';

function report(name: string, { changed, vms, leaving, revoked }: RouteResult<'removeHost'>): string {
  const { keys = 0, tokens = 0, named = [] } = revoked ?? {};
  const steps = [
    `Turn the machine off${vms === 0 ? '' : `: it had ${countText(vms, 'VM')}, which may still run there`}. Reinstall it before it joins again.`,
    'If it was a server and you have secrets, replace their recovery key: n3xctl secret recovery-key --force',
    'Replace the secrets that it could read: n3xctl secret exposed',
    ...(keys === 0
      ? []
      : [
          'Replace the revoked keys: n3xctl user invite, n3xctl key create. If yours is one of them, do that on a server.',
        ]),
    'Rebuild the VMs that moved off it earlier: n3xctl vm update --rebuild',
    'Look for changes that it has made: n3xctl audit, n3xctl user list, n3xctl key list, n3xctl host list',
  ];
  return [
    `host ${name}: ${changed ? '' : 'already '}removed as compromised, and its key cannot join again`,
    ...(leaving === true ? ['It stays in the list as leaving until it has lost its vote and its lease.'] : []),
    ...(changed
      ? [`Revoked ${countText(tokens, 'join token')} and ${countText(keys, 'key')}${keys === 0 ? '.' : ':'}`]
      : []),
    ...named.map(({ id, type, principal }) => printable(`  ${id}  ${principal} (${type})`)),
    ...(keys > named.length ? [`  and ${keys - named.length} more, see: n3xctl events`] : []),
    '\nNext:',
    ...steps.map((step, at) => `  ${at + 1}. ${step}`),
    '',
  ].join('\n');
}

/** Returns a client that never sends the caller's API key to the host `name`. */
function clientAvoiding(context: Context, name: string): ApiClient {
  if (context.saved === undefined) return context.client;
  const others = withoutHost(context.saved, name);
  if (others.url !== undefined || others.endpoints.length > 0) return context.clientFor(others);
  throw new UsageError(`context ${others.name} knows only host ${name}: run this as root on another server`);
}

/** `host delete NAME --compromised`. It sends no request after the removal, which may revoke the caller's key. */
export async function removeCompromised(context: Context, name: string, yes: boolean): Promise<void> {
  const warning = `This removes host ${name} permanently, with the disks of its VMs. It revokes all unused join tokens, and every key that was made or used on ${name}, perhaps also yours.`;
  await agree(context, warning, name, yes);
  const answer = await clientAvoiding(context, name).call('removeHost', {
    deadline: context.requestDeadline(),
    params: { name },
    query: { compromised: 'true' },
  });
  context.showNotes(answer);
  const { saved } = context;
  if (saved !== undefined) {
    const without = (one: SavedContext) => (one.name === saved.name ? withoutHost(one, name) : one);
    await changeContexts(context.terminal.env, (file) => ({ ...file, contexts: file.contexts.map(without) })).catch(
      (error: unknown) => context.warn([`context ${saved.name} still trusts host ${name}: ${describeError(error)}`]),
    );
  }
  await context.show({ name, ...answer }, { names: [name], text: () => report(name, answer) });
}

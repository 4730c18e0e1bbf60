/** Removes a host that somebody else controls. */
import type { RouteResult } from '@n3x/core/api/routes';
import type { Context } from '../../context.ts';
import { agree } from '../../output/consent.ts';
import { printable } from '../../output/table.ts';

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}

function report(name: string, { changed, vms, leaving, revoked }: RouteResult<'removeHost'>): string {
  const { keys = 0, tokens = 0, named = [] } = revoked ?? {};
  const steps = [
    `Turn the machine off${vms === 0 ? '' : `: it had ${counted(vms, 'VM')}, which may still run there`}. Reinstall it before it joins again.`,
    'Replace the secrets that it could read: n3xctl secret exposed',
    ...(keys === 0
      ? []
      : [
          'Replace the revoked keys: n3xctl user invite, n3xctl key create. If yours is one of them, do that on a server.',
        ]),
    'Look for changes that it has made: n3xctl audit, n3xctl user list, n3xctl key list, n3xctl host list',
  ];
  return [
    `host ${name}: ${changed ? '' : 'already '}removed as compromised, and its key cannot join again`,
    ...(leaving === true ? ['It stays in the list as leaving until it has lost its vote and its lease.'] : []),
    ...(changed
      ? [`Revoked ${counted(tokens, 'join token')} and ${counted(keys, 'key')}${keys === 0 ? '.' : ':'}`]
      : []),
    ...named.map(({ id, type, principal }) => printable(`  ${id}  ${principal} (${type})`)),
    ...(keys > named.length ? [`  and ${keys - named.length} more, see: n3xctl events`] : []),
    '\nNext:',
    ...steps.map((step, at) => `  ${at + 1}. ${step}`),
    '',
  ].join('\n');
}

/** `host remove NAME --compromised`. It sends no request after the removal, which may revoke the caller's key. */
export async function removeCompromised(context: Context, name: string, yes: boolean): Promise<void> {
  const warning = `This removes host ${name} permanently, with the disks of its VMs. It revokes all unused join tokens, and every key that was made or used on ${name}, perhaps also yours.`;
  await agree(context.terminal, warning, name, yes);
  const answer = await context.client.call('removeHost', {
    deadline: context.requestDeadline(),
    params: { name },
    query: { compromised: 'true' },
  });
  await context.show({ name, ...answer }, { names: [name], text: () => report(name, answer) });
}

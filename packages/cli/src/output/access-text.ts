/** Formats users, API keys and the hosts of the remote API as text for people. */
import type { KeyView } from '@n3x/core/api/user-schemas';
import { type Grant, grantText } from '@n3x/core/model/user/role';
import type { User } from '@n3x/core/model/user/user';
import type { KnownHost } from '../contexts/schema.ts';
import { formatAge, formatPast, formatSpan, formatTime } from '../sdk/texts/age.ts';
import type { Paint } from '../terminal/terminal.ts';
import { type Column, renderFields, renderTable } from './table.ts';

/** Roles with their scopes, in one line. */
export function grantsText(grants: readonly Grant[]): string {
  return grants.map(grantText).join(', ') || 'no role';
}

/** One field for each host of the remote API, with its URLs and pins (the hashes of its TLS public keys). */
export function endpointFields(hosts: readonly KnownHost[]): [string, string][] {
  return hosts.map(({ host, urls, pins }) => [
    `Host ${host}`,
    `${urls.join(' ')}${pins.length === 0 ? '' : `  pins ${pins.join(',')}`}`,
  ]);
}

function userState({ disabled }: User, paint: Paint): string {
  return disabled ? paint('bad', 'disabled') : paint('good', 'enabled');
}

/** The list of users. */
export function userTable(users: readonly User[], paint: Paint, nowMs: number, wide: boolean): string {
  const columns: Column<User>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'STATE', cell: (user) => userState(user, paint) },
    { head: 'AGE', cell: ({ createdAtMs }) => formatAge(createdAtMs, nowMs) },
    { head: 'ROLES', cell: ({ grants }) => grantsText(grants) },
  ];
  return renderTable(columns, users, wide);
}

/** Everything about one user. */
export function userDetails(user: User, paint: Paint, nowMs: number): string {
  return renderFields([
    ['Name', user.name],
    ['State', userState(user, paint)],
    ['Roles', grantsText(user.grants)],
    ['Created', formatPast(user.createdAtMs, nowMs)],
  ]);
}

/** The list of keys. The cluster records a use once a day, so the table shows only its date. */
export function keyTable(keys: readonly KeyView[], paint: Paint, nowMs: number, wide: boolean): string {
  const columns: Column<KeyView>[] = [
    { head: 'ID', cell: ({ id }) => id },
    { head: 'TYPE', cell: ({ type }) => type },
    { head: 'NAME', cell: ({ name }) => name ?? '-' },
    { head: 'USER', cell: ({ user }) => user ?? '-' },
    { head: 'STATE', cell: ({ state }) => paint(state === 'valid' ? 'good' : 'faint', state) },
    { head: 'EXPIRES', cell: (key) => (key.state === 'valid' ? `in ${formatSpan(key.expiresAtMs - nowMs)}` : '-') },
    { head: 'USED', cell: ({ usedAtMs }) => (usedAtMs === undefined ? 'never' : formatTime(usedAtMs).slice(0, 10)) },
    { head: 'MAKER', cell: ({ maker }) => maker },
    { head: 'AGE', wide: true, cell: ({ createdAtMs }) => formatAge(createdAtMs, nowMs) },
    { head: 'ROLE', cell: ({ grant }) => (grant === undefined ? '-' : grantText(grant)) },
  ];
  return renderTable(columns, keys, wide);
}

/** The Users page: the users with their roles, and all API keys. */

import { formatSpan, formatTime } from '@n3x/cli/sdk/texts/age';
import type { KeyView } from '@n3x/core/api/user-schemas';
import type { User } from '@n3x/core/model/user/user';
import { h } from 'preact';
import { call, LOCAL } from '../../api/client.ts';
import { caller } from '../../live/caller.ts';
import { useRead } from '../../live/reading.ts';
import { action } from '../../parts/action.ts';
import { ctl } from '../../parts/command.ts';
import { badge, card, code, dim, type View } from '../../parts/elements.ts';
import { useListing } from '../../parts/listing.ts';
import { empty, loaded, page } from '../../parts/page.ts';
import { actionColumn, table } from '../../parts/table.ts';
import { roles } from '../../parts/words.ts';
import { formButton } from '../form-button.ts';

function userActions(user: User): View {
  const names = [user.name];
  const params = { name: user.name };
  // The value that the button sets: the opposite of the user's present state.
  const disabled = !user.disabled;
  return [
    formButton({
      label: 'Change roles',
      needs: 'user.grant',
      target: { anywhere: true },
      form: (forms) => forms.changeRole(user),
    }),
    !user.disabled &&
      formButton({ label: 'Login link', needs: 'user.invite', form: (forms) => forms.createLink(user) }),
    action({
      label: disabled ? 'Disable' : 'Enable',
      needs: 'user.set',
      names,
      ...(disabled && {
        confirm: { verb: 'user disable', effect: 'No key of this user works until you enable the user again.' },
      }),
      run: () => call('setUser', { params, body: { disabled } }),
    }),
    action({
      label: 'Delete',
      needs: 'user.delete',
      names,
      confirm: { verb: 'user delete', effect: 'n3x deletes the user with all roles and keys.', danger: true },
      run: () => call('deleteUser', { params }),
    }),
  ];
}

function Keys(): View {
  return loaded(useRead('listKeys', { query: LOCAL }, ['key', 'user']), ({ items }) =>
    table({
      label: 'Keys',
      rows: items,
      long: false,
      id: (one) => one.id,
      empty: empty('No keys yet'),
      columns: [
        {
          head: 'Key',
          cell: (one) => [one.name && `${one.name} `, code(one.id), one.id === caller?.key?.id && dim(' (this page)')],
        },
        { head: 'State', cell: ({ state }) => badge(state === 'valid' ? 'good' : 'quiet', state) },
        { head: 'Type', cell: (one) => one.type },
        { head: 'User', cell: (one) => one.user },
        { head: 'Expires', cell: (one) => one.state === 'valid' && `in ${formatSpan(one.expiresAtMs - Date.now())}` },
        { head: 'Used', cell: ({ usedAtMs }) => (usedAtMs ? formatTime(usedAtMs).slice(0, 10) : 'never') },
        { head: 'Role', classes: 'prose', cell: ({ grant }) => grant && roles([grant]) },
        actionColumn<KeyView>(({ id }) =>
          action({
            label: 'Revoke',
            needs: 'key.revoke',
            target: { anywhere: true },
            names: [id],
            confirm: { verb: 'key revoke', effect: 'The key stops working now. You cannot undo this.', danger: true },
            run: (name) => call('revokeKey', { params: { name } }),
          }),
        ),
      ],
    }),
  );
}

export function UsersPage(): View {
  const actions = formButton({
    label: 'Create user',
    needs: 'user.create',
    primary: true,
    form: (forms) => forms.createUser(),
  });
  return page(
    { title: 'Users', command: ctl('user list'), actions },
    useListing(useRead('listUsers', { query: LOCAL }, ['user']), {
      label: 'Users',
      long: false,
      id: (one) => one.name,
      text: (one) => roles(one.grants),
      empty: empty('No users yet', 'Users reach the cluster from their own computers.'),
      columns: [
        { head: 'Name', cell: (one) => one.name, sort: (one) => one.name },
        { head: 'State', cell: (one) => (one.disabled ? badge('quiet', 'disabled') : badge('good', 'enabled')) },
        { head: 'Roles', classes: 'prose', cell: (one) => roles(one.grants) || dim('no role') },
        actionColumn(userActions),
      ],
    }),
    card('Keys', null, h(Keys, null)),
  );
}

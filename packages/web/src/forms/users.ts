/** The forms of users, their roles and their logins. */
import { UsageError } from '@n3x/cli/sdk/errors/usage-error';
import { parseChoice, USER_ROLES } from '@n3x/cli/sdk/requests/choices';
import { parseLifetime } from '@n3x/cli/sdk/requests/duration';
import { formatTime } from '@n3x/cli/sdk/texts/age';
import { KEY_SECRET_BYTES, keyText } from '@n3x/core/api/key-text';
import type { User } from '@n3x/core/model/user/user';
import { h } from 'preact';
import { call } from '../api/client.ts';
import { hex } from '../api/login.ts';
import { IS_HOSTED } from '../api/request.ts';
import { may } from '../live/caller.ts';
import { copyable } from '../parts/command.ts';
import { closeDialog, openDialog } from '../parts/dialog.ts';
import { box, button } from '../parts/elements.ts';
import { roles as rolesText } from '../parts/words.ts';
import { NAME, optionsOf, projectsFor } from './common-fields.ts';
import { commandLine, type Field, type Form, type Option, step } from './form.ts';

const LINK_DAYS_MAX = 7;

const describeRoles = ({ name, grants }: User) =>
  grants.length === 0 ? `${name} has no role.` : `${name} is ${rolesText(grants)}.`;

/** `user create`. */
export const createUser = (): Form => ({
  title: 'Create a user',
  submit: 'Create',
  intro: 'A new user has no role and no key. Afterwards, give the user a role and a login link.',
  fields: () => [NAME],
  steps: ({ name = 'NAME' }) => [step(commandLine('user create', [name]), 'createUser', () => ({ body: { name } }))],
});

/** `grant` and `revoke`. Only a role that the user has can be taken. */
export async function changeRole(user: User): Promise<Form> {
  const { name, grants } = user;
  const [{ roles }, projects, isAdmin] = await Promise.all([
    call('listRoles', {}),
    projectsFor('user.grant'),
    may('user.grant', {}),
  ]);
  const clusterOption: Option[] = isAdmin ? [['', 'The whole cluster']] : [];
  const change: Field = {
    name: 'verb',
    label: 'Change',
    type: 'radio',
    options: [
      ['grant', 'Give a role'],
      ['revoke', 'Take a role'],
    ],
  };
  return {
    title: `Change the roles of ${name}`,
    submit: 'Save',
    intro: describeRoles(user),
    fields: ({ verb, role = USER_ROLES[0] }) =>
      verb === 'revoke'
        ? [change, { name: 'held', label: 'Role', options: grants.map((one, at) => [String(at), rolesText([one])]) }]
        : [
            grants.length > 0 && change,
            {
              name: 'role',
              label: 'Role',
              options: optionsOf(USER_ROLES),
              hint: roles.find((one) => one.name === role)?.summary ?? '',
            },
            { name: 'project', label: 'Project', options: [...optionsOf(projects), ...clusterOption] },
          ],
    steps: ({ verb = 'grant', held, ...chosen }) => {
      const { role = '', project } = grants[Number(held)] ?? chosen;
      return [
        step(
          commandLine(verb, [name, role], project ? { project } : { cluster: true }),
          verb === 'grant' ? 'grantRole' : 'revokeRole',
          () => ({ params: { name }, body: { role: parseChoice('role', role, USER_ROLES), project } }),
        ),
      ];
    },
  };
}

/** Where another browser finds the page. Throws `UsageError` if no host serves it. */
async function pageOrigin(signal: AbortSignal): Promise<string> {
  const origin = IS_HOSTED ? location.origin : (await call('whoami', {}, signal)).cluster.pageUrl;
  if (origin !== undefined) return origin;
  throw new UsageError('no host serves the web UI: set api.listen in the configuration of a server');
}

/** `user link`. The browser makes the secret, as n3xctl does, and the cluster gets only its hash. */
export function createLink(user: User): Form {
  const { name } = user;
  let made = { url: '', expiresAtMs: 0 };
  return {
    title: `Create a login link for ${name}`,
    submit: 'Create link',
    intro: `${describeRoles(user)} Whoever opens the link first is logged in as ${name}.`,
    fields: () => [{ name: 'ttl', label: 'Valid for', required: true, short: true, initial: '15m', hint: 'Up to 7d.' }],
    steps: ({ ttl = 'DURATION' }) => [
      {
        line: commandLine('user link', [name], { ttl }),
        dryRun: async (signal) => {
          parseLifetime(ttl, LINK_DAYS_MAX);
          return { effects: [`The link leads to ${await pageOrigin(signal)}.`] };
        },
        run: async ({ signal }) => {
          const origin = await pageOrigin(signal);
          const secret = crypto.getRandomValues(new Uint8Array(KEY_SECRET_BYTES)).buffer;
          const secretHash = hex(await crypto.subtle.digest('SHA-256', secret));
          const body = { secretHash, ttlSeconds: parseLifetime(ttl, LINK_DAYS_MAX) };
          const { key } = await call('inviteUser', { params: { name }, body }, signal);
          made = {
            url: `${origin}/#login=${keyText({ id: key.id, secret: hex(secret) })}`,
            expiresAtMs: key.expiresAtMs,
          };
          return {};
        },
      },
    ],
    show: () =>
      openDialog(
        `The login link of ${name}`,
        h('p', null, `It logs one browser in, until ${formatTime(made.expiresAtMs)}. It is shown only now.`),
        h('p', null, copyable(made.url)),
        box('actions end', button('Close', closeDialog)),
      ),
  };
}

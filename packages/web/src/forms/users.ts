/** The forms of users and their roles. */
import { parseChoice, USER_ROLES } from '@n3x/cli/sdk/requests/choices';
import type { User } from '@n3x/core/model/user/user';
import { call } from '../api/client.ts';
import { may } from '../live/caller.ts';
import { NAME, optionsOf, projectsFor } from './common-fields.ts';
import { commandLine, type Form, type Option, step } from './form.ts';

/** `user create`. */
export const createUser = (): Form => ({
  title: 'Create a user',
  submit: 'Create',
  intro: 'A new user has no role and no key. "n3xctl user invite" makes the first login.',
  fields: () => [NAME],
  steps: ({ name = 'NAME' }) => [step(commandLine('user create', [name]), 'createUser', () => ({ body: { name } }))],
});

/** `grant` and `revoke`. */
export async function changeRole({ name }: User): Promise<Form> {
  const [{ roles }, projects, isAdmin] = await Promise.all([
    call('listRoles', {}),
    projectsFor('user.grant'),
    may('user.grant', {}),
  ]);
  const clusterOption: Option[] = isAdmin ? [['', 'The whole cluster']] : [];
  return {
    title: `Change the roles of ${name}`,
    submit: 'Save',
    fields: ({ role = USER_ROLES[0] }) => [
      {
        name: 'verb',
        label: 'Change',
        type: 'radio',
        options: [
          ['grant', 'Give a role'],
          ['revoke', 'Take a role'],
        ],
      },
      {
        name: 'role',
        label: 'Role',
        options: optionsOf(USER_ROLES),
        hint: roles.find((one) => one.name === role)?.summary ?? '',
      },
      { name: 'project', label: 'Project', options: [...optionsOf(projects), ...clusterOption] },
    ],
    steps: ({ verb = 'grant', role = '', project }) => [
      step(
        commandLine(verb, [name, role], project ? { project } : { cluster: true }),
        verb === 'grant' ? 'grantRole' : 'revokeRole',
        () => ({
          params: { name },
          body: { role: parseChoice('role', role, USER_ROLES), project },
        }),
      ),
    ],
  };
}

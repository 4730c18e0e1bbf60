/** The forms that add a backup target, and that rotate its key. The target keeps its key and its login itself. */
import { call } from '../api/client.ts';
import { checkPassword, NAME, passwordFields } from './common-fields.ts';
import { commandLine, type Field, type Form, step, type Values } from './form.ts';

/** What a repository's server may need: the name of the part, its label and its hint. */
const LOGIN = [
  ['credentials', 'Credentials', 'Lines of NAME=VALUE for S3 or REST.'],
  ['ca', 'CA certificate', 'Of the server.'],
  ['sshKey', 'Private ssh key', "For SFTP. Default: root's."],
  ['knownHosts', 'Known hosts', "For SFTP. Default: root's."],
] as const;

const KEEP = 'Write it down: a restore needs it.';

function typedPassword(values: Values): string | undefined {
  checkPassword(values);
  return values.password;
}

/** `backup target create`. */
export async function addTarget(): Promise<Form> {
  return {
    title: 'Add a backup target',
    submit: 'Add',
    intro: 'A target is an encrypted restic repository. n3x creates it, or opens it if it exists.',
    fields: ({ key = 'password' }) => [
      NAME,
      {
        name: 'repository',
        label: 'Repository',
        required: true,
        hint: 'A /PATH that all hosts share, sftp:USER@HOST:PATH, s3:HOST/BUCKET or rest:https://HOST/PATH.',
      },
      {
        name: 'key',
        label: 'Its key is',
        type: 'radio',
        options: [
          ['password', 'A password'],
          ['file', 'A file on the hosts'],
        ],
      },
      ...(key === 'password'
        ? passwordFields('Password', KEEP, true)
        : [{ name: 'keyFile', label: 'Key file', required: true }]),
      ...LOGIN.map(
        ([name, label, hint]): Field => ({ name, label, hint, type: 'lines', group: 'Login, for a server' }),
      ),
    ],
    steps: (values) => {
      const { name = 'NAME', repository = 'REPOSITORY', keyFile, key = 'password' } = values;
      const hasPassword = key === 'password';
      const login = LOGIN.map(([part]) => part).filter((part) => values[part] !== undefined);
      const flags = {
        ...(hasPassword ? { key: '-' } : { keyFile }),
        ...Object.fromEntries(login.map((part) => [part, 'FILE'])),
      };
      const body = () => ({
        repository,
        ...(!hasPassword && { keyFile }),
        ...((hasPassword || login.length > 0) && {
          values: {
            ...(hasPassword && { key: typedPassword(values) }),
            ...Object.fromEntries(login.map((part) => [part, values[part]])),
          },
        }),
      });
      return [
        step(
          commandLine('backup target create', [name, repository], flags),
          'addBackupTarget',
          () => ({ params: { name }, body: body() }),
          () => ({
            effects: ['The dry run does not open the repository.'],
            warnings: hasPassword ? ['Write the password down. Nothing can be restored without it.'] : [],
          }),
        ),
      ];
    },
  };
}

/** `backup target rotate`. */
export async function rotateTarget(name: string): Promise<Form> {
  return {
    title: `Change the key of ${name}`,
    submit: 'Change',
    intro: 'All backups stay readable. n3x adds the new key to the repository, and then removes the former one.',
    fields: () => passwordFields('New password', KEEP, true),
    steps: (values) => [
      {
        line: commandLine('backup target rotate', [name], { key: '-' }),
        dryRun: async () => {
          checkPassword(values);
          return { warnings: ['Write the password down. The former key will no longer open the backups.'] };
        },
        run: async ({ signal }) => {
          await call('rotateBackupKey', { params: { name }, body: { key: typedPassword(values) } }, signal);
          return {};
        },
      },
    ],
  };
}

/** The form that adds a backup target. A typed password becomes a secret that every host gets as a file. */
import { N3xError } from '@n3x/core/base/errors';
import { call, LOCAL, LONG_TIMEOUT } from '../api/client.ts';
import { checkPassword, KEY_PROJECT, NAME, passwordFields } from './common-fields.ts';
import { commandLine, type Field, type Form, pause, type Step, step, type Values } from './form.ts';

/** Maximum number of polls while a host writes the password file, and the time in ms between two polls. */
const POLLS_MAX = 120;
const POLL_MS = 500;

/** The optional files that a repository server may need: field name, label and hint. */
const FILES = [
  ['credentialsFile', 'Credentials file', 'Lines of NAME=VALUE for S3 or REST.'],
  ['caFile', 'CA file', 'The CA certificate of the server.'],
  ['sshKeyFile', 'ssh key file', "For SFTP. Default: root's."],
  ['knownHostsFile', 'Known hosts file', "For SFTP. Default: root's."],
] as const;

/** The step that stores the password as a new secret. */
function secretStep(name: string, values: Values): Step {
  // Never overwrite an existing secret: that would lock the cluster out of the repository that uses it.
  const check = async (signal: AbortSignal) => {
    checkPassword(values);
    if ((await call('listSecrets', {}, signal)).items.every((one) => one.name !== name)) return;
    throw new N3xError(
      'N3X_CONFLICT',
      `the secret ${name} exists: choose another name, or use it with "A file on the hosts"`,
    );
  };
  return {
    line: commandLine('secret create', [name]),
    dryRun: (signal) =>
      check(signal).then(() => ({ warnings: ['Write the password down. Nothing can be restored without it.'] })),
    run: async ({ signal }) => {
      await check(signal);
      const value = btoa(String.fromCharCode(...new TextEncoder().encode(values.password)));
      await call('setSecret', { params: { name }, body: { value, encoding: 'base64' } }, signal);
      return [];
    },
    undo: () => call('deleteSecret', { params: { name } }),
  };
}

/** The step that delivers the secret to all hosts. */
function deliveryStep(name: string): Step {
  return {
    line: commandLine('secret deliver', [name], { all: true, wait: true }),
    dryRun: async () => ({ effects: [`The password is stored encrypted, as the secret ${name}. Every host gets it.`] }),
    run: async ({ signal, tell }) => {
      await call('deliverSecret', { params: { name }, body: { hosts: 'all' } }, signal);
      // Wait only for the host that answers, because it opens the repository. The others follow automatically.
      const host = (await call('getCluster', { query: LOCAL }, signal)).local.name;
      tell(`${host} gets the password…`);
      for (let poll = 1; poll <= POLLS_MAX; poll++) {
        const { state } = await call(
          'getHostProgress',
          { params: { name: host }, query: { kind: 'secret', object: name } },
          signal,
        );
        if (state !== 'working') break;
        await pause(POLL_MS, signal);
      }
      return [];
    },
    undo: () => call('deliverSecret', { params: { name }, body: { hosts: [] } }),
  };
}

/** `backup target create`. */
export async function addTarget(): Promise<Form> {
  const [{ local }, projects] = await Promise.all([
    call('getCluster', { query: LOCAL }),
    call('listProjects', { query: LOCAL }),
  ]);
  const keyFileOf = (name = 'NAME') => `${local.secretsDirectory}/${KEY_PROJECT}.${name}`;
  // The step that creates the project for the passwords, unless it exists.
  const projectSteps = projects.items.some(({ name }) => name === KEY_PROJECT)
    ? []
    : [
        step(
          commandLine('project create', [KEY_PROJECT]),
          'createProject',
          () => ({ body: { name: KEY_PROJECT } }),
          () => ({ effects: [] }),
        ),
      ];
  return {
    title: 'Add a backup target',
    submit: 'Add',
    intro: 'A target is an encrypted restic repository. n3x creates it, or opens it if it exists.',
    fields: ({ key = 'password', name }) => [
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
        ? passwordFields('Password', 'Write it down: a restore needs it.', true)
        : [{ name: 'keyFile', label: 'Key file', required: true, initial: keyFileOf(name) }]),
      ...FILES.map(
        ([file, label, hint]): Field => ({ name: file, label, hint, group: 'Files on the hosts, for a server' }),
      ),
    ],
    steps: (values) => {
      const { name = 'NAME', repository = 'REPOSITORY', keyFile = keyFileOf(name), key } = values;
      const secret = `${KEY_PROJECT}.${name}`;
      const flags = { keyFile, ...Object.fromEntries(FILES.map(([file]) => [file, values[file]])) };
      return [
        ...(key === 'password' ? [...projectSteps, secretStep(secret, values), deliveryStep(secret)] : []),
        step(
          commandLine('backup target create', [name, repository], flags),
          'addBackupTarget',
          () => ({ ...LONG_TIMEOUT, params: { name }, body: { repository, ...flags } }),
          () => ({ effects: ['The dry run does not open the repository.'] }),
        ),
      ];
    },
  };
}

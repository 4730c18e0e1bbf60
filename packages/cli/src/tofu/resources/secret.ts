/**
 * The OpenTofu resource `n3x_secret`. The provider never reads a value from the cluster, and stores nothing that
 * derives from one.
 */

import { SECRET_ROUTES, type SecretView } from '@n3x/core/api/secret-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { secretHostsSchema } from '@n3x/core/model/secret/secret';
import { z } from 'zod';
import { WrongAttribute } from '../values/check.ts';
import { isEquivalent } from '../values/drift.ts';
import { ACCEPT, callAccepting } from './consent.ts';
import { existsAlready, IN_PROJECT, namesOf, type Resource, showNotes, type Task, type Written } from './resource.ts';

const { value, encoding, follow } = SECRET_ROUTES.setSecret.body.shape;

const schema = z
  .strictObject({
    ...IN_PROJECT,
    ...ACCEPT,
    /** The value. `Wo` means write-only: tofu passes it to the provider, but does not store it. */
    valueWo: value.optional(),
    /** A plan cannot see the write-only value, so the user changes this number to have a new value written. */
    valueWoVersion: z.int().optional(),
    encoding,
    /** What running VMs do about a new value: `restart`, or `none` to get it at their next start. */
    follow: follow.default('restart'),
    /** The hosts that get the secret as a file. */
    hosts: secretHostsSchema.options[1].optional(),
    allHosts: z.literal(true).optional(),
  })
  .refine((one) => one.valueWo === undefined || one.valueWoVersion !== undefined, {
    path: ['valueWoVersion'],
    message: 'is missing: begin with 1, and raise it for each new value',
  })
  .refine((one) => !(one.allHosts && one.hosts?.length), { path: ['hosts'], message: 'does not go with all_hosts' });
type Settings = z.infer<typeof schema>;

async function viewOf({ cluster, id }: Task): Promise<SecretView | undefined> {
  return (await cluster.secrets()).items.find(({ name }) => name === id);
}

function sorted(hosts: readonly string[] = []): string[] {
  return [...new Set(hosts)].sort();
}

async function find(task: Task): Promise<Settings | undefined> {
  const secret = await viewOf(task);
  if (secret === undefined) return undefined;
  const { setAtMs, valueWoVersion: version } = task.state;
  return {
    ...namesOf(task.id),
    // After somebody else has set a value, the state has no version, and the plan shows that.
    valueWoVersion: setAtMs === secret.setAtMs && typeof version === 'number' ? version : undefined,
    encoding: 'utf8',
    follow: secret.follow,
    ...(secret.hosts === 'all' ? { allHosts: true } : { hosts: sorted(secret.hosts) }),
  };
}

async function write(task: Task, settings: Settings, isNew: boolean): Promise<Written> {
  const { cluster, id } = task;
  const params = { name: id };
  const about = `secret ${id}`;
  const { accept = [] } = settings;
  // The API would overwrite a secret that the caller does not see.
  if (isNew) await cluster.assertMayList('secret', settings.project);
  cluster.clearCache();
  const actual = await find(task);
  if (isNew && actual !== undefined) throw existsAlready('secret', id);
  const { valueWo, valueWoVersion } = settings;
  const hasNewVersion = valueWoVersion !== undefined && valueWoVersion !== actual?.valueWoVersion;
  if (hasNewVersion || settings.follow !== actual?.follow) {
    if (valueWo === undefined) throw new N3xError(ERROR_CODES.invalid, `secret ${id}: this change needs value_wo`);
    const body = { value: valueWo, encoding: settings.encoding, follow: settings.follow };
    showNotes(task, about, await callAccepting(cluster, about, 'setSecret', { params, body, accept }));
    cluster.clearCache();
  }
  const hosts = settings.allHosts ? 'all' : sorted(settings.hosts);
  const hasSameHosts = isEquivalent(hosts, actual?.allHosts ? 'all' : actual?.hosts);
  const deliver = async () =>
    showNotes(task, about, await callAccepting(cluster, about, 'deliverSecret', { params, body: { hosts }, accept }));
  return { finish: async () => hasSameHosts || deliver() };
}

export const SECRET: Resource<Settings> = {
  kind: 'secret',
  schema,
  fixed: ['name', 'project'],
  outputs: {
    schemas: { setAtMs: z.number() },
    renewed: true,
    read: async (task) => ({ setAtMs: (await viewOf(task))?.setAtMs }),
  },
  checkNew({ valueWo }) {
    if (valueWo === undefined)
      throw new WrongAttribute(['valueWo'], 'value_wo: is missing: a new or replaced secret needs its value');
  },
  uid: async (task) => (await viewOf(task))?.createdAtMs.toString(),
  find,
  expected: (settings) => ({
    ...settings,
    accept: undefined,
    valueWo: undefined,
    encoding: 'utf8',
    hosts: sorted(settings.hosts),
  }),
  write,
  async delete(task) {
    const { cluster, id, state } = task;
    const accept = [state['accept']].flat().filter((code) => typeof code === 'string');
    await callAccepting(cluster, `secret ${id}`, 'deleteSecret', { params: { name: id }, accept });
  },
};

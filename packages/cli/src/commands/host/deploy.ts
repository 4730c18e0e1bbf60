/** `host deploy`: hands this host's configuration to n3xd, and tells how its guests have fared. Each activation runs it. */
import { readFile } from 'node:fs/promises';
import type { Declaration } from '@n3x/core/api/collection-routes';
import { describeError, ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { parseJson } from '@n3x/core/base/json';
import { declaredIn, hostCollection } from '@n3x/core/model/deploy/deploy';
import { type Context, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { waitForDeploy, waitForDeployedGuests } from '../../wait/deploy-wait.ts';
import { pollWithProgress } from '../../wait/poll.ts';
import { readHostFile } from '../collection/flake/host-file.ts';
import { flakeGroups } from '../collection/flake/options.ts';
import { activationOf } from './activation.ts';

interface DeployOptions {
  readonly file: string;
  readonly atBoot?: true;
  readonly take?: true;
  readonly prune?: true;
  readonly yes?: true;
  readonly wait?: boolean;
}

async function readDeclared(path: string): Promise<string> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    const wayOut = 'set services.n3x.manageMicrovms or services.n3x.collection on this host, and switch it';
    throw new UsageError(printable(`cannot read what this host declares: ${describeError(error)}`), wayOut);
  }
}

/** Time in ms for which a deploy waits for a join of its host. */
const JOIN_WAIT_MS = 30_000;

/** The objects and images that this host knows of. Undefined without a state, or with one from before its join. */
async function readObjects(context: Context, host: string) {
  const read = { query: { consistency: 'stale' } } as const;
  try {
    const [{ items, more = [] }, images] = await Promise.all([
      context.call('exportObjects', read),
      context.call('listImages', read),
      context.call('getHost', { ...read, params: { name: host } }),
    ]);
    const sizes = images.items.flatMap(({ name, content }) => (content ? [[name, content.bytes]] : []));
    return { all: [...items, ...more], imageBytes: Object.fromEntries(sizes) };
  } catch (error) {
    const code = error instanceof N3xError ? error.code : undefined;
    if (code === ERROR_CODES.notInitialised || code === ERROR_CODES.notFound) return undefined;
    throw error;
  }
}

/**
 * The objects and images of this host's cluster. A deploy needs no quorum, and no cluster. But it waits for a join:
 * guests that it takes for new ones would lose the order of their disks and interfaces.
 */
function knownObjects(context: Context, host: string) {
  const patience = new Deadline(Math.min(JOIN_WAIT_MS, (context.timeoutMs ?? WAIT_TIMEOUT_MS) / 2));
  const check = async () => {
    const known = await readObjects(context, host);
    if (known !== undefined) return known;
    const { initialised, joining } = await context.call('getLocal');
    if (joining === undefined) return initialised && !patience.passed ? undefined : { all: [], imageBytes: {} };
    if (patience.passed) throw new CommandFailure(ERROR_CODES.conflict, printable(joining));
    return undefined;
  };
  const status = () => ({ what: `the join of ${host}`, show: 'n3xctl cluster status' });
  return pollWithProgress(context, new Deadline(2 * JOIN_WAIT_MS), status, check);
}

const textOf = ({ kind, name }: Pick<Declaration, 'kind' | 'name'>) => `${kind} ${name}`;

/** `host deploy`. */
export async function deploy(context: Context, _args: readonly string[], options: DeployOptions): Promise<void> {
  context.refuseStale();
  const text = await readDeclared(options.file);
  const { name: host } = await context.call('getLocal');
  const { all, imageBytes } = await knownObjects(context, host);
  const present = { existing: all.map(({ object }) => object), imageBytes };
  const declared = await readHostFile(flakeGroups(context.terminal), parseJson(text), host, present);
  const { atBoot = false, take = false, prune = false, yes = false } = options;
  const activation = await activationOf(text, atBoot);
  const { isInRollout } = await context.call('handOver', { body: { ...declared, activation, take, prune, yes } });
  const leave = (how: string) =>
    context.show(
      { host, id: activation.id, state: 'handedOver' },
      { names: [host], text: () => `host ${host}: ${how}\n` },
    );
  // A boot must not wait for guests. A rollout would take the host back for a guest that fails or is slow.
  if (atBoot || isInRollout || options.wait === false) return await leave('handed over; warnings tell of what fails');
  const deadline = new Deadline(context.timeoutMs ?? WAIT_TIMEOUT_MS);
  const ended = await waitForDeploy(context, host, activation.id, deadline);
  if (ended === undefined) return await leave('has no quorum; its guests follow as soon as it has one');
  const guests = await waitForDeployedGuests(context, ended, deadline);
  const left = all.filter(
    ({ collection, object }) => collection === hostCollection(host) && !declaredIn(ended, object),
  );
  if (left.length > 0 && !prune) {
    const which = firstFew(
      left.map(({ object }) => textOf(object)),
      5,
    );
    context.note(
      `note: no longer declared, and kept with all data: ${which}. Unless another host is to get them, \`n3xctl host deploy --prune\` deletes them`,
    );
  }
  const lines = guests.flatMap(({ name, failure, text }) => (failure ? [] : `vm ${name}: ${printable(text)}\n`));
  const problems = [
    ...ended.problems.map((one) => `${textOf(one)}: ${one.message}`),
    ...guests.flatMap(({ name, failure, text }) => (failure ? `vm ${name}: ${text}` : [])),
  ];
  const summary = lines.length + problems.length === 0 ? [`host ${host}: unchanged\n`] : [];
  await context.show(
    { host, id: activation.id, state: 'done', guests, problems: ended.problems },
    { names: guests.map(({ name }) => name), text: () => [...lines, ...summary].join('') },
  );
  const [first, ...others] = problems;
  if (first === undefined) return;
  for (const problem of others.reverse()) context.note(`error: ${printable(problem)}`);
  throw new CommandFailure(ended.problems.length > 0 ? ERROR_CODES.refused : ERROR_CODES.driver, printable(first));
}

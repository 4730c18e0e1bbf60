/**
 * The verbs about the NixOS systems of hosts: `host generations`, `host diff` and `host drift`. A generation here is a
 * numbered NixOS system. Drift is a difference between what a host runs and what it should run.
 */
import type { HostDrift } from '@n3x/core/api/host-system-routes';
import { N3xError } from '@n3x/core/base/errors';
import type { Context } from '../../invocation/context.ts';
import { ExitWith } from '../../output/exit-codes.ts';
import { differencesText, driftTable, generationTable } from '../../output/system-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { parseWholeNumber } from '../../sdk/requests/number.ts';
import { parseHostsFlake } from '../../sdk/requests/rollout-request.ts';

const GENERATION_MAX = 1_000_000_000;
/** Maximum number of hosts that evaluate at the same time. Each host evaluates its own configuration. */
const PARALLEL = 8;
/** Exit codes as in diff(1): 0 without drift, 1 with drift, and 2 if a host could not be checked. */
const EXIT = { drift: 1, trouble: 2 } as const;

/** The flag that names a flake. */
export interface FlakeOption {
  readonly flake?: string;
}

function flakeOf(context: Context, { flake }: FlakeOption): { flake?: string } {
  return flake === undefined ? {} : { flake: parseHostsFlake('--flake', flake, context.pathBase) };
}

/** `host generations HOST`. */
export async function generations(context: Context, args: readonly string[]): Promise<void> {
  context.refuseStale();
  const params = { name: args[0] ?? '' };
  const answer = await context.call('listGenerations', { params });
  const names = answer.items.map(({ generation }) => String(generation));
  const isWide = context.options.output === 'wide';
  await context.show(answer, { names, text: () => generationTable(answer, context.paint, isWide) });
}

/** `host diff HOST [--flake REF | GENERATION [GENERATION]]`. */
export async function diff(context: Context, args: readonly string[], options: FlakeOption): Promise<void> {
  context.refuseStale();
  const [name = '', ...given] = args;
  const [from, to] = given.map((text) => parseWholeNumber('generation', text, 1, GENERATION_MAX));
  if (from !== undefined && options.flake !== undefined) {
    throw new UsageError('compare with --flake or with generations, not with both');
  }
  const query = {
    ...flakeOf(context, options),
    ...(from === undefined ? {} : { from: String(from) }),
    ...(to === undefined ? {} : { to: String(to) }),
  };
  const answer = await context.call('compareSystems', { params: { name }, query });
  await context.show(answer, { names: [...answer.units, ...answer.packages], text: () => differencesText(answer) });
}

/** The drift of one host, or the reason why it could not be checked. */
export type DriftRow = HostDrift | { readonly host: string; readonly problem: string };

async function driftRow(context: Context, name: string, query: FlakeOption): Promise<DriftRow> {
  try {
    return await context.call('getHostDrift', { params: { name }, query });
  } catch (error) {
    if (!(error instanceof N3xError) || error.code === 'N3X_NO_QUORUM') throw error;
    return { host: name, problem: error.message };
  }
}

/**
 * Returns the named hosts, or all that run NixOS. An unreachable host is returned as a finished row instead of a name.
 */
async function hostsOf(context: Context, names: readonly string[]): Promise<(string | DriftRow)[]> {
  const read = { deadline: context.requestDeadline(), query: context.consistency };
  const { items } = await context.call('listHosts', read);
  const all = items.filter(({ facts }) => facts?.features.includes('nixos') === true).map(({ name }) => name);
  const unreachable = new Set(items.filter(({ reachable }) => !reachable).map(({ name }) => name));
  const wanted = names.length === 0 ? all : names;
  return wanted.map((name) => (unreachable.has(name) ? { host: name, problem: 'unreachable' } : name));
}

/** `host drift [HOST...] [--flake REF]`. */
export async function drift(context: Context, args: readonly string[], options: FlakeOption): Promise<void> {
  context.refuseStale();
  const query = flakeOf(context, options);
  const wanted = await hostsOf(context, [...new Set(args)]);
  const rows: DriftRow[] = [];
  for (let at = 0; at < wanted.length; at += PARALLEL) {
    const batch = wanted.slice(at, at + PARALLEL);
    rows.push(
      ...(await Promise.all(batch.map((one) => (typeof one === 'string' ? driftRow(context, one, query) : one)))),
    );
  }
  const drifted = rows.filter((row) => 'items' in row && row.items.length > 0);
  await context.show(
    { hosts: rows },
    {
      names: drifted.map(({ host }) => host),
      text: () => driftTable(rows, context.paint, context.options.output === 'wide'),
    },
  );
  // A host counts as unchecked after an error, or if it shows no drift but had no flake to compare with.
  const isUnchecked = (row: DriftRow) =>
    row.problem !== '' || ('items' in row && row.flake === null && row.items.length === 0);
  if (rows.some(isUnchecked)) throw new ExitWith(EXIT.trouble);
  if (drifted.length > 0) throw new ExitWith(EXIT.drift);
}

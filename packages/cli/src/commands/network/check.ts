/** `network check NAME`: asks every host which others it reaches over the network. */
import type { NetworkCheck } from '@n3x/core/api/host-network-routes';
import { N3xError } from '@n3x/core/base/errors';
import { problemsOfNetwork } from '@n3x/core/model/network/network-problem';
import type { Context } from '../../invocation/context.ts';
import { ExitWith } from '../../output/exit-codes.ts';
import { checkTable } from '../../output/network-check-text.ts';

/** Hosts that are checked at the same time. */
const PARALLEL = 8;
const PROBLEM_EXIT_CODE = 1;

/** Runs the verb. */
export async function check(context: Context, [network = '']: readonly string[]): Promise<void> {
  context.refuseStale();
  // Fail early if the network does not exist.
  const { spec } = await context.call('getNetwork', { params: { name: network } });
  const { items: hosts } = await context.call('listHosts');
  const checkHost = async ({ name, reachable, facts }: (typeof hosts)[number]): Promise<NetworkCheck> => {
    const failed = (problem: string) => ({ host: name, items: [], problems: [problem], notes: [] });
    if (!reachable) return failed('unreachable');
    try {
      const found = await context.call('checkNetwork', { params: { name, network } });
      // Add the problems that the host has reported in its facts.
      const reported = [
        facts?.firewall ?? [],
        facts?.shaping ?? [],
        problemsOfNetwork(facts, network, spec.link?.bridge),
      ];
      return { ...found, problems: [...new Set([...reported.flat(), ...found.problems])] };
    } catch (error) {
      // These two errors end the whole check. Any other API error counts as a problem of this host.
      if (!(error instanceof N3xError) || ['N3X_NO_QUORUM', 'N3X_REFUSED'].includes(error.code)) throw error;
      return failed(error.message);
    }
  };
  const rows: NetworkCheck[] = [];
  for (let at = 0; at < hosts.length; at += PARALLEL) {
    rows.push(...(await Promise.all(hosts.slice(at, at + PARALLEL).map(checkHost))));
  }
  const hasProblem = ({ problems, items }: NetworkCheck) =>
    problems.length > 0 || items.some((one) => one.problem !== '');
  const names = rows.filter(hasProblem).map(({ host }) => host);
  await context.show({ hosts: rows }, { names, text: () => checkTable(rows, context.paint) });
  if (names.length > 0) throw new ExitWith(PROBLEM_EXIT_CODE);
}

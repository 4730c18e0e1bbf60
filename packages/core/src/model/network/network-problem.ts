/** What keeps the networks of a host from working. It loads no schema, so that n3xctl starts fast. */
import type { HostFacts } from '../host/host.ts';

export type NetworkProblem = NonNullable<HostFacts['networkProblems']>[number];

/** One line about a problem, for its host. */
export function networkProblemText({ network, message }: NetworkProblem): string {
  return network === undefined ? message : `network ${network} does not work on it: ${message}`;
}

/** The messages that concern one network. A network on a host's own `bridge` needs none of the shared parts. */
export function problemsOfNetwork(
  facts: Pick<HostFacts, 'networkProblems'> | undefined,
  name: string,
  bridge: string | undefined,
): string[] {
  return (facts?.networkProblems ?? [])
    .filter(({ network }) => (network === undefined ? bridge === undefined : network === name))
    .map(({ message }) => message);
}

/** Checks whether the networks of n3x, their name servers and the guests' own taps work on this host. */
import { hostNetworks } from '@n3x/core/host/networks/host-networks';
import { networkProblemText } from '@n3x/core/model/network/network-problem';
import { allNetworks } from '@n3x/core/ports/networks';
import { bad, ok, some, unknown } from '../survey/check-result.ts';
import type { Check } from '../survey/survey.ts';

/** Reports what n3xd has found while it keeps the networks. */
export const networks: Check = async ({ subject: { running }, host }) => {
  if (running === undefined) return [unknown('only a running n3xd knows the networks of this host')];
  const names = running.state ? allNetworks(hostNetworks(running.state, host?.id)).map(({ name }) => name) : [];
  const problems = (host?.facts?.networkProblems ?? []).map((problem) =>
    bad(networkProblemText(problem), `n3xctl network check ${problem.network ?? names[0] ?? 'NETWORK'}`),
  );
  const taps = (host?.unmetNeeds?.taps ?? []).flatMap(({ uid, message }) => {
    const vm = [...(running.state?.vms() ?? [])].find((one) => one.uid === uid);
    return vm === undefined ? [] : bad(`vm ${vm.name}: ${message}`, `n3xctl vm show ${vm.name}`);
  });
  const summary = names.length === 0 ? 'this host has no networks of n3x' : `n3xd has set up ${some(names)}`;
  return [ok(summary), ...problems, ...taps];
};

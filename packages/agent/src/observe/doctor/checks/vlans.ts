/** Checks whether the host's own bridges carry the VLANs of networks. */
import { hostNetworks } from '@n3x/core/host/networks/host-networks';
import { blockedText } from '@n3x/core/model/network/bridge-text';
import { readPortVlans, vlanProblem } from '../../../drivers/network/bridge-vlans.ts';
import { parseLinks } from '../../../drivers/network/links.ts';
import { run } from '../../../drivers/network/programs.ts';
import { isTagged } from '../../../drivers/network/vlan-switch.ts';
import { bad, ok, some, unknown } from '../survey/check-result.ts';
import type { Check } from '../survey/survey.ts';

/** Reports each network whose VLAN cannot pass through its bridge on this host. */
export const vlans: Check = async ({ subject: { running, exec }, host }) => {
  if (running === undefined) return [unknown('only a running n3xd knows the networks of this host')];
  const lans = (running.state && hostNetworks(running.state, host?.id).lans?.filter(isTagged)) ?? [];
  if (lans.length === 0) return [ok('no network uses a VLAN on a bridge of this host')];
  const links = parseLinks(await run(exec, ['ip', '-json', '-details', 'address', 'show']), '');
  const ports = await readPortVlans(exec);
  const problems = lans.flatMap((lan) => {
    const problem =
      vlanProblem(links, ports, lan) ?? host?.facts?.blockedNetworks?.find((one) => one.network === lan.name);
    if (problem === undefined) return [];
    const remedy = 'command' in problem ? problem.command : `n3xctl network check ${lan.name}`;
    return bad(blockedText({ ...problem, network: lan.name }), remedy);
  });
  const names = some(lans.map(({ name }) => name));
  return [ok(`the bridges carry the VLANs of ${names}; \`n3xctl cluster test\` also tries your switch`), ...problems];
};

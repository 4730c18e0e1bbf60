/** Random commands about the deploys of the first host. */
import * as fc from 'fast-check';
import type { Command } from '../command.ts';
import type { ClusterState } from '../state/state.ts';

/** Makes the command that continues the host's deploy, or one that begins or forgets a deploy. */
export const arbitraryDeploy = fc
  .record({
    verb: fc.constantFrom('begin', 'continue', 'continue', 'forget'),
    cause: fc.constantFrom('switch', 'boot'),
    version: fc.nat(3),
    names: fc.subarray(['a', 'db', 'web']),
  })
  .map(({ verb, cause, version, names }) => (state: ClusterState): Command => {
    const hostId = 1;
    const last = state.host(hostId)?.deploy;
    const objects = names.map((name) => ({ kind: 'vm' as const, name }));
    if (last === undefined || verb === 'begin') {
      const activation = { id: `a${state.index}`, digest: String(version), cause, askedAtMs: version };
      return { type: 'deployBegin', hostId, activation, objects, ...(last && { after: last.id }) };
    }
    if (verb === 'forget') return { type: 'deployForget', hostId };
    if (last.state === 'done') return { type: 'deployResume', hostId, id: last.id };
    const problems = objects.map((one) => ({ ...one, message: 'another host has it', awaitsHost: true as const }));
    return { type: 'deployEnd', hostId, id: last.id, index: last.index, problems, changed: names };
  });

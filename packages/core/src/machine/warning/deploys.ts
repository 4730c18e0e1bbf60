/** Warnings about objects that are not as their host's configuration declares them. */
import { firstFew } from '../../base/first-few.ts';
import type { Host } from '../../model/host/host.ts';
import type { WarningCode } from '../../model/warning/warning.ts';
import { referenceText } from '../collection/members.ts';
import { hasLeftBuild } from '../deploy/owners.ts';
import type { ClusterState } from '../state/state.ts';

/** Maximum number of objects that one warning names. */
const NAMED_MAX = 3;

interface DeployWarning {
  readonly topic: string;
  readonly code: WarningCode;
  readonly message: string;
}

/** The warnings about a host's last deploy. */
export function* deployProblems(state: ClusterState, { name: host, deploy }: Host): Generator<DeployWarning> {
  if (deploy?.state !== 'done') return;
  const again = `run \`n3xctl host deploy\` on ${host}`;
  if (deploy.isOutdated) {
    const message = `it has booted an older configuration than its guests have. Deploy the newer one again, or ${again} to take the guests back`;
    yield { topic: 'generation', code: 'DeployBehind', message };
  }
  if (deploy.problems.length > 0) {
    const texts = deploy.problems.map((one) => `${referenceText(one)}: ${one.message}`);
    yield { topic: 'deploy', code: 'DeployFailed', message: `its last deploy left out ${firstFew(texts, NAMED_MAX)}` };
  }
  const behind = deploy.objects
    .filter((one) => hasLeftBuild(state, one) && state.vm(one.name)?.collection !== undefined)
    .map(({ name }) => name);
  if (behind.length > 0) {
    const message = `${firstFew(behind, NAMED_MAX)} went back from the build that its configuration has, as \`n3xctl vm history ${behind[0]}\` shows. Deploy a fix, or ${again} to try again`;
    yield { topic: 'guests', code: 'DeployBehind', message };
  }
}

/** The random commands of the state machine's properties reach every type of command. */
import { playFollows } from '@n3x/core/host/follow/test-cluster';
import { applyProposal } from '@n3x/core/machine/apply';
import { arbitraryBackupHistory } from '@n3x/core/machine/backup/test-histories';
import { playChannels } from '@n3x/core/machine/channel/test-cluster';
import { COMMAND_FORMATS, type Command, commandSchema } from '@n3x/core/machine/command';
import { playDevices } from '@n3x/core/machine/device/test-cluster';
import { playDivergence } from '@n3x/core/machine/host/test-divergence';
import { playImages } from '@n3x/core/machine/image/test-cluster';
import { playMerge } from '@n3x/core/machine/merge/test-merge';
import { arbitraryMirrorHistory } from '@n3x/core/machine/mirror/test-arbitrary';
import { playLiveMigration } from '@n3x/core/machine/move/test-live';
import { playNetboot } from '@n3x/core/machine/netboot/test-cluster';
import { playLan } from '@n3x/core/machine/network/test-lan';
import { playRunningChanges } from '@n3x/core/machine/pending/test-cluster';
import { SampleCluster } from '@n3x/core/machine/sample';
import { arbitraryDataHistory } from '@n3x/core/machine/snapshot/test-arbitrary';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { arbitraryStep, type Step } from '@n3x/core/machine/test-arbitrary';
import { arbitraryPlacesHistory } from '@n3x/core/machine/test-arbitrary-places';
import { fresh, take } from '@n3x/core/machine/test-steps';
import { playPoolMove } from '@n3x/core/machine/volume/test-pool-move';
import { playLostChanges } from '@n3x/core/machine/volume/test-recovered';
import { keyIdOf } from '@n3x/core/model/user/user';
import * as fc from 'fast-check';
import t from 'tap';

/** Few histories get as far as the copy of a volume, so each one also reports its progress. */
function withProgress(command: Command): Command[] {
  if (command.type !== 'volumeMoveCopied') return [command];
  const { hostId, uid, index } = command;
  return [{ type: 'volumeMoveCopying', hostId, uid, index, copiedBytes: 1 }, command];
}

/** Only a login can invite a device, and random commands have no sender. */
function invitesDevice(): boolean {
  const lab = new SampleCluster();
  const first = 'a'.repeat(64);
  const login = 'b'.repeat(64);
  const atMs = 1000;
  lab.apply({ type: 'userInvite', name: 'ann', secretHash: first, ttlSeconds: 60 }, { atMs });
  lab.apply({ type: 'keyLogin', invitation: keyIdOf(first), secretHash: login }, { atMs });
  const by = { principal: 'ann', host: 'n1', user: 'ann', key: keyIdOf(login) };
  const command = { type: 'keyInvite', secretHash: 'c'.repeat(64), ttlSeconds: 60 } as const;
  const proposal = { format: COMMAND_FORMATS[1], requestId: 'invite', atMs, by, command };
  applyProposal(lab.state, { index: lab.state.index + 1, term: 1 }, proposal);
  return lab.state.table('key').get(keyIdOf(command.secretHash))?.user === 'ann';
}

t.test('the random commands have every kind of effect', async (t) => {
  const effects = new Set<string>();
  const note = (state: ClusterState, command: Command, atMs: number): void => {
    const index = state.index + 1;
    const proposal = { format: COMMAND_FORMATS[1], requestId: `r${index}`, atMs, command };
    const outcome = applyProposal(state, { index, term: 1 }, proposal);
    const result = outcome.type === 'applied' ? outcome.result : undefined;
    if (result?.ok === true && result.changed) effects.add(command.type);
    if (result?.ok === false) effects.add(result.error.code);
  };
  const count = (steps: readonly Step[]): void => {
    const state = fresh();
    // As if all hosts had just been upgraded.
    if (state.cluster !== undefined) state.put({ ...state.cluster, commandFormat: COMMAND_FORMATS[0] });
    for (const step of steps) {
      if (step.type !== 'command') take(state, step);
      else for (const command of withProgress(step.make(state))) note(state, command, step.atMs);
    }
  };
  // It takes a host that was removed and is back under its name: `host-back.test.ts`.
  const types = commandSchema.options.map((option) => option.shape.type.value).filter((type) => type !== 'vmDataFound');
  const missing = () => types.filter((type) => type !== 'eventRecord' && !effects.has(type));
  const runs = fc.array(arbitraryStep, { minLength: 50, maxLength: 100 });
  for (const type of playLan()) effects.add(type);
  // Commands about data need a cluster that has some.
  for (const play of await fc.sample(arbitraryDataHistory, { numRuns: 30, seed: 1 })) {
    for (const type of play().effects) effects.add(type);
  }
  for (const play of await fc.sample(arbitraryBackupHistory, { numRuns: 16, seed: 1 })) {
    for (const type of play()) effects.add(type);
  }
  const histories = [
    ...(await fc.sample(arbitraryMirrorHistory, { numRuns: 30, seed: 1 })),
    ...(await fc.sample(arbitraryPlacesHistory, { numRuns: 30, seed: 1 })),
  ];
  for (const play of histories) {
    for (const type of play().effects) effects.add(type);
  }
  for (const type of [...playChannels(), ...playDevices(), ...playImages(), ...playLiveMigration()]) effects.add(type);
  for (const type of [...playNetboot(), ...playDivergence(), ...playFollows()]) effects.add(type);
  const refusal = { work: 'set/web', code: 'N3X_REFUSED', message: 'no' };
  const noted = new SampleCluster().apply({ type: 'hostRefusal', hostId: 1, refusal });
  if (noted.ok && noted.changed) effects.add('hostRefusal');
  const resumed = new SampleCluster().apply({ type: 'clusterResumed' });
  if (resumed.ok && resumed.changed) effects.add('clusterResumed');
  for (const type of [...playLostChanges(), ...playPoolMove(), ...playRunningChanges(), ...playMerge()])
    effects.add(type);
  if (invitesDevice()) effects.add('keyInvite');
  // Every new command makes the others rarer.
  for (let seed = 1; seed <= 40 && missing().length > 0; seed++) {
    for (const steps of await fc.sample(runs, { numRuns: 400, seed })) count(steps);
  }
  t.same(missing(), []);
  const codes = ['N3X_CONFLICT', 'N3X_INVALID', 'N3X_NOT_FOUND', 'N3X_REFUSED'];
  t.same(
    [...codes, 'N3X_TOKEN_EXPIRED', 'N3X_TOKEN_INVALID', 'N3X_TOKEN_USED'].filter((code) => !effects.has(code)),
    [],
  );
});

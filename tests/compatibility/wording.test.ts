/** A build that words everything differently has the same hashes as this one, and as the released builds. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { applyConfState, applyProposal } from '@n3x/core/machine/apply';
import { arbitraryBackupHistory } from '@n3x/core/machine/backup/test-histories';
import { playChannels } from '@n3x/core/machine/channel/test-cluster';
import { COMMAND_FORMATS, type Command, type Proposal } from '@n3x/core/machine/command';
import { playDevices } from '@n3x/core/machine/device/test-cluster';
import { playDivergence } from '@n3x/core/machine/host/test-divergence';
import { playImages } from '@n3x/core/machine/image/test-cluster';
import { arbitraryMirrorHistory } from '@n3x/core/machine/mirror/test-arbitrary';
import { playLiveMigration } from '@n3x/core/machine/move/test-live';
import { playNetboot } from '@n3x/core/machine/netboot/test-cluster';
import { playLan } from '@n3x/core/machine/network/test-lan';
import { decodeProposal } from '@n3x/core/machine/proposal-codec';
import { SAMPLE_START_MS, SampleCluster } from '@n3x/core/machine/sample';
import { arbitraryDataHistory } from '@n3x/core/machine/snapshot/test-arbitrary';
import { differences } from '@n3x/core/machine/state/difference';
import { ClusterState } from '@n3x/core/machine/state/state';
import type { Changes } from '@n3x/core/machine/state/transaction';
import { arbitraryStep } from '@n3x/core/machine/test-arbitrary';
import * as fc from 'fast-check';
import t from 'tap';
import type { Recording } from './recording.ts';
import { reworded } from './reworded.ts';

/** The fields in which the two builds have stored different texts. */
const worded = new Set<string>();

function copyOf(state: ClusterState): ClusterState {
  const copy = new ClusterState(state.limits);
  for (const object of state.objects()) copy.put(object);
  copy.advance(state.index);
  return copy;
}

function proposalOf(state: ClusterState, command: Command, more: Partial<Proposal> = {}): Proposal {
  const index = state.index + 1;
  const { requestId = `r${index}`, atMs = SAMPLE_START_MS + index * 1000 } = more;
  return { format: COMMAND_FORMATS[1], requestId, atMs, command };
}

function changesOf(apply: typeof applyProposal, state: ClusterState, proposal: Proposal): Changes['changes'] {
  const outcome = apply(state, { index: state.index + 1, term: 1 }, proposal);
  return outcome.type === 'applied' ? outcome.changes : [];
}

/** Applies to `twin` in other words what has made these changes to `state`. Throws unless the hashes agree. */
function follow(twin: ClusterState, state: ClusterState, proposal: Proposal, changes: Changes['changes']): void {
  const theirs = new Map(changesOf(reworded.applyProposal, twin, proposal));
  const paths = [...new Map(changes)].flatMap(([key, object]) =>
    differences(object, theirs.get(key)).map(({ path }) => `${object?.kind}.${path}`),
  );
  if (twin.hash() !== state.hash()) throw new Error(`${proposal.command.type} depends on wording: ${paths.join(', ')}`);
  for (const path of paths) worded.add(path);
}

/** Reports that repeat the statuses in the words of one build. */
function* echoes(state: ClusterState, twin: ClusterState): Generator<Command> {
  for (const { name, uid, assignment, status } of [...state.vms()]) {
    if (assignment === null || status.message === twin.vm(name)?.status.message) continue;
    yield { type: 'vmReport', hostId: assignment.hostId, reports: [{ name, uid, epoch: assignment.epoch, status }] };
  }
}

t.test('logs of the latest release give its hashes', async (t) => {
  for (const name of ['backups', 'clones', 'follows', 'live', 'moves', 'sets', 'upkeep']) {
    const file = join(import.meta.dirname, `5c191af5/log/${name}.json.gz`);
    const recording = JSON.parse(gunzipSync(readFileSync(file)).toString()) as Recording;
    const records = recording.records.map(([key, bytes]) => [key, Buffer.from(bytes, 'base64')] as const);
    const state = ClusterState.fromRecords(recording.index, records);
    for (const [term, data] of recording.entries) {
      const index = state.index + 1;
      if (typeof data !== 'string') reworded.applyConfState(state, index, data);
      else {
        const decoded = decodeProposal(Buffer.from(data, 'base64'));
        if (decoded.ok) reworded.applyProposal(state, { index, term }, decoded.proposal);
        else reworded.applyEmpty(state, index);
      }
    }
    t.same([state.index, state.hash()], recording.hashes.at(-1), name);
  }
});

t.test('random commands give the same hashes, also if hosts repeat a text', async (t) => {
  const play = fc.property(fc.array(arbitraryStep, { minLength: 50, maxLength: 100 }), (steps) => {
    const { state } = new SampleCluster();
    const twin = copyOf(state);
    const both = (proposal: Proposal) => follow(twin, state, proposal, changesOf(applyProposal, state, proposal));
    for (const step of steps) {
      if (step.type === 'command') both(proposalOf(state, step.make(state), step));
      else {
        applyConfState(state, state.index + 1, step.confState);
        reworded.applyConfState(twin, state.index, step.confState);
      }
      for (const echo of echoes(state, twin)) both(proposalOf(state, echo));
    }
  });
  await fc.assert(play, { endOnFailure: true });
  for (const path of ['event.message', 'request.result.error.message', 'vm.status.message'])
    t.ok(worded.has(path), path);
});

t.test('so do the commands that need a prepared cluster', async (t) => {
  const { apply } = SampleCluster.prototype;
  t.teardown(() => {
    SampleCluster.prototype.apply = apply;
  });
  const twins = new WeakMap<ClusterState, ClusterState>();
  SampleCluster.prototype.apply = function (command, options) {
    const { state } = this;
    const known = twins.get(state);
    // A change of the members has passed the twin by.
    const twin = known?.index === state.index ? known : copyOf(state);
    twins.set(state, twin);
    const proposal = proposalOf(state, command, options);
    const result = apply.call(this, command, options);
    follow(twin, state, proposal, this.last.changes);
    return result;
  };
  for (const play of [playChannels, playDevices, playDivergence, playImages, playLan, playLiveMigration, playNetboot])
    play();
  for (const histories of [arbitraryBackupHistory, arbitraryDataHistory, arbitraryMirrorHistory]) {
    for (const play of await fc.sample<() => unknown>(histories, { numRuns: 4 })) play();
  }
  t.ok(worded.has('backup.message'));
});

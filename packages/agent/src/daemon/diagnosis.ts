/** Connects a running daemon with its checks and its part of a support bundle. Both are loaded on first use. */
import { describeError } from '@n3x/core/base/errors';
import type { ApiBackend, HostDiagnosis } from '../api/calls/backend.ts';
import { exec } from '../base/exec.ts';
import type { LoadedConfig } from '../config/load.ts';
import type { DiskHealth } from '../drivers/smart/disk-health.ts';
import type { Pending } from '../observe/doctor/examine.ts';
import { noteBackup } from '../observe/doctor/survey/last-backup.ts';
import type { Subject } from '../observe/doctor/survey/subject.ts';
import { asError } from '../transport/error-text.ts';
import type { PeerNode, StreamAcceptor } from '../transport/node.ts';
import { answerProbe, PROBE_PROTOCOL } from '../transport/probe.ts';
import type { Journal } from './journal.ts';
import type { Member } from './member.ts';

/** The parts of a daemon that its diagnosis needs. */
export interface DiagnosedDaemon {
  readonly loaded: LoadedConfig;
  readonly member: Member | null;
  readonly journal: Journal;
  readonly disks: DiskHealth;
}

type Backend = Pick<ApiBackend, 'local' | 'keyring'>;

/** Gathers what the checks examine: the host's configuration, and the state of its running daemon. */
function subjectOf({ loaded, member, disks }: DiagnosedDaemon, backend: Backend): Subject {
  const running = {
    local: backend.local(),
    state: member?.view?.state,
    hasQuorum: member?.shell.status.hasQuorum === true,
    isConnected: (hostId: number) => member?.contacts.to(hostId).connected === true,
    isFrozen: (vm: string) => (member?.processes.frozenSinceMs(vm) ?? null) !== null,
    disks,
  };
  return { config: loaded.config, exec, root: '/', running };
}

/** Creates the diagnosis of a daemon. Concurrent requests share their running checks. */
export function hostDiagnosis(daemon: DiagnosedDaemon, backend: Backend): HostDiagnosis {
  const pending: Pending = new Map();
  const examine: HostDiagnosis['examine'] = async (maySeeVm, token) => {
    const { examinationOf, runChecks } = await import('../observe/doctor/examine.ts');
    // With a join token, the checks also test whether this host could join. Such a run is not shared.
    const subject = { ...subjectOf(daemon, backend), token };
    return examinationOf(
      subject.config.name,
      await runChecks(subject, token === undefined ? pending : new Map()),
      maySeeVm,
    );
  };
  return {
    examine,
    collect: async (sees, logs) => {
      const { collectPart } = await import('../observe/support/collect.ts');
      const raft = { ...backend.local(), ...daemon.member?.shell.status };
      return await collectPart({
        subject: subjectOf(daemon, backend),
        values: daemon.loaded.values,
        examination: examine(sees),
        logs,
        sees,
        daemon: { raft, keyring: () => backend.keyring() },
      });
    },
    backedUp: (clusterId) =>
      noteBackup(daemon.loaded.config.dataDir, clusterId).catch((error: unknown) =>
        daemon.journal.log('warn', 'backup.notRecorded', { message: describeError(error) }),
      ),
  };
}

/** Starts to answer the probes with which the checks of other hosts test their connection to this one. */
export async function serveProbes(node: PeerNode, daemon: DiagnosedDaemon, backend: Backend): Promise<void> {
  const answer = async (...[stream, connection]: Parameters<StreamAcceptor>): Promise<void> => {
    await answerProbe(stream, connection, async (request) => {
      const { probeAnswer } = await import('../observe/doctor/survey/peers.ts');
      const from = node.connections(request.peerId).map(({ remoteAddr }) => remoteAddr.toString());
      return await probeAnswer(subjectOf(daemon, backend), request, from);
    });
  };
  const acceptStream: StreamAcceptor = (stream, connection) =>
    void answer(stream, connection).catch((error: unknown) => stream.abort(asError(error)));
  await node.serve(PROBE_PROTOCOL, acceptStream, { maxInboundStreams: 4, maxOutboundStreams: 4 });
}

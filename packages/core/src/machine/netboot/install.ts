/**
 * Applies the commands about installs. An install puts NixOS on a bare machine, and lasts from `host accept` until that
 * machine joins as a host. Its `layout` describes the disks of the host's configuration, and `files` names the secret
 * for each path on the new host.
 */

import { ERROR_CODES } from '../../base/errors.ts';
import { firstFew } from '../../base/first-few.ts';
import type { Token } from '../../model/cluster/cluster.ts';
import type { BareDisk } from '../../model/host/hardware.ts';
import { diskText } from '../../model/host/hardware-text.ts';
import type { Host } from '../../model/host/host.ts';
import { CLASS_LABEL } from '../../model/netboot/boot-image.ts';
import { configurationsOf, INSTALLS_MAX, type Install, isInstalling } from '../../model/netboot/install.ts';
import { vmVolumes } from '../../model/vm/vm.ts';
import { applyTokenCreate } from '../host/token.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';
import { clip, type Transaction } from '../state/transaction.ts';
import { done, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import type { InstallReport, NetbootCommand } from './commands.ts';
import { chooseDisks } from './disks.ts';
import { sweepImages, wantImage, whyNotServed } from './images.ts';

/** Lifetime in ms of an install's join token. Only the accepted machine's key can use the token. */
const TOKEN_MS = 7 * 86_400_000;
/** Maximum number of tokens of one install. */
const TOKENS_MAX = 16;

type Accept = NetbootCommand<'installAccept'>;

/** Returns the install of the machine with this peer key. */
export function installOfPeer(state: ClusterState, peerId: string): Install | undefined {
  for (const install of state.table('install').all()) if (install.peerId === peerId) return install;
  return undefined;
}

/** Why the installer may not write yet, although its system is built. A netboot host would have nothing to boot. */
export function installBlocker(state: ClusterState, { layout, built, step }: Install): string | undefined {
  return step === 'ready' && layout.netboots && built !== undefined ? whyNotServed(state, built.toplevel) : undefined;
}

/** Why the configuration does not suit the machine, or undefined if it does. */
function whyUnfit({ name, layout, machine, files }: Accept): string | undefined {
  if (layout.system !== machine.system)
    return `the configuration is for ${layout.system}, and the machine is ${machine.system}: choose another class`;
  if (!layout.firmware.includes(machine.firmware))
    return `the configuration needs the firmware ${layout.firmware.join(' or ')}, and the machine has booted with ${machine.firmware}: change that in its setup, or choose another class`;
  if ((layout.name ?? name) !== name)
    return `the configuration names its host ${layout.name}: remove services.n3x.settings.name from it`;
  const isOnDisk = (path: string) => layout.mounts.some((mount) => mount === '/' || `${path}/`.startsWith(`${mount}/`));
  const lost = [layout.dataDir, ...Object.keys(files)].find((path) => !isOnDisk(path) || path.startsWith('/run/'));
  return (
    lost &&
    `${lost} is on no disk of the layout, so a reboot would lose it: use a path in ${layout.mounts.join(' or ') || 'a file system of disko'}`
  );
}

/** Returns a message if the disk belongs to a member of the cluster. Members report the ids of their disks. */
function memberDiskProblem(state: ClusterState, disk: BareDisk): string | undefined {
  const host = [...state.hosts()].find(({ facts }) =>
    facts?.hardware?.disks.some(({ uuid }) => uuid && uuid === disk.uuid),
  );
  if (host === undefined) return undefined;
  const vms = [...state.vms()].filter((vm) => vmVolumes(vm).some(({ place }) => place?.hostId === host.id));
  const data =
    vms.length === 0
      ? ''
      : `, which has the volumes of ${firstFew(
          vms.map(({ name }) => name),
          5,
        )}`;
  return `the disk ${diskText(disk)} belongs to host ${host.name}${data}: boot that host again, or give it up with \`n3xctl host delete ${host.name}\``;
}

function acceptRefusal(state: ClusterState, command: Accept): Verdict | undefined {
  const { name, machine, files } = command;
  if (state.hostByName(name) !== undefined)
    return no(ERROR_CODES.conflict, `the cluster has a host ${name} already: choose another name`, { name });
  const unfit = whyUnfit(command);
  if (unfit !== undefined) return no(ERROR_CODES.invalid, unfit, { name });
  const missing = Object.values(files).find((secret) => state.table('secret').get(secret) === undefined);
  if (missing !== undefined) return notFound('secret', missing);
  const choice = chooseDisks(machine, command);
  if ('error' in choice) return { ok: false, error: choice.error };
  const [taken] = [...choice.disks.values()].flatMap((disk) => memberDiskProblem(state, disk) ?? []);
  return taken === undefined ? undefined : no(ERROR_CODES.refused, taken, { name });
}

/**
 * Returns the unused join tokens of an install. It has one for each request to write, because the cluster cannot know
 * which answer has reached the installer.
 */
function unusedTokens(state: ClusterState, { peerId }: Install): Token[] {
  return [...state.table('token').all()].filter(({ forPeer, usedBy }) => forPeer === peerId && usedBy === undefined);
}

function revokeTokens(tx: Transaction, install: Install): void {
  for (const token of unusedTokens(tx.state, install)) tx.delete(token);
}

function deleteInstall(tx: Transaction, install: Install): void {
  revokeTokens(tx, install);
  tx.delete(install);
  sweepImages(tx);
}

/**
 * Applies `installAccept`. It replaces a failed install, or the install of the same name on a machine that has
 * restarted.
 */
export function applyInstallAccept(tx: Transaction, command: Accept): Verdict {
  const { type: _, machine, ...fields } = command;
  const { name, peerId, wipe } = fields;
  const all = [...tx.state.table('install').all()];
  const earlier = all.filter((one) => one.name === name || one.peerId === peerId);
  for (const one of earlier.filter(({ step }) => step !== 'failed')) {
    if (same(one, { ...one, ...fields })) return unchanged();
    // A machine that has restarted has a new key, but the same MACs. All MACs must match, because servers of one make
    // may share the MAC of the link to their BMC.
    if (one.peerId !== peerId && one.macs.length > 0 && same(one.macs.toSorted(), machine.macs.toSorted())) continue;
    const who = one.peerId === peerId ? 'this machine' : 'another machine';
    const message = `${who} is already accepted as ${one.name}: wait, or cancel that with \`n3xctl host reject ${one.name}\``;
    return no(ERROR_CODES.conflict, message, { name });
  }
  const refusal = acceptRefusal(tx.state, command);
  if (refusal !== undefined) return refusal;
  if (all.length - earlier.length >= INSTALLS_MAX)
    return no(ERROR_CODES.refused, `the cluster has ${INSTALLS_MAX} installs: end some with \`n3xctl host reject\``);
  for (const one of earlier) deleteInstall(tx, one);
  const times = { createdAtMs: tx.atMs, createdIndex: tx.index, modifiedIndex: tx.index };
  tx.put<Install>({ kind: 'install', ...fields, ...times, macs: machine.macs, step: 'building', message: '' });
  const disks = Object.values(wipe).map((serial) => `the disk ${serial}`);
  const who = `the machine with the MAC ${machine.macs[0] ?? 'unknown'} and the key ${peerId}`;
  tx.event({ kind: 'install', name }, 'Accepted', `${who} may wipe ${disks.join(' and ') || 'no disk'}`);
  return done();
}

/** Applies `installCancel`. The result says whether the installer may have written to the disks. */
export function applyInstallCancel(tx: Transaction, { name }: NetbootCommand<'installCancel'>): Verdict {
  const install = tx.state.table('install').get(name);
  if (install === undefined) return notFound('install', name);
  deleteInstall(tx, install);
  tx.event({ kind: 'install', name }, 'Rejected', 'its machine may no longer join');
  return done({ hasWritten: Number(install.hasWritten === true) });
}

function fail(tx: Transaction, install: Install, why: string): Verdict {
  const message = `${why}. ${install.hasWritten ? 'Its named disks may be changed' : 'No disk was touched'}`;
  tx.put<Install>({ ...install, step: 'failed', message: clip(message, 1200) });
  tx.event({ kind: 'install', name: install.name }, 'InstallFailed', message, 'error');
  return done();
}

/**
 * Lets the installer write to the disks, and creates its join token. The installer may write only if the result
 * contains `tokenId`.
 */
function allowWriting(
  tx: Transaction,
  install: Install,
  { id, secretHash }: InstallReport & { step: 'writing' },
): Verdict {
  const { name, role, peerId, step } = install;
  const blocker = step === 'ready' || step === 'writing' ? installBlocker(tx.state, install) : `its step is ${step}`;
  if (blocker !== undefined) return no(ERROR_CODES.refused, `the install of ${name} may not write: ${blocker}`);
  if (unusedTokens(tx.state, install).length >= TOKENS_MAX)
    return fail(tx, install, `its installer has missed ${TOKENS_MAX} answers: check its network`);
  const verdict = applyTokenCreate(tx, { type: 'tokenCreate', id, secretHash, role, expiresAtMs: tx.atMs + TOKEN_MS });
  const token = tx.state.table('token').get(id);
  if (!verdict.ok || !verdict.changed || token === undefined) return verdict;
  tx.put({ ...token, forPeer: peerId, forName: name });
  tx.put<Install>({ ...install, step: 'writing', hasWritten: true });
  return done({ tokenId: id });
}

/** Applies `installReport`: advances an install to its next step. */
export function applyInstallReport(tx: Transaction, command: NetbootCommand<'installReport'>): Verdict {
  const { name, createdIndex, report } = command;
  const install = tx.state.table('install').get(name);
  if (install?.createdIndex !== createdIndex) return notFound('install', name, 'it was rejected or replaced');
  switch (report.step) {
    case 'ready':
      if (install.step !== 'building') return unchanged();
      tx.put({ ...install, ...report });
      if (install.layout.netboots)
        wantImage(tx, report.built.toplevel, install.flake, configurationsOf(name, install.class));
      return done();
    case 'writing':
      return allowWriting(tx, install, report);
    case 'installed':
      // Accept this even after a failure: an installer that seemed gone may only have been disconnected.
      if (!install.hasWritten || install.step === 'installed') return unchanged();
      tx.put({ ...install, ...report, message: '' });
      tx.event({ kind: 'install', name }, 'Installed', 'its machine reboots, and joins');
      return done();
    case 'failed':
      return isInstalling(install) ? fail(tx, install, report.message) : unchanged();
  }
}

/**
 * Ends the install of a host that joins with this token. Returns the fields that the host's record inherits from the
 * install.
 */
export function finishInstall(
  tx: Transaction,
  { forName = '' }: Token,
  hostId: number,
): Pick<Host, 'ownLabels' | 'netboot'> {
  const install = tx.state.table('install').get(forName);
  if (install === undefined) return {};
  revokeTokens(tx, install);
  tx.delete(install);
  for (const name of new Set(Object.values(install.files))) {
    const secret = tx.state.table('secret').get(name);
    // Record that the host has the secret, so that the secret counts as exposed when the host is removed.
    if (secret !== undefined) tx.put({ ...secret, toldHostIds: [...secret.toldHostIds, hostId] });
  }
  const { layout, built, macs } = install;
  return {
    ...(install.class && { ownLabels: { [CLASS_LABEL]: install.class } }),
    ...(layout.netboots && built && { netboot: { macs, toplevel: built.toplevel } }),
  };
}

/** Checks of n3xd itself. */

import { once } from 'node:events';
import { connect } from 'node:net';
import { userInfo } from 'node:os';
import { describeError } from '@n3x/core/base/errors';
import { isRenewalLate, keyExpiries } from '@n3x/core/machine/warning/expiries';
import { stat } from '../../../base/disk.ts';
import { errorCode, isDenied } from '../../../base/files.ts';
import { checkConfig } from '../../../config/load.ts';
import { issuedCredentials } from '../../../http/credentials.ts';
import { bad, type CheckResult, ok, shellWord, warn } from '../survey/check-result.ts';
import { groupName, groupsOf } from '../survey/groups.ts';
import type { Check } from '../survey/survey.ts';

/** A unit counts as being in a restart loop after this many restarts, until it has run for a minute. */
const LOOP_RESTARTS = 3;
const SETTLED_SECONDS = 60;

/** Explains why the current user may not open the socket at `path`, and how to get access. */
async function explainNoAccess(root: string, path: string): Promise<CheckResult> {
  const { username } = userInfo();
  const { gid = 0, mode = 0 } = (await stat(path).catch(() => undefined)) ?? {};
  if (gid === 0 || (mode & 0o020) === 0) return bad(`user ${username} may not open ${path}`, 'sudo n3xctl doctor');
  const group = await groupName(root, gid);
  return (await groupsOf(root, username)).has(gid)
    ? bad(
        `user ${username} is in the group ${group}, but that takes effect only after a new login`,
        `newgrp ${shellWord(group)}`,
      )
    : bad(
        `only the group ${group} may open ${path}: join it, and log in again`,
        `sudo usermod -aG ${shellWord(group)} ${shellWord(username)}`,
      );
}

const socket: Check = async ({ subject: { config, root, running } }) => {
  const path = config.api.socket;
  const stream = connect({ path });
  try {
    await once(stream, 'connect');
    return [ok(`n3xd listens on ${path}`)];
  } catch (error) {
    const code = errorCode(error);
    if (code === 'EACCES') return [await explainNoAccess(root, path)];
    if (code === 'ENOENT' && running === undefined)
      return [bad(`n3xd does not run: ${path} does not exist`, 'systemctl start n3xd')];
    const what = code === 'ENOENT' ? 'was deleted while n3xd ran' : 'refuses connections, so n3xd has crashed or hangs';
    return [bad(`${path} ${what}`, 'systemctl restart n3xd')];
  } finally {
    stream.destroy();
  }
};

const config: Check = async ({ subject }) => {
  const { file } = subject.config;
  if (file === null) return [ok('n3xd has no configuration file')];
  const result = await checkConfig(file);
  if (result.ok) return [ok(`${file} is valid`)];
  // The problem itself may quote a secret.
  const what = result.line === undefined ? 'cannot be read' : `has an error in line ${result.line}`;
  return [bad(`${file} ${what}, so the next start of n3xd fails`, `n3xd --config ${shellWord(file)} --check-config`)];
};

const restartLoop: Check = async (survey) => {
  const found = [ok('no unit or VM keeps restarting')];
  for (const { name, power, status } of survey.vms) {
    const { startedAgain = 0, phase, halt } = status;
    // Report a VM that should run, and that has restarted often or that n3x has given up on (`halt`).
    if (power !== 'running' || (startedAgain < LOOP_RESTARTS && halt?.phase !== 'failed')) continue;
    const what =
      halt === undefined ? `was restarted ${startedAgain} times recently` : 'has failed, and n3x no longer restarts it';
    found.push((phase === 'running' ? warn : bad)(`VM ${name} ${what}`, `n3xctl vm logs ${name}`, name));
  }
  if (!(await survey.hasSystemd())) return found;
  const properties = 'NRestarts,ActiveState,StateChangeTimestampMonotonic';
  const nowSeconds = Number(process.hrtime.bigint()) / 1e9;
  for (const unit of await survey.units(['n3x*.service', 'microvm*.service', 'nix-daemon.service'], properties)) {
    const id = unit.get('Id') ?? '';
    const restarts = Number(unit.get('NRestarts') ?? 0);
    const state = unit.get('ActiveState');
    const seconds = nowSeconds - Number(unit.get('StateChangeTimestampMonotonic')) / 1e6;
    if (restarts < LOOP_RESTARTS || state === 'inactive' || (state === 'active' && seconds > SETTLED_SECONDS)) continue;
    const vms = /^microvm.*@(.+)\.service$/.exec(id)?.slice(1) ?? [];
    found.push(
      (state === 'active' ? warn : bad)(
        `systemd has restarted ${id} ${restarts} times`,
        `journalctl -e -u ${shellWord(id)}`,
        ...vms,
      ),
    );
  }
  return found;
};

const fence: Check = ({ host, subject }) => {
  const lastTest = host?.facts?.fence;
  if (lastTest === undefined) return [];
  const unbacked = host?.facts?.kernelWatchdogProblem;
  if (lastTest.works && unbacked !== undefined)
    return [warn(`the fencing watchdog works, but the kernel does not back it up: ${unbacked}`, 'modprobe softdog')];
  if (lastTest.works) return [ok('the fencing watchdog works')];
  const message = `host ${subject.config.name} gets no VMs that may fail over, and cannot resume frozen ones: ${lastTest.message}`;
  return [bad(message, subject.config.fence.kernelWatchdog === true ? 'modprobe softdog' : 'systemctl restart n3xd')];
};

const certificate: Check = async ({ subject }) => {
  const { files } = subject.config.remote;
  if (files === null) return [];
  const reload = 'systemctl reload n3xd';
  try {
    const { issued } = await issuedCredentials(files);
    const fromMs = Date.parse(issued?.validFrom ?? '');
    const toMs = Date.parse(issued?.validTo ?? '');
    const leftMs = toMs - Date.now();
    const day = new Date(toMs).toISOString().slice(0, 10);
    if (leftMs <= 0) return [bad(`${files.certificate} expired on ${day}: renew it`, reload)];
    return [
      isRenewalLate({ fromMs, toMs }, Date.now())
        ? warn(`${files.certificate} expires on ${day}: renew it`, reload)
        : ok(`${files.certificate} is valid until ${day}`),
    ];
  } catch (error) {
    if (subject.running === undefined && isDenied(error)) throw error;
    return [bad(describeError(error), `openssl x509 -noout -text -in ${shellWord(files.certificate)}`)];
  }
};

/**
 * Warns about expiring API keys. It gives only their number, because not everybody who may run the doctor may see their
 * names.
 */
const apiKeys: Check = ({ subject: { running } }) => {
  const state = running?.state;
  if (state === undefined || state.table('key').size === 0) return [];
  const { length } = keyExpiries(state, Date.now());
  if (length === 0) return [ok('no API key in use is about to expire')];
  const keys =
    length === 1 ? 'an API key in use expires soon, or has' : `${length} API keys in use expire soon, or have`;
  return [warn(`${keys} expired`, 'n3xctl cluster status')];
};

/** The checks by id. */
export const SERVICE_CHECKS = { socket, config, 'restart-loop': restartLoop, fence, certificate, 'api-keys': apiKeys };

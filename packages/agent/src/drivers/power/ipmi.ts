/**
 * Talks to a BMC (the management controller that can power a machine on and off) through ipmitool. The password goes
 * only into the environment of that process.
 */
import { isUtf8 } from 'node:buffer';
import { N3xError } from '@n3x/core/base/errors';
import type { PowerOrder } from '@n3x/core/machine/host/power-switch';
import type { Bmc } from '@n3x/core/model/host/power-method';
import { exec, type RunResult, toolEnvironment } from '../../base/exec.ts';

/** Time limit in ms for one run. For a status, ipmitool itself gives up on a silent BMC after 6 s. */
export const IPMI_RUN_MS = 10_000;
/** Maximum length of a password in IPMI 2.0. */
const PASSWORD_BYTES_MAX = 20;

/** The BMC of `host`, as the host `from` reaches it. */
export interface BmcAccess {
  readonly bmc: Bmc;
  readonly host: string;
  readonly from: string;
  /** The deadline for all runs of ipmitool, on the clock of `performance.now()`. */
  readonly deadline: number;
}

/** One request's use of a BMC. Methods reject with `N3X_UNREACHABLE` if it is silent, and otherwise with `N3X_DRIVER`. */
export class Ipmi {
  readonly #access: BmcAccess;
  readonly #password: string;

  /** `value` is the value of the secret. Throws `N3X_REFUSED` if that cannot be a password. */
  constructor(access: BmcAccess, value: Buffer) {
    this.#access = access;
    this.#password = value.toString().replace(/\r?\n$/, '');
    // Refuse control characters here, because Node's error for a NUL in an environment variable would quote the
    // password.
    if (isUtf8(value) && /^\P{Cc}+$/u.test(this.#password) && Buffer.byteLength(this.#password) <= PASSWORD_BYTES_MAX)
      return;
    const { secret } = access.bmc;
    const message = `an IPMI password is one line of 1 to ${PASSWORD_BYTES_MAX} bytes, and secret ${secret} is not: change it with \`n3xctl secret set ${secret}\``;
    throw new N3xError('N3X_REFUSED', message);
  }

  /** Whether the machine has power. */
  async power(): Promise<'on' | 'off'> {
    return (await this.#runChassisCommand(['power', 'status'], /^Chassis Power is (on|off)$/m))[1] === 'on'
      ? 'on'
      : 'off';
  }

  /** Lets only the next boot use the network. */
  async bootFromNetwork(firmware: 'uefi' | 'bios'): Promise<void> {
    await this.#runChassisCommand(
      ['bootdev', 'pxe', ...(firmware === 'uefi' ? ['options=efiboot'] : [])],
      /^Set Boot Device/m,
    );
  }

  /** Resolves when the BMC has accepted the order. */
  async switch(order: PowerOrder): Promise<void> {
    const advice = `it may have run the command, see \`n3xctl host power ${this.#access.host} status\``;
    await this.#runChassisCommand(['power', order], /^Chassis Power Control/m, advice);
  }

  /**
   * Runs `ipmitool chassis` with these words, and returns the match of `success` in its output. `ifSilent` is the
   * advice for the case that the BMC does not answer.
   */
  async #runChassisCommand(words: readonly string[], success: RegExp, ifSilent?: string): Promise<RegExpExecArray> {
    const { bmc, deadline } = this.#access;
    const login = ['-H', bmc.address, '-p', String(bmc.port), '-U', bmc.user, '-L', 'OPERATOR', '-E'];
    const cipher = bmc.cipher === undefined ? [] : ['-C', String(bmc.cipher)];
    // Seconds after which ipmitool repeats a request. Commands get longer, because a slow BMC would otherwise carry
    // them out twice.
    const retrySeconds = words.includes('status') ? '1' : '5';
    // Without -v, a wrong password and a silent BMC give the same text.
    const flags = ['-I', 'lanplus', '-v', '-N', retrySeconds, '-R', '2', ...login, ...cipher];
    const result = await exec(['ipmitool', ...flags, 'chassis', ...words], {
      env: { ...toolEnvironment(), IPMITOOL_PASSWORD: this.#password },
      timeoutMs: Math.max(1, Math.min(IPMI_RUN_MS, deadline - performance.now())),
      keepBytes: 16_384,
    });
    // Judge by the output, because ipmitool 1.8.19 exits with 0 when a BMC refuses the boot device.
    const found = success.exec(result.stdout);
    if (found === null) throw this.#failure(result, words.join(' '), ifSilent);
    return found;
  }

  /** Turns the output of a failed run into an error with advice. */
  #failure({ spawnError, timedOut, stderr }: RunResult, what: string, ifSilent?: string): N3xError {
    const { bmc, host, from } = this.#access;
    const subject = `the BMC of host ${host} at ${bmc.address}`;
    const failed = (message: string) => new N3xError('N3X_DRIVER', message, { details: { host } });
    if (spawnError !== undefined) return failed(`host ${from} cannot run ipmitool (${spawnError}): install it there`);
    // The last line that tells a cause. ipmitool ends many failures with the same general lines.
    const lastErrorLine =
      stderr.split('\n').findLast((line) => line.trim() !== '' && !/Close Session|Unable to establish/.test(line)) ??
      '';
    if (
      timedOut ||
      /Authentication Capabilities request|no response|Request Match NOT FOUND|Unable to [gs]et Chassis Power/i.test(
        lastErrorLine,
      )
    ) {
      const advice = ifSilent ?? 'check the address, and that IPMI over LAN is enabled';
      return new N3xError('N3X_UNREACHABLE', `${subject} does not answer ${from} in time: ${advice}`, {
        details: { host },
      });
    }
    if (/Address lookup/.test(stderr))
      return failed(`host ${from} cannot resolve ${bmc.address}: use the IP address of the BMC`);
    if (/HMAC is invalid/.test(stderr))
      return failed(`${subject} refuses the password of user ${bmc.user}: check secret ${bmc.secret}`);
    if (/unauthorized name/.test(stderr)) return failed(`${subject} has no user ${bmc.user}: set another --user`);
    if (/invalid \w+ algorithm|no matching cipher/.test(stderr))
      return failed(`${subject} refuses the cipher suite: set another --cipher`);
    return failed(
      `${subject} refuses "${what}" (${lastErrorLine.trim().slice(0, 160)}): check its log, and that user ${bmc.user} is an operator`,
    );
  }
}

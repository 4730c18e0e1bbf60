/** Compares each change with the rights that its true sender has at that index, by {@link AccessModel}. */
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Command } from '@n3x/core/machine/command';
import { isOutdated } from '@n3x/core/machine/permit';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { AccessModel, POWERS, type Power, type Sender } from './access-model.ts';
import type { AppliedProposal } from './reference-machine.ts';

export const PERMITTED = rule('access permitted', {
  summary: 'a change succeeds only if its sender has the right at the index of its entry',
  promise:
    'A host allows a request by its own state. The state machine refuses it if the rights have changed since that state.',
  broken:
    'A change succeeded without the right. Look at the index at which a host allowed the request, and at the revocations after it.',
  shows: ['applies'],
});

export const INVITATION_ONCE = rule('access invitation-once', {
  summary: 'an invitation gives one client a login',
  promise: 'The entry of a login marks its invitation as used. Only the same client can repeat that login.',
  broken: 'Two clients logged in with one invitation. Look at both requests for keyLogin.',
  shows: ['applies'],
});

export const NO_ESCALATION = rule('access no-escalation', {
  summary: 'nobody gives or takes a role that they do not have',
  promise: 'The state machine compares each grant with the roles of the requesting user and key.',
  broken: 'A sender gave or took more than it has. Look at the grants of its user, and at the grant of its key.',
  shows: ['applies'],
});

export const LAST_ADMIN = rule('access last-admin', {
  summary: 'only root on a server can remove the last admin',
  promise:
    'The state machine refuses to disable, delete or demote the last enabled admin, except for root on a server.',
  broken: 'A user left the cluster without an admin. Look at the last changes of the other admins.',
  shows: ['applies'],
});

type RemoteSender = Exclude<Sender, 'socket'>;
type NeededPower = readonly [power: Power, project?: string | undefined];

function projectOf(vm: string): string {
  return vm.includes('.') ? vm.slice(0, vm.indexOf('.')) : 'default';
}

export function senderText(sender: Sender): string {
  if (sender === 'socket') return 'root';
  return 'key' in sender ? `key ${sender.key}` : `user ${sender.user}`;
}

/** Checks the changes of users and keys. */
export class AccessChecker {
  /**
   * `outdatedPermits` counts requests that were refused because rights changed after a host had allowed them.
   * `revokedInFlight` counts those whose sender had really lost the right.
   */
  readonly counts = {
    permittedChanges: 0,
    outdatedPermits: 0,
    revokedInFlight: 0,
    logins: 0,
    secondLogins: 0,
    escalationsRefused: 0,
    lastAdminsKept: 0,
  };
  readonly #model = new AccessModel();
  readonly #senders = new Map<string, Sender>();

  /** Records the sender of a request that a client is about to send. Only recorded requests are checked. */
  recordSender(requestId: string, sender: Sender): void {
    this.#senders.set(requestId, sender);
  }

  /** An entry was applied for the first time on any host. */
  applied({ index, proposal: { requestId, atMs, command }, result }: AppliedProposal): void {
    const sender = this.#senders.get(requestId);
    // A repeated request has the result of an earlier index.
    if (sender === undefined || result.index !== index) return;
    if (sender === 'socket') {
      if (result.ok && result.changed) this.#model.apply(index, atMs, sender, command);
      return;
    }
    const whyForbidden =
      this.#model.whyNotAuthenticated(sender, atMs) ?? this.#missingPower(sender, this.#neededPowers(sender, command));
    if (!result.ok) {
      this.#countRefusal(command, result.error, whyForbidden !== undefined);
      return;
    }
    const failIf = (rule: string, why: string | undefined): void => {
      if (why === undefined) return;
      const what = `${command.type} by ${senderText(sender)} (request ${requestId})`;
      throw new Violation(rule, `${what} succeeded at index ${index}, but ${why}`);
    };
    failIf(PERMITTED, whyForbidden);
    failIf(INVITATION_ONCE, this.#whyInvitationInvalid(command));
    if (!result.changed) return;
    failIf(NO_ESCALATION, this.#whyEscalates(sender, command));
    const { admins } = this.#model;
    this.#model.apply(index, atMs, sender, command);
    if (admins > 0 && this.#model.admins === 0) failIf(LAST_ADMIN, 'it removed the last admin');
    this.counts.permittedChanges++;
    if (command.type === 'keyLogin') this.counts.logins++;
  }

  #countRefusal(
    { type }: Command,
    error: Extract<AppliedProposal['result'], { ok: false }>['error'],
    isForbidden: boolean,
  ): void {
    const { counts } = this;
    if (isOutdated(error)) counts.outdatedPermits++;
    if (isOutdated(error) && isForbidden) counts.revokedInFlight++;
    if (error.code === ERROR_CODES.tokenUsed) counts.secondLogins++;
    if (error.code === ERROR_CODES.forbidden) counts.escalationsRefused++;
    // The last-admin rule is the only reason for which the cluster refuses these commands.
    const takesRole = type === 'userSet' || type === 'userDelete' || type === 'userRevoke';
    if (takesRole && error.code === ERROR_CODES.refused) counts.lastAdminsKept++;
  }

  /** Returns the powers that the sender needs for the command. */
  #neededPowers(sender: RemoteSender, command: Command): readonly NeededPower[] {
    switch (command.type) {
      case 'keyLogin':
        return [];
      // A new key is limited by the rule against escalation.
      case 'keyCreate':
        return [];
      case 'keyRevoke':
        return this.#model.owns(sender, command.id) ? [] : [['govern']];
      case 'userGrant':
      case 'userRevoke':
        return [['grant', command.grant.project]];
      case 'vmSetPower':
        return [['operate', projectOf(command.name)]];
      case 'vmDelete':
        return [['delete', projectOf(command.name)]];
      case 'vmCreate': {
        const project = projectOf(command.name);
        const { source } = command.spec;
        const isApproved = source.kind !== 'flake' || this.#model.approves(project, source.ref);
        return [[isApproved ? 'deploy' : 'run any flake', project]];
      }
      default:
        return [['govern']];
    }
  }

  /** Describes the first needed power that the sender lacks. Undefined if it has them all. */
  #missingPower(sender: RemoteSender, needs: readonly NeededPower[]): string | undefined {
    const [power, project = 'the whole cluster'] = needs.find((need) => !this.#model.has(sender, ...need)) ?? [];
    return power === undefined ? undefined : `the sender may not ${power} in ${project}`;
  }

  #whyInvitationInvalid(command: Command): string | undefined {
    if (command.type !== 'keyLogin') return undefined;
    // `redeemedFor` is the hash of the login key for which the invitation was redeemed. Only that login may be
    // repeated.
    const { type, redeemedFor = command.secretHash } = this.#model.keyOf({ key: command.invitation }) ?? {};
    if (type !== 'invitation') return 'that key is not an invitation';
    return redeemedFor === command.secretHash ? undefined : 'another client has used the invitation';
  }

  #whyEscalates(sender: RemoteSender, command: Command): string | undefined {
    if (command.type === 'keyCreate' && this.#model.keyOf(sender)?.type === 'machine') {
      return 'the new key can outlive the machine key that made it';
    }
    if (!('grant' in command) || command.grant === undefined) return undefined;
    const { role, project } = command.grant;
    return this.#missingPower(
      sender,
      POWERS[role].map((power) => [power, project]),
    );
  }
}

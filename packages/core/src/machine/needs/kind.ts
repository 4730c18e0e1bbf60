/** Applies what hosts report about the needs of guests. The reports are fields of VMs and hosts. */

import { isOrigin } from '../../model/needs/needs.ts';
import { kind } from '../kind.ts';
import { same } from '../state/difference.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, notMember, unchanged, type Verdict } from '../verdict.ts';
import { NEEDS_COMMANDS, type NeedsCommand } from './commands.ts';

function applyVmSetupSeen(tx: Transaction, { hostId, name, uid, setup }: NeedsCommand<'vmSetupSeen'>): Verdict {
  const vm = tx.state.vm(name);
  const host = tx.state.host(hostId);
  if (vm?.uid !== uid || host === undefined || vm.assignment?.hostId !== hostId || !isOrigin(vm, host))
    return unchanged();
  const { setup: before, ...rest } = vm;
  const after = setup && { hostId, ...setup };
  if (same(before, after)) return unchanged();
  tx.put(after === undefined ? rest : { ...rest, setup: after });
  return done();
}

function applyHostNeeds(tx: Transaction, { hostId, unmet }: NeedsCommand<'hostNeeds'>): Verdict {
  const host = tx.state.host(hostId);
  if (host === undefined) return notMember(hostId);
  const { unmetNeeds: before, ...rest } = host;
  const after = unmet.vms.length + unmet.taps.length === 0 ? undefined : unmet;
  if (same(before, after)) return unchanged();
  tx.put(after === undefined ? rest : { ...rest, unmetNeeds: after });
  return done();
}

export const NEEDS = kind({
  commands: NEEDS_COMMANDS,
  rules: {
    vmSetupSeen: { since: 9, needs: 'host', apply: applyVmSetupSeen },
    hostNeeds: { since: 9, needs: 'host', apply: applyHostNeeds },
  },
});

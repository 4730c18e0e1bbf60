/**
 * Emits events that compare the real loss of a host with its forecast, which predicted what would happen to its VMs.
 */
import type { Transaction } from '../state/transaction.ts';
import { done, type Verdict } from '../verdict.ts';
import type { HostCommand } from './commands.ts';

/**
 * Applies `hostForecastNote`. `held` says that the forecast was right. Each VM has its own event, because a reader may
 * see only some projects.
 */
export function applyHostForecastNote(tx: Transaction, command: HostCommand<'hostForecastNote'>): Verdict {
  for (const note of [...command.vms, command]) {
    const about = { kind: note === command ? 'host' : 'vm', name: note.name } as const;
    tx.event(about, note.held ? 'ForecastHeld' : 'ForecastMissed', note.message, note.held ? 'info' : 'warning');
  }
  return done();
}

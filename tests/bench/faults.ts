/** The time from the loss of a host until its VM runs elsewhere, in the fault test with real processes. */
import { SeededRandom } from '@n3x/core/base/random';
import { drawFault, drawRound } from '../lab/fault.ts';
import { Lab } from '../lab/lab.ts';
import { stageOf } from '../lab/relay-stage.ts';
import { type RoundResult, runRound } from '../lab/round.ts';
import type { Figure } from './figure.ts';
import { quantile, round } from './statistics.ts';

const ROUNDS = Number(process.env['BENCH_ROUNDS'] ?? 20);
const SEED = 42;
const VMS = 3;

/** Runs the rounds. Rejects if a VM does not come back. */
export async function benchFaults(): Promise<Figure[]> {
  const random = new SeededRandom(SEED);
  const lab = await Lab.start(VMS);
  const results: RoundResult[] = [];
  try {
    const stage = stageOf(lab);
    while (results.length < ROUNDS) results.push(await runRound(stage, drawRound(random, drawFault)));
  } finally {
    await lab.destroy(false);
  }
  // With two faults, the time since either one means little.
  const times = results.flatMap(({ faults, moves }) => (faults.length === 1 ? moves.map((one) => one.afterMs) : []));
  const seconds = (p: number) => ({ value: round(quantile(times, p) / 1_000), unit: 's' });
  const name = `from a host's fault until QEMU starts on another host, median of ${times.length}`;
  const count = (key: 'twice' | 'disturbed') => ({ value: results.flatMap((one) => [...one[key]]).length, unit: '' });
  return [
    { name, ...seconds(0.5) },
    { name: `${name}, minimum`, ...seconds(0) },
    { name: `${name}, maximum`, ...seconds(1) },
    { name: `times that a VM ran twice in ${ROUNDS} rounds`, ...count('twice'), aim: '0' },
    { name: 'VMs that were frozen or restarted on hosts without a fault', ...count('disturbed'), aim: '0' },
  ];
}

/** Turns the requests of a run's clients into a script that repeats them. */
import type { RunResult } from '../simulator.ts';
import type { ScriptedOperation } from '../workloads/operation.ts';

/** Every operation of a run, ordered by its start. With the same faults, the script gives the same run. */
export function scriptOf({ history, workAtMs }: Pick<RunResult, 'history' | 'workAtMs'>): ScriptedOperation[] {
  return (
    [...history.objects.values()]
      .flat()
      // Client 0 represents operators, who repeat their actions without a script.
      .filter(({ client }) => client > 0)
      .sort((a, b) => a.invokedAt - b.invokedAt)
      .map(({ invokedAtMs, client, requestId, operation }) => ({
        // Removes the rounding error of the subtraction, which is below a millionth of a ms.
        atMs: Number((invokedAtMs - workAtMs).toFixed(9)),
        client,
        requestId,
        operation,
      }))
  );
}

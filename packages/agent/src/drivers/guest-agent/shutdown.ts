/** Asks a guest to shut down through its agent. That also works where a desktop or a setting catches the power button. */
import { AgentFailure, unlessRefused } from './client.ts';
import { type GuestProcess, withAgentNow } from './port.ts';

/**
 * Returns whether the agent accepted the request. The agent has `waitMs` for its first answer, and the same time to
 * refuse: it sends no answer on success. Never rejects, because the caller presses the power button in any case.
 */
export function shutDownByAgent(guest: GuestProcess, waitMs: number): Promise<boolean> {
  return withAgentNow(guest, waitMs, async (agent) => {
    // A frozen guest refuses the request, and could not write its data anyway.
    const status = await unlessRefused(agent.execute('guest-fsfreeze-status', undefined, waitMs));
    if (status === 'frozen') await unlessRefused(agent.execute('guest-fsfreeze-thaw', undefined, waitMs));
    return await agent.execute('guest-shutdown', undefined, waitMs).then(
      () => true,
      (error: unknown) => error instanceof AgentFailure && error.code === 'NoAnswer',
    );
  }).catch(() => false);
}

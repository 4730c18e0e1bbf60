/** The charts of a VM's or host's current and past resource usage. Their code loads on demand. */
import { onDemand } from '../parts/on-demand.ts';
import type { UsageProps } from './charts/panel.ts';

/** A chart for each resource, and a selector for the time span. */
export const Usage = onDemand<UsageProps>('chart', async () => (await import('./charts/panel.ts')).UsagePanel);

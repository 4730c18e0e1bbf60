/** What a VM or a host uses, now and in the past. Its code comes with the charts, so it loads on demand. */
import { onDemand } from '../parts/on-demand.ts';
import type { UsageProps } from './charts/panel.ts';

/** A chart for each resource, and a choice of the span. */
export const Usage = onDemand<UsageProps>('chart', async () => (await import('./charts/panel.ts')).UsagePanel);

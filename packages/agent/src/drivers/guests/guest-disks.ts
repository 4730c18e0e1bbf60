/** Tells a running QEMU that an image has grown (qemu-qmp-ref(7), `block_resize`). */
import { realpath } from 'node:fs/promises';
import { z } from 'zod';
import { pathOf } from '../microvm/qemu-monitor.ts';
import { connectControl } from './guest-pause.ts';
import type { RunningGuest } from './running-guests.ts';

const ANSWER_MS = 30_000;

const disksSchema = z.array(z.object({ device: z.string(), inserted: z.object({ file: z.string() }).optional() }));

/** Shows the guest the size that its image has now. Guests of other hypervisors see it at their next start. */
export async function announceSize(guest: RunningGuest, image: string, bytes: number): Promise<void> {
  if (guest.hypervisor !== 'qemu') return;
  const target = await realpath(image);
  const { conversation } = await connectControl(guest);
  try {
    for (const { device, inserted } of disksSchema.parse(await conversation.execute('query-block', ANSWER_MS))) {
      // The runner knows the image by a link, whose name may be an earlier name of the volume.
      const file = inserted && (await realpath(pathOf(guest.pid, inserted.file)).catch(() => undefined));
      if (file === target) await conversation.execute('block_resize', ANSWER_MS, { device, size: bytes });
    }
  } finally {
    conversation.close();
  }
}

/** Runs in a machine: `examine.ts PID` looks once at a QEMU as n3xd does, and prints the finding. */
import { StalledGuests } from '@n3x/agent/drivers/vm/probes/stalled-guests';

const pid = Number(process.argv[2]);
const guests = new StalledGuests(() => undefined);
await guests.ask(pid);
process.stdout.write(guests.problem(pid) ?? '');

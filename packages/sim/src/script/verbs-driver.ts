/**
 * Defines the commands of a Raft test script that act on single messages. The state explorer writes its paths with
 * them.
 */
import { describeMessage } from '@n3x/core/raft/describe';
import type { Verb } from './verbs-raft.ts';

/** Commands for single messages and for a driver's immediate work. */
export const DRIVER_VERBS: Readonly<Record<string, Verb>> = {
  // `flush 1`: everything that node 1 may do without waiting for its disk or other nodes. `writes=true` includes its
  // disk.
  flush: (env, args) => env.flush(args.number('node'), args.flag('writes') ?? false),
  // `deliver-one 2 from=1 type=MsgApp`: the oldest matching message. `at=2` selects the next one, `keep=true` leaves it
  // in flight, and `lost=true` only removes it.
  'deliver-one': (env, args) => {
    const to = args.number('recipient');
    const from = args.count('from') ?? args.fail('from is missing');
    const type = args.text('type') ?? args.fail('type is missing');
    const at = args.count('at') ?? 1;
    const keep = args.flag('keep') ?? false;
    const lost = args.flag('lost') ?? false;
    const matching = env.underWay.filter((m) => m.to === to && m.from === from && m.type === type);
    const found = matching[at - 1] ?? args.fail('no such message is in flight');
    env.output.print(`${lost ? 'dropped: ' : ''}${describeMessage(found)}`);
    env.deliverOne(found, { keep, lost });
  },
};

import t from 'tap';
import { vmSpecSchema } from '../model/vm/vm.ts';
import { whyPrivileged } from './privileged.ts';

t.test("a member's flake is one word in the command that an admin is asked to run", async (t) => {
  const hint = (ref: string) =>
    whyPrivileged(vmSpecSchema.parse({ source: { kind: 'flake', ref, attribute: 'web' } }), 'shop', undefined);
  t.match(hint('github:a/b'), '--source github:a/b#web`');
  t.match(hint('github:a/b?ref=c&dir=d'), "--source 'github:a/b?ref=c&dir=d#web'`");
});

/** Gives a verb the flags of a VM. */
import { type Command, Option } from 'commander';
import { VM_FLAG_GROUPS, VM_FLAGS } from '../../sdk/requests/vm-flags.ts';
import { acceptFlag } from '../../verbs/spellings.ts';
import { repeated } from '../../verbs/verb.ts';

const INLINE = VM_FLAGS.filter(({ inline }) => inline).map(({ name }) => name);

/** Adds the flags. For an update, flags with fixed choices also take the word that removes their setting. */
export function withVmFlags(command: Command, use: 'create' | 'update'): Command {
  for (const [heading, rows] of Object.entries(VM_FLAG_GROUPS)) {
    for (const { usage, help, form, removes } of rows) {
      const { repeats, choices } = form;
      const option = (repeats ? repeated(usage, help) : new Option(usage, help)).helpGroup(heading);
      if (choices) option.choices(use === 'update' ? [...choices, ...removes] : choices);
      command.addOption(option.long === '--flake' ? option.conflicts(INLINE) : option);
    }
  }
  return acceptFlag(command, '--publish <ports>', 'forward');
}

/** Registers the commands, rules and invariants of secrets and of the keys that open them. */
import { kind } from '../kind.ts';
import { applySecretCarry } from './carrying.ts';
import { SECRET_COMMANDS } from './commands.ts';
import { checkSecrets } from './invariants.ts';
import { applySecretDelete, applySecretDeliver, applySecretSet } from './secret.ts';
import { applyHostSealKeys, applySecretRecovery, applySecretWrap } from './wraps.ts';

export const SECRET = kind({
  commands: SECRET_COMMANDS,
  rules: {
    secretSet: { needs: 'write', apply: applySecretSet },
    secretDelete: { needs: 'write', apply: applySecretDelete },
    secretDeliver: { needs: 'govern', apply: applySecretDeliver },
    secretRecovery: { needs: 'govern', apply: applySecretRecovery },
    secretWrap: { needs: 'server', apply: applySecretWrap },
    secretCarry: { since: 9, needs: 'host', apply: applySecretCarry },
    hostSealKeys: { needs: 'host', apply: applyHostSealKeys },
  },
  invariants: { all: checkSecrets },
});

/** Registers the commands, rules and invariants of secrets and of the keys that open them. */
import { kind } from '../kind.ts';
import { SECRET_COMMANDS } from './commands.ts';
import { checkSecrets } from './invariants.ts';
import { applySecretDelete, applySecretDeliver, applySecretSet } from './secret.ts';
import { applyHostSealKeys, applySecretRecovery, applySecretWrap } from './wraps.ts';

export const SECRET = kind({
  commands: SECRET_COMMANDS,
  rules: {
    secretSet: { since: 4, needs: 'write', apply: applySecretSet },
    secretDelete: { since: 4, needs: 'write', apply: applySecretDelete },
    secretDeliver: { since: 4, needs: 'govern', apply: applySecretDeliver },
    secretRecovery: { since: 4, needs: 'govern', apply: applySecretRecovery },
    secretWrap: { since: 4, needs: 'server', apply: applySecretWrap },
    hostSealKeys: { since: 4, needs: 'host', apply: applyHostSealKeys },
  },
  invariants: { all: checkSecrets },
});

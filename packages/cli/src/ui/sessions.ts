/** The single-use codes in links, and the tokens that browsers get for them. Both end with the process. */
import { createHash, randomBytes } from 'node:crypto';
import { N3xError } from '@n3x/core/base/errors';

/**
 * Lifetimes of codes in ms. A `printed` link is shown to the user, who may first have to set up `ssh -L`. A `launched`
 * link is passed to the browser in the arguments of a process, where other users can read it.
 */
export const CODE_LIFETIME_MS = { printed: 15 * 60_000, launched: 60_000 } as const;
/** Maximum number of codes, and of tokens. A further one replaces the oldest. */
const KEPT_MAX = 64;
const NEW_LINK_HINT = 'for a new link, press Enter where "n3xctl ui" runs, or start it again';

type LinkKind = keyof typeof CODE_LIFETIME_MS;

/** Secrets are looked up by digest, so the time of a lookup tells nothing about them. */
function digest(secret: string): string {
  return createHash('sha256').update(secret).digest('hex');
}

/** Generates a random secret, and stores `value` under its digest. A full map first loses its oldest entry. */
function issueSecret<T>(entries: Map<string, T>, value: T): string {
  const secret = randomBytes(16).toString('hex');
  const [oldest = ''] = entries.keys();
  if (entries.size === KEPT_MAX) entries.delete(oldest);
  entries.set(digest(secret), value);
  return secret;
}

/** Who may use one proxy. Methods that refuse throw `N3X_UNAUTHENTICATED`. */
export class Sessions {
  readonly #codes = new Map<string, { readonly use: LinkKind; readonly untilMs: number }>();
  readonly #tokens = new Map<string, true>();
  readonly #nowMs: () => number;

  constructor(nowMs: () => number = Date.now) {
    this.#nowMs = nowMs;
  }

  /** A code for one link. */
  newCode(use: LinkKind): string {
    return issueSecret(this.#codes, { use, untilMs: this.#nowMs() + CODE_LIFETIME_MS[use] });
  }

  /** Exchanges a code for a token. Another OS user can neither redeem a launched code nor use it up. */
  redeem(code: string, isOwnUser: () => boolean): string {
    const found = this.#codes.get(digest(code));
    if (found === undefined || found.untilMs <= this.#nowMs()) {
      throw new N3xError('N3X_UNAUTHENTICATED', `this link was used already, or has expired: ${NEW_LINK_HINT}`);
    }
    if (found.use === 'launched' && !isOwnUser()) {
      throw new N3xError(
        'N3X_UNAUTHENTICATED',
        'this browser runs as another user: open the link that "n3xctl ui" printed',
      );
    }
    this.#codes.delete(digest(code));
    return issueSecret(this.#tokens, true);
  }

  /** Returns the token if it is valid. */
  require(token: unknown): string {
    if (typeof token === 'string' && this.#tokens.has(digest(token))) return token;
    throw new N3xError('N3X_UNAUTHENTICATED', `this browser has no session: ${NEW_LINK_HINT}`);
  }
}

/**
 * Applies the commands about notification channels. Each channel has a queue of notices, and the leader picks a host
 * for each attempt to send them.
 */
import { ERROR_CODES } from '../../base/errors.ts';
import {
  CHANNELS_MAX,
  type Channel,
  hasTest,
  NOTICES_MAX,
  type Notice,
  noticesOf,
} from '../../model/channel/channel.ts';
import { kind } from '../kind.ts';
import { same } from '../state/difference.ts';
import type { Transaction } from '../state/transaction.ts';
import { done, limitReached, no, notFound, unchanged, type Verdict } from '../verdict.ts';
import { CHANNEL_COMMANDS, type ChannelCommand } from './commands.ts';

function applyCreate(tx: Transaction, { name, settings }: ChannelCommand<'channelCreate'>): Verdict {
  const channels = tx.state.table('channel');
  const known = channels.get(name);
  if (known !== undefined) {
    if (same(known.settings, settings)) return unchanged();
    const message = `channel ${name} exists with other settings: run \`n3xctl notify delete ${name}\` first`;
    return no(ERROR_CODES.conflict, message, { name });
  }
  if (channels.size >= CHANNELS_MAX) return limitReached('the cluster', CHANNELS_MAX, 'channels');
  const creation = { createdAtMs: tx.atMs, createdIndex: tx.index, modifiedIndex: tx.index };
  // `open` lists the warnings that have begun and not ended. `dropped` counts the notices that a full queue has lost.
  tx.put<Channel>({ kind: 'channel', name, settings, open: [], queue: [], dropped: 0, ...creation });
  tx.event({ kind: 'channel', name }, 'Created', `sends warnings by ${settings.type}`);
  return done();
}

function applyDelete(tx: Transaction, { name }: ChannelCommand<'channelDelete'>): Verdict {
  const channel = tx.state.table('channel').get(name);
  if (channel === undefined) return notFound('channel', name);
  tx.delete(channel);
  tx.event({ kind: 'channel', name }, 'Deleted', 'deleted');
  return done();
}

/** Appends notices to a channel's queue. A full queue drops its oldest notices. */
function enqueue(tx: Transaction, channel: Channel, news: readonly Pick<Notice, 'event' | 'warning'>[]): Verdict {
  const all = [...channel.queue, ...news.map((one) => ({ ...one, index: tx.index, atMs: tx.atMs }))];
  const queue = all.slice(-NOTICES_MAX);
  tx.put({ ...channel, queue, dropped: channel.dropped + all.length - queue.length });
  return done();
}

function applyTest(tx: Transaction, { name }: ChannelCommand<'channelTest'>): Verdict {
  const channel = tx.state.table('channel').get(name);
  return channel === undefined ? notFound('channel', name) : enqueue(tx, channel, [{ event: 'test' }]);
}

function applyNote(tx: Transaction, command: ChannelCommand<'channelNote'>): Verdict {
  const channel = tx.state.table('channel').get(command.name);
  if (channel === undefined) return unchanged();
  const open = new Map(channel.open.map((warning) => [warning.key, warning]));
  const news: Pick<Notice, 'event' | 'warning'>[] = [];
  for (const warning of command.began) {
    if (open.has(warning.key) || open.size >= NOTICES_MAX) continue;
    open.set(warning.key, warning);
    news.push({ event: 'began', warning });
  }
  for (const warning of channel.open.filter(({ key }) => command.ended.includes(key))) {
    open.delete(warning.key);
    news.push({ event: 'ended', warning });
  }
  return news.length === 0 ? unchanged() : enqueue(tx, { ...channel, open: [...open.values()] }, news);
}

/** The index of the latest attempt of a channel, ended or not. 0 before the first. */
export function latestAttempt({ sending, last }: Channel): number {
  return (sending ?? last)?.index ?? 0;
}

function applySend(tx: Transaction, { name, hostId, after }: ChannelCommand<'channelSend'>): Verdict {
  const channel = tx.state.table('channel').get(name);
  if (channel === undefined || channel.queue.length === 0 || latestAttempt(channel) !== after) return unchanged();
  if (tx.state.host(hostId) === undefined) return unchanged();
  tx.put({ ...channel, sending: { index: tx.index, hostId } });
  return done();
}

function applySent(tx: Transaction, { name, hostId, index, failure }: ChannelCommand<'channelSent'>): Verdict {
  const found = tx.state.table('channel').get(name);
  const host = tx.state.host(hostId)?.name;
  if (found?.sending?.index !== index || found.sending.hostId !== hostId || host === undefined) return unchanged();
  const { sending: _, ...channel } = found;
  const sent = noticesOf(found, index);
  const hadFailedBefore = channel.last?.failure !== undefined;
  const attempt = { index, host, atMs: tx.atMs };
  if (failure === undefined) {
    tx.put({ ...channel, queue: channel.queue.slice(sent.length), dropped: 0, last: { ...attempt, failures: 0 } });
    if (hadFailedBefore) tx.event({ kind: 'channel', name }, 'Delivered', `${host} has delivered a message again`);
    return done();
  }
  // A failed test notice is not retried, because the user has already seen its result.
  const queue = channel.queue.filter((notice) => notice.event !== 'test' || !sent.includes(notice));
  const failures = (channel.last?.failures ?? 0) + Number(!hasTest(sent));
  tx.put({ ...channel, queue, last: { ...attempt, failure, failures } });
  if (!hadFailedBefore)
    tx.event({ kind: 'channel', name }, 'NotDelivered', `${host} could not send: ${failure}`, 'warning');
  return done();
}

/** Channels for notifications. */
export const CHANNEL = kind({
  commands: CHANNEL_COMMANDS,
  rules: {
    channelCreate: { needs: 'govern', apply: applyCreate },
    channelDelete: { needs: 'govern', apply: applyDelete },
    channelTest: { needs: 'govern', apply: applyTest },
    channelNote: { needs: 'server', apply: applyNote },
    channelSend: { needs: 'server', apply: applySend },
    channelSent: { needs: 'host', apply: applySent },
  },
});

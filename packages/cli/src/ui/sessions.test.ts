import t from 'tap';
import { peerUid } from './peer-user.ts';
import { CODE_LIFETIME_MS, Sessions } from './sessions.ts';

const own = () => true;
const other = () => false;

t.test('a launched code is for the same user, and expires before a printed one', async (t) => {
  let nowMs = 0;
  const sessions = new Sessions(() => nowMs);
  const launched = sessions.newCode('launched');
  const late = sessions.newCode('launched');
  const printed = sessions.newCode('printed');
  const forgotten = sessions.newCode('printed');
  t.throws(() => sessions.redeem(launched, other), /another user/);
  t.throws(() => sessions.require(launched), /no session/);
  const token = sessions.redeem(launched, own);
  nowMs = CODE_LIFETIME_MS.launched;
  t.throws(() => sessions.redeem(late, own), /expired/);
  t.not(sessions.redeem(printed, other), token);
  nowMs = CODE_LIFETIME_MS.printed;
  t.throws(() => sessions.redeem(forgotten, own), /expired/);
  t.equal(sessions.require(token), token);
  for (let count = 0; count < 64; count++) sessions.redeem(sessions.newCode('printed'), own);
  t.throws(() => sessions.require(token), /no session/, 'the number of sessions has a limit');
});

t.test('the peer is the owner of the connecting socket', async (t) => {
  const row = (from: string, to: string, state: string, uid: number) =>
    ` 1: ${from} ${to} ${state} 0:0 0:0 0  ${uid} 0\n`;
  const server = '0100007F:0050';
  const browser = '0100007F:ABCD';
  const v6 = '0000000000000000FFFF0000';
  const ends = { localPort: 80, remotePort: 0xabcd };
  const rest = row(server, browser, '01', 1000) + row(browser, server, '06', 0);
  t.equal(peerUid(rest, ends), undefined);
  t.equal(peerUid(rest + row(browser, server, '01', 1001), ends), 1001);
  t.equal(peerUid(rest + row(v6 + browser, v6 + server, '01', 1002), ends), 1002);
});

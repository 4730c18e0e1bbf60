#!/bin/busybox sh
# Prints what the share and the image have. Then it commits each record to the share, and after that to the image, without rest.
/bin/busybox --install -s /bin
export PATH=/bin HOME=/
share=/var/lib/wiki
mkdir -p /proc /dev /srv $share
mount -t proc proc /proc
mount -t devtmpfs dev /dev
for module in /lib/*.ko; do insmod "$module"; done

# The power button. Its device is opened first, so that no press after the records is lost.
exec 3</dev/input/event0
# Says why it does not write, and stays. A restart would hide that.
fail() {
  echo "failed: $*."
  dd bs=24 count=1 <&3 >/dev/null 2>&1
  poweroff -f
}
mount -t ext4 /dev/vda /srv || fail 'the image does not mount'
mount -t virtiofs wiki $share || fail 'the share does not mount'

# A commit ends with the removal of its journal. EXTRA syncs that, or a copy of the image could be two records behind.
open="ATTACH '/srv/records.sqlite' AS image; PRAGMA main.synchronous = FULL; PRAGMA image.synchronous = EXTRA;"
sql() { sqlite3 -batch -bail -separator ' ' $share/db.sqlite "$open $1" 2>&1; }

found=$(sql "
  CREATE TABLE IF NOT EXISTS main.records (n INTEGER PRIMARY KEY, body BLOB);
  CREATE INDEX IF NOT EXISTS main.bodies ON records (body);
  CREATE TABLE IF NOT EXISTS image.records (n INTEGER PRIMARY KEY);
  PRAGMA integrity_check;
  SELECT ifnull(max(n), 0), count(*) FROM main.records;
  SELECT ifnull(max(n), 0) FROM image.records;") || fail $found
set -- $found
[ $# = 4 ] || fail $found
check=$1 database=$2 count=$3 image=$4
stopped=$(cat $share/stopped 2>/dev/null || echo 0)
rm -f $share/stopped $share/progress
# Otherwise the image would be two behind after the next record of the database.
[ $((database - image)) != 1 ] || sql "INSERT INTO image.records VALUES ($database)"
echo "records: check=$check database=$database count=$count image=$image stopped=$stopped."

# The index makes each commit change pages all over the file. `progress` has a record that both have.
records() {
  echo "$open"
  n=$database
  while n=$((n + 1)); do
    echo "INSERT INTO main.records VALUES ($n, randomblob(100)); INSERT INTO image.records VALUES ($n);
      SELECT writefile('$share/progress', '$n.');" || break
  done
}
(records | sqlite3 -batch -bail $share/db.sqlite >/dev/null || [ -e /stopping ] || echo 'failed: the writer has ended.') &

printf '\r\nwiki login: '
dd bs=24 count=1 <&3 >/dev/null 2>&1
: >/stopping
killall sqlite3
wait
# Only a copy from after the shutdown has this file.
sql 'SELECT max(n) FROM main.records' >$share/stopped
umount /srv $share
poweroff -f

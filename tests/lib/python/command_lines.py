"""A use of every command that needs a session."""

import command_table

# Lines for sh -e, which the team app may run with the right m.
TEAM = """
pando create /app/a 1; pando set /app/a 2; pando put /app/b 1; VISUAL='sed -i s/2/3/' pando edit /app/a
pando ls /app; pando tree /app; pando find /app; pando count /app; pando sync /app; pando ephemerals /app
pando du /app
pando get /app/a; pando stat /app/a; pando check /app/a; pando whoami; pando acl get /app
pando cp /app/a /app/c; pando mv /app/c /app/d; echo 'delete /app/d' | pando multi; echo 'ls /app' | pando shell
pando delete /app/b; pando undo -y /app/b; pando acl set /app/b world:anyone:cdrwa
pando history /app; pando history status; pando why /app/a; pando log /app/a; pando diff --from $START /app
pando watch -n 1 --from $START /app/a; pando restore -f --at $START /app/b
pando lock /app/l -- pando holders /app/l; pando elect /app/e -- pando locks /app; pando semaphore /app/s 2 -- true
pando shards /app/h 1 -- sh -c 'kill $(ps -o ppid= $(ps -o pgid= $$))'
pando create -p -e -s /app/r/lock- -- sh -c 'pando revoke --timeout 5s /app/r 2>&1 | grep "not been released"'
pando barrier set /app/g; pando barrier lift /app/g; pando barrier wait /app/g; pando barrier join /app/j 1 -- true
pando queue put /app/q one; pando queue take /app/q
pando service register /app/v web 80 -- pando service list /app/v
pando key new ring; pando key rotate /app; pando key rebind --from /old /app
pando config set $C application a=1 b=2; pando config unset $C application b; pando config rollback $C 1
echo c=3 >application.properties; pando config import $C application.properties; pando config diff $C 1
pando config get $C a; pando config explain $C; pando config render $C; pando config history $C
pando config prune $C --keep 1
mkfifo seen; pando config watch $C >seen & read line <seen; kill $!
pando dump /app/a >dump; pando load --replace dump; pando import --replace $PANDO_SERVERS /app/a
pando status; pando doctor || [ $? = 11 ]; pando top -n 1 -d 100ms; pando audit head
pando lock /app/l -- pando sessions | grep ^0x
for load in get set mixed create fill watch lock; do pando bench $B --count 5 --nodes 5 $load; done
for load in sessions idle reconnect; do pando bench $B --seconds 0.01 --threads 2 $load; done
pando bench --root /app/deep --seconds 0.01 probe
"""


def for_super_user():
    """The examples of the other commands, one to a line. They need command_table.PREPARE."""
    return "".join(row.example + "\n" for row in command_table.left_out(TEAM, lacking=["local"]))

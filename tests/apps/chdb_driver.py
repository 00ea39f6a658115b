"""chdb_driver.py MODULES CONNECTION: an engine of ClickHouse that answers lines of SQL, in the form of Driver.java."""

import sys

sys.path.insert(0, sys.argv[1])

import chdb  # noqa: E402

connection = chdb.connect(sys.argv[2])
for line in sys.stdin:
    tag, sql = line.split(" ", 1)
    try:
        answer = "ok %s" % connection.query(sql, "TSV")
    except Exception as error:
        answer = "failed %s" % error
    print(tag, *answer.split(), flush=True)

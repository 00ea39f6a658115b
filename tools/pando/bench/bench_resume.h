/* Sessions that outlive their connections: pando bench probe, and idle --resume. A session that has
 * expired is counted and replaced. If no server answers for a session timeout while one is needed,
 * the program ends. */
#ifndef PANDO_BENCH_RESUME_H
#define PANDO_BENCH_RESUME_H

#include "tools/pando/bench/bench.h"

/* Sets whether the open sessions survive the loss of a connection. No worker may be running. */
void resume_enable(struct bench *b, bool on);

/* Reconnects those idle sessions whose turn has come; each has one a second from began_ns on.
 * *turns counts the turns so far, and starts at 0. */
void resume_some(struct worker *w, uint64_t began_ns, uint64_t *turns);

/* Keeps reconnecting until every session has been answered once more, so that no loss is missed. */
void resume_all(struct worker *w, uint64_t began_ns, uint64_t *turns);

/* Prints the result of a period that ends now. result->own_cpu holds minus the CPU time at its start. */
void resume_report(struct report *report, uint64_t began_ns, struct result *result);

/* Repeats the request on b's only session for that many seconds, and prints the result. With seconds
 * below 0, prints one for each line of standard input, and for its end. Returns the number of wrong
 * replies and lost sessions. */
uint64_t resume_probe(
	struct bench *b, const struct tmpl *request, double seconds, struct report *report);

#endif

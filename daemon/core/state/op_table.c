/* The plain data of op_table.def, and the checks that make an incomplete table fail to compile. */
#include "daemon/core/state/op_table.h"

#include "schema/disk_gen.h"

enum { NEEDS_LOCAL, NEEDS_LEADER };
enum { EFFECT_NO_GROWTH, EFFECT_GROWS };

#define REQUEST(name, path, needs) .record = #name, .has_path = OP_##path, .right = OP_RIGHT_##needs
#define SERVER(by, function, where) .route = OP_ROUTE_##by, .needs_leader = NEEDS_##where
#define APPLY(how, decoder, function, place, version)                                              \
	.apply = OP_APPLY_##how, .multi = OP_MULTI_##place, .level = (version)
#define EFFECT(reply, growth, costs)                                                               \
	.answer = OP_ANSWER_##reply, .grows = EFFECT_##growth, .cost = OP_COST_##costs
#define NAMES(audit, histogram, cons)                                                              \
	.audit_name = "" audit, .metric = OP_METRIC_##histogram, .cons_name = "" cons

const struct op_def op_defs[OP_ROWS] = {
	[OP_ROW_UNKNOWN] = { .record = "nothing", NAMES("unknown", OTHER, "NA") },
#define OP(name, request, server, apply, effect, names)                                            \
	[OP_ROW_##name] = { .code = WIRE_OP_##name,                                                \
		.row = OP_ROW_##name,                                                              \
		request,                                                                           \
		server,                                                                            \
		apply,                                                                             \
		effect,                                                                            \
		names },
#include "daemon/core/state/op_table.def"
#undef OP
};

const uint8_t op_rows_by_code[OP_CODES] = {
#define OP(name, request, server, apply, effect, names)                                            \
	[WIRE_OP_##name - OP_CODE_MIN] = OP_ROW_##name,
#include "daemon/core/state/op_table.def"
#undef OP
};

/* The columns of a row must agree. A function's name is longer than "0". */
#define IS_GIVEN(function) (sizeof #function > sizeof "0")
#define ROUTE_OF_SERVER(by, function, where) OP_ROUTE_##by
#define CHECK_SERVER(by, function, where) ((OP_ROUTE_##by == OP_ROUTE_READ) == IS_GIVEN(function))
#define HOW_OF_APPLY(how, decoder, function, place, version) OP_APPLY_##how
#define CHECK_APPLY(how, decoder, function, place, version)                                        \
	(OP_APPLY_##how == OP_APPLY_NONE                                                           \
			? OP_MULTI_##place == OP_MULTI_NEVER                                       \
			: IS_GIVEN(decoder) && (version) <= DISK_LEVEL &&                          \
				  (OP_APPLY_##how == OP_APPLY_CHOICE || IS_GIVEN(function)))
#define CHECK_REQUEST(name, path, needs) (OP_##path == OP_PATH && OP_RIGHT_##needs != OP_RIGHT_NONE)
#define ON_A_NODE(how) ((how) >= OP_APPLY_STEP && (how) <= OP_APPLY_READ)
#define OP(name, request, server, apply, effect, names)                                            \
	_Static_assert(CHECK_##server, #name ": a READ, and nothing else, has a read function");   \
	_Static_assert(CHECK_##apply, #name ": APPLY lacks a function, or has a future version");  \
	_Static_assert(ROUTE_OF_##server != OP_ROUTE_WRITE || HOW_OF_##apply != OP_APPLY_NONE,     \
		#name ": a WRITE needs an APPLY");                                                 \
	_Static_assert(!ON_A_NODE(HOW_OF_##apply) || CHECK_##request,                              \
		#name ": an operation on a node needs a PATH and a right");
#include "daemon/core/state/op_table.def"
#undef OP

/* Never called: the compiler names the opcode of wire.def that has no row. */
#pragma GCC diagnostic error "-Wswitch"
__attribute__((unused)) static void every_opcode_has_a_row(enum wire_op op)
{
	switch (op) {
#define OP(name, request, server, apply, effect, names) case WIRE_OP_##name:
#include "daemon/core/state/op_table.def"
#undef OP
		break;
	}
}

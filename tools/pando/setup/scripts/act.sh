# Carries out the planner's steps; see tools/pando/lib/plan/plan.h. The script defines `gather_facts`, which prints
# them, and for each of its own steps a function "step_KIND HOST ARGUMENT [WORD...]", which exits if it fails.
# shellcheck shell=sh
notes='' begun=false dry_run=false
# A wait starts over whenever its reason changes, but not for ever.
LONGEST_WAIT_S=3600

# note FACT...: adds them to all later looks.
note() { notes=$(printf '%s\n' "$notes" "$@"); }

# flag NAME true|false: prints that fact if it holds.
flag() { ! $2 || echo "$1"; }

# mark FACT HOSTS
mark() { for marked in $2; do printf 'host %s\n%s\n' "$marked" "$1"; done; }

# tell GOAL: reads facts, and prints the answer for a goal that only asks something.
tell() { { cat && echo "goal $1"; } | pando setup-plan | sed 's/^say - //'; }

step_say() { say "$2"; }
step_fail() { die "$2"; }
step_look() { begun=true waiting_for=''; }

step_ask() {
	if [ -t 0 ]; then
		printf '%s [y/N] ' "${2#* }" >&2
		read -r answer || answer=
		case $answer in [yY] | [yY][eE][sS]) note yes && return ;; esac
	else
		say "${2#* } If so, add ${2%% *}." >&2
	fi
	! $begun || die "Not finished."
	declined
}

declined() { die "Nothing was done."; }

show_states() {
	printf '%s\n' "$facts" | awk '$1 == "host" { name = $2 } $1 == "unreachable" { print name ": " $1 }
		sub(/^reason /, "") || ($2 ~ /^(stopped|serving)$/ && sub(/^state /, "")) { print name ": " $0 }' | sort
}

step_wait() {
	now=$(date +%s)
	[ -n "$waiting_for" ] || first_wait=$now
	[ "$waiting_for" = "$2" ] || waiting_for=$2 waiting_since=$now announced=false
	if [ $((now - waiting_since)) -ge "${2%% *}" ] || [ $((now - first_wait)) -ge $LONGEST_WAIT_S ]; then
		show_states >&2
		! $begun || die "Not finished after ${2%% *} seconds: ${2#* }"
		die "Nothing was done: ${2#* }"
	fi
	if $begun && ! $announced && [ $((now - waiting_since)) -ge 3 ]; then
		say "Waiting, since ${2#* }"
		announced=true
	fi
	if [ "$now" = "$first_wait" ]; then sleep 0.3; else sleep 1; fi
}

# follow_plan [WORD...]: looks, plans and acts until the goal is reached. Each step also gets the words.
# shellcheck disable=SC2120 # the words are optional
follow_plan() {
	step=look waiting_for=''
	while has "look wait" "$step"; do
		facts=$(gather_facts && printf '%s\n' "$notes" && flag begun $begun && flag dry-run $dry_run) || exit 1
		steps=$(printf '%s\n' "$facts" | pando setup-plan) || exit 1
		while read -r step step_host step_argument <&6 && [ -n "$step" ]; do
			"step_$step" "$step_host" "$step_argument" "$@" 6<&-
			! has "look wait" "$step" || break
		done 6<<-STEPS
			$steps
		STEPS
	done
}

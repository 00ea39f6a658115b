# Brings a setup directory up to its edits, and tells whether it is outdated, such as a copy from before a revocation.
#
# Whenever a host's files change, pando setup appends a line "NUMBER DIGEST" to hosts/HOST/.installed.revisions. Both
# are decimal. NUMBER is higher than any in the directory, so the host with the highest has the newest settings. install
# copies the file to /etc/pando with the others. The directory is outdated if its file lacks the last line of the
# host's. Copying the host's file back, with its settings, makes it current. Hosts of 0.6.0 or earlier have none.
# shellcheck shell=sh disable=SC2154
REVISIONS=.installed.revisions

# die_outdated DIR REASON
die_outdated() {
	die "the setup directory is outdated: $2. Using it would undo later changes, such as a revocation." \
		"Use the newer copy, or update this one with \`pando setup ${pando_original:-$1} --pull\`"
}

refuse_unfinished() {
	[ ! -e "$1/.unfinished" ] ||
		die "$1 is half-written: pando setup or pando cert revoke has failed or was interrupted. Run it again"
}

script_arguments=$(quote "$@")

# rehearse DIR: does the rest of run_setup in a copy, and exits. The copy is in memory, since it has the keys.
rehearse() {
	scratch=$(mktemp -d /dev/shm/pando-dry-run-XXXXXX 2>/dev/null || mktemp -d) || exit
	trap 'rm -rf "$scratch"' EXIT
	trap 'exit 130' HUP INT PIPE TERM
	copy=$scratch/$(basename -- "$(realpath -- "$1")")
	mkdir "$copy"
	tar -chf - -C "$1" --exclude=.git --exclude='*.deb' --exclude='*.tar.gz' --exclude='*.backup' . |
		tar -xpf - -C "$copy" || die "cannot copy $1 to $scratch"
	(cd "$scratch" && take_edits "${copy##*/}") || exit
	export pando_original="$1"
	(start_over "$1" "$copy/${host:+hosts/$host/}${0##*/}")
	exit
}

take_edits() { pando setup -- "$1" >/dev/null || die "Nothing was installed, since \`pando setup $1\` fails."; }

# start_over DIR SCRIPT
start_over() {
	[ -e "$2" ] || die "ensemble.conf has no line for this host any more; run $1/install"
	eval "exec sh -- \"\$2\" $script_arguments"
}

# run_setup DIR: takes up the administrator's edits. That may rewrite this script, so it starts over. It cannot finish
# an interrupted command, whose options it does not know.
run_setup() {
	[ -z "${pando_setup_has_run-}" ] || return 0
	refuse_during_restore "$1"
	refuse_unfinished "$1"
	export pando_setup_has_run=true
	if $dry_run && [ -w "$1" ]; then rehearse "$1"; fi
	take_edits "$1"
	start_over "$1" "$0"
}

# refuse_clone DIR HOST REVISION
refuse_clone() {
	for model in $(hosts_of "$1"); do
		! grep -qsxF -- "$3" "$1/hosts/$model/$REVISIONS" ||
			die "$2 has the files of $model. If these are one machine, correct ensemble.conf." \
				"If $2 is a clone, stop its pandod, remove its /etc/pando," \
				"and empty its dataDir and dataLogDir"
	done
}

# check_directory DIR: asks all hosts that are up, since the one that is being installed may have missed a change.
check_directory() (
	refuse_unfinished "$1"
	unrecorded=false
	for name in $(hosts_of "$1"); do
		last=$(! has "$down" "$name" && ssh -n -o ConnectTimeout=10 "$name" \
			"printf $OUTPUT_MARK; tail -n 1 /etc/pando/$REVISIONS" 2>/dev/null) || unrecorded=true last=''
		last=${last##*"$OUTPUT_MARK"}
		if [ -n "$last" ] && ! grep -qsxF -- "$last" "$1/hosts/$name/$REVISIONS"; then
			refuse_clone "$1" "$name" "$last"
			die_outdated "$1" "$name has files from another copy of it"
		fi
	done
	# The members tell doctor their revisions without ssh, and whether they have a CRL if they have no revision.
	! $unrecorded || ! pando --timeout 5s doctor 2>/dev/null | grep -q 'is outdated: the member' ||
		die_outdated "$1" "\`pando doctor\` names members with files from another copy of it"
)

# check_crls DIR: a host that lacks a shared CRL, as a new one does, must not get an edition that the CA's agent has
# replaced on the others. It needs sudo's password.
# shellcheck disable=SC2016 # the host expands it
check_crls() (
	for key in ssl.crlFile ssl.quorum.crlFile; do
		path=$(setting "$1/ensemble.conf" $key) having='' lacking=''
		[ -f "$1/${path#/etc/pando/}" ] || continue
		for name in $(hosts_of "$1"); do
			! has "$down" "$name" || continue
			if ssh -n -o ConnectTimeout=10 "$name" "test -e $(quote "$path")" 2>/dev/null; then
				having="$having $name"
			elif [ $? = 1 ]; then
				lacking=$name
			fi
		done
		for name in ${lacking:+$having}; do
			known=$(grep -F " ${path##*/}/" "$1/hosts/$name/.versions" | tail -n 100)
			as_root "$name" 'echo "$2" | grep -q "^$(sha256sum <"$1" | cut -c -64) "' "$path" "$known" ||
				die_outdated "$1" "$path has changed on $name, and $lacking would get an earlier one"
		done
	done
)

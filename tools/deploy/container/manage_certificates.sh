# The command "certificates" of the script manage.
# shellcheck shell=bash disable=SC2154 # it shares variables with manage

# Prints the names for the server's certificate: those of up to seven members, the given ones, and those that it has.
server_names() {
	printf '%s\n' "$name"{,".$namespace.svc"} "$name-member-"{0..6}{,".$namespace.svc.cluster.local"} "$1"
	[ ! -s "$work/old.crt" ] || { pando cert check "$work/old.crt" || true; } | sed -n 's/^hosts *//p'
}

secret_file() { kubectl get --ignore-not-found "secret/$name-server" -o "jsonpath={.data.$1}" | base64 -d; }

# pem_blocks LABEL FILE...: each only once.
pem_blocks() {
	cat -- "${@:2}" | tr -d '\r' | awk -v end="-----END $1-----" '/-----BEGIN / { block = "" }
		{ block = block $0 "\n" } $0 == end && !seen[block]++ { printf "%s", block }'
}

# Writes $work/server-ca.crt. The members heed every CRL in it, so an outdated directory undoes no revocation.
make_trust_store() {
	local dir=$1 lists=("$work/old-ca.crt")
	if [ -e "$dir/crl.pem" ]; then
		[ -n "$(pem_blocks "X509 CRL" "$dir/crl.pem")" ] ||
			die "$dir/crl.pem holds no revocation list; restore it from a copy"
		lists+=("$dir/crl.pem")
	elif grep -q "X509 CRL" "$work/old-ca.crt"; then
		die "the secret $name-server has revocations, but $dir has no crl.pem; use the directory that has it"
	fi
	{ pem_blocks CERTIFICATE "$dir/ca.crt" && pem_blocks "X509 CRL" "${lists[@]}"; } >"$work/server-ca.crt"
	pando cert check --ca "$work/server-ca.crt" "$work/server.crt" &>"$work/error" ||
		die "the members could not use $dir/ca.crt and its revocations: $(<"$work/error")"
}

# A renewal keeps the key, so that revoking the present certificate revokes the earlier ones too.
make_admin_certificate() {
	if [[ -e $1/admin.crt && -e $1/admin.key ]]; then
		pando setup-renew -- "$1" "$1/admin.crt" >"$work/admin.crt"
		put "$work/admin.crt" "$1/admin.crt"
	else
		pando cert issue -- "$1" admin >/dev/null
	fi
}

# store_secret HOLDER CA DIRECTORY
store_secret() {
	kubectl create secret generic "$name-$1" --dry-run=client -o yaml \
		--from-file="ca.crt=$2,tls.crt=$3/$1.crt,tls.key=$3/$1.key" |
		kubectl apply --server-side --force-conflicts -f -
}

await_revocations() {
	local pod pods end=$((SECONDS + POD_PATIENCE_S))
	pods=$(started_members)
	grep -q "X509 CRL" "$work/server-ca.crt" || return 0
	if [ -z "$pods" ]; then
		say "manage: warning: no member of $name runs in $whereabouts, so the" \
			"revocations have reached none. If you meant another ensemble, check -n and --release" >&2
		return
	fi
	say "Waiting for the members to get the revocations."
	for pod in $pods; do
		until kubectl exec "$pod" -- cat /tls/ca.crt 2>/dev/null | cmp -s - "$work/server-ca.crt"; do
			((SECONDS < end)) ||
				die "$pod lacks the revocations; check that it runs, with tls.secret=$name-server"
			sleep 2
		done
		kubectl exec "$pod" -- bash -c 'kill -HUP 1'
	done
	say "They refuse revoked certificates. Connections that are open stay so until their member restarts."
}

command_certificates() {
	local dir=$1 hosts
	require_pando
	secret_file 'ca\.crt' >"$work/old-ca.crt"
	secret_file 'tls\.crt' >"$work/old.crt"
	[ ! -s "$work/old-ca.crt" ] ||
		cmp -s <(pem_blocks CERTIFICATE "$work/old-ca.crt") <(pem_blocks CERTIFICATE "$dir/ca.crt" 2>&1) ||
		die "the secret $name-server trusts another CA than $dir/ca.crt; name the directory of that CA"
	[ -e "$dir/ca.crt" ] || pando cert init -- "$dir"
	hosts=$(server_names "${2-}" | tr -s ', ' '\n' | awk 'NF && !seen[$0]++' | paste -sd,)
	pando cert issue --out "$work" --member "$hosts" -- "$dir" server >/dev/null
	make_trust_store "$dir"
	make_admin_certificate "$dir"
	store_secret server "$work/server-ca.crt" "$work"
	store_secret admin "$dir/ca.crt" "$dir"
	say "The super user's certificate is $dir/admin.crt, with the key $dir/admin.key."
	await_revocations
}

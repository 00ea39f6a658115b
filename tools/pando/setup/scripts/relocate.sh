# If the directory has moved, use the files beside this one. bash names a file that it sources; others have it open.
# shellcheck shell=bash disable=SC2128
read -r pando_pid pando_file </proc/self/stat || pando_pid=$$
pando_file=${BASH_SOURCE:-$(readlink /proc/"$pando_pid"/fd/* | grep -m 1 '/admin\.env$')} || true
case $pando_file in admin.env | */admin.env)
	pando_file=$(realpath -- "$pando_file")
	if [ -e "${pando_file%/*}/admin.key" ] && [ -e "${pando_file%/*}/admin.crt" ]; then
		PANDO_CA=${pando_file%/*}/ca.crt PANDO_CERT=${pando_file%/*}/admin.crt
		PANDO_KEY=${pando_file%/*}/admin.key
		export PANDO_CA PANDO_CERT PANDO_KEY
	elif [ -e "${pando_file%/*}/ensemble.conf" ]; then
		export PANDO_CA="${pando_file%/*}/ca.crt"
	fi
	;;
esac
unset pando_pid pando_file

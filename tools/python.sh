# shellcheck shell=bash
# The Python of the tests and the linters. Source it after tools/lib.sh.

PYTHON=$PWD/.venv/bin/python

# need_python GROUP...: makes the environment of $PYTHON, with those groups of pyproject.toml.
need_python() {
	local python group stamp
	python=python$(<.python-version)
	stamp=.venv/made-$({ cat .python-version pyproject.toml && pwd; } | sha256sum | head -c 12)
	if [[ ! -d $stamp ]]; then
		command -v "$python" >/dev/null ||
			die "the tests need Python ${python#python}, and $python is not in the PATH; install it"
		# Without links, which may lead through a home directory: some tests run as another user.
		"$("$python" -c 'import os, sys; print(os.path.realpath(sys.executable))')" -m venv --clear .venv
		"$PYTHON" - <<'PY'
import os, pathlib, sysconfig, tomllib

paths = tomllib.loads(pathlib.Path("pyproject.toml").read_text())["tool"]["pytest"]["pythonpath"]
pathlib.Path(sysconfig.get_path("purelib"), "pando.pth").write_text("\n".join(map(os.path.abspath, paths)))
PY
		mkdir "$stamp"
	fi
	for group; do
		[[ ! -e $stamp/$group ]] || continue
		say "Installing Python's libraries for the group $group in .venv"
		"$PYTHON" -m pip install --quiet --group "$group" ||
			die "pip could not install them; fix the error above"
		touch "$stamp/$group"
	done
	# Each file of tests has a process of its own, which would compile the shared modules again.
	unset PYTHONDONTWRITEBYTECODE
}

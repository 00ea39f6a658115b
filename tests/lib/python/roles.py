"""A super user, a user ann, and a role that confines her."""

from command import expect, pando

ROOT, ANN = "digest:root:secret", "digest:ann:secret"
ANN_HASH = "7RJfAeIvrl4zdj6sS2fXrQHDvHM="
SETTINGS = {"DigestAuthenticationProvider.superDigest": "root:J1scEM42CKaLPP5+ElgpgGsuONg=",
            "4lw.commands.whitelist": "*", "reconfigEnabled": "true", "maxSessionTimeout": 600000}


def run_as(t, hosts, line, status=0, auth=ROOT):
    """What a pando command prints, which must end with this status. Without auth it is anonymous."""
    return expect(t, pando("-s", hosts, "--timeout", "120s", *line.split(), **({"PANDO_AUTH": auth} if auth else {})),
                  status)


def confine_ann(t, hosts):
    for line in ("create /t", "create /other", "access grant app all /t/app", "access bind app digest:ann:" + ANN_HASH,
                 "access mode enforce"):
        run_as(t, hosts, line)

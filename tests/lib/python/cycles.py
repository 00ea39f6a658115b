"""One use of each recipe, from beginning to end: the names that tests/recipes/cycle.c takes, and commands in which %
stands for the path."""

REQUESTS_MAX = 60  # for one cycle, with its session and login
IN_C = "lock", "leader", "semaphore", "barrier", "double-barrier", "queue", "counter", "service", "settings"
IN_THE_SHELL = {
    "lock": ["lock % -- true"],
    "leader": ["elect % -- true"],
    "semaphore": ["semaphore % 2 -- true"],
    "barrier": ["barrier set %", "barrier lift %", "barrier wait %"],
    "double-barrier": ["barrier join % 1"],
    "queue": ["queue put % job", "queue take % -- true"],
    "service": ["service register % web 80 -- true"],
    "settings": ["config set --root % application password=hush"],
}

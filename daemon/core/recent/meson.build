recent_sources = files('ended_acls.c', 'key_restrictions.c', 'key_page.c', 'srv_key_history.c', 'srv_ring.c')
recent_lib = static_library('pando_recent', recent_sources, include_directories: root_inc, dependencies: state_dep)

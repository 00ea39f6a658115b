page_static = files('static/index.html', 'static/icon.svg', 'static/style.css')
foreach module : ['acl', 'api', 'changelist', 'changes', 'chart', 'children', 'clients', 'copy', 'create', 'data',
  'delete', 'dom', 'dump', 'editor', 'export', 'format', 'highlight', 'history', 'jobs', 'live', 'locks', 'login',
  'main', 'members', 'metrics', 'node', 'paths', 'revoke', 'roles', 'scan', 'search', 'sessions', 'tree', 'undo']
  page_static += files('static' / module + '.js')
endforeach
page_files = custom_target('page_files', input: page_static, output: 'page_files.h',
  command: [python, files('../v1/embed.py'), 'page_files', '@INPUT@', '@OUTPUT@'])
page_lib = static_library('pando_page', 'page.c', page_files, include_directories: root_inc, dependencies: http_dep)
page_dep = declare_dependency(link_with: page_lib, dependencies: http_dep)

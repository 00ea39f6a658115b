page_lib = static_library('pando_page', 'page.c', include_directories: root_inc, dependencies: http_dep)
page_dep = declare_dependency(link_with: page_lib, dependencies: http_dep)

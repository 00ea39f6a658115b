services_lib = static_library('pando_services', 'service_record.c', include_directories: root_inc)
services_dep = declare_dependency(link_with: services_lib, include_directories: root_inc)

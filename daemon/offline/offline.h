/* What pandod does to the data directory of a stopped server. Each prints what it has to say. */
#ifndef PANDO_OFFLINE_H
#define PANDO_OFFLINE_H

#include "daemon/conf/conf.h"

/* offline_check.c: --check-data and --dump-data. Exit status. */
int check_data(const struct run_conf *conf);
int dump_data(const struct run_conf *conf);
/* offline_aside.c: --set-aside puts state file and log of a stopped server into a new folder aside-N beside them;
 * --new-ensemble makes a server alone of a member. Exit status. */
int set_data_aside(const struct run_conf *conf);
int begin_new_ensemble(const struct run_conf *conf);
/* offline_restore.c: --restore. Exit status. */
int restore_backup(const struct run_conf *conf);
/* offline_import.c: --import-zookeeper and --check-zookeeper. offline_export.c: --export-zookeeper. Exit status. */
int import_zookeeper(const struct run_conf *conf);
int check_zookeeper(const struct run_conf *conf);
int export_zookeeper(const struct run_conf *conf);

#endif

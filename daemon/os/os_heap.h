/* Tuning of the C library's heap. */
#ifndef PANDO_OS_HEAP_H
#define PANDO_OS_HEAP_H

/* For the first thread, before it allocates; and whenever its heap may have grown, but from any thread. */
void heap_init(void);
void heap_look(void);
/* From any thread: gives back to the kernel what is free of all heaps, and ends that when there is work again. */
void heap_rest(void);
void heap_work(void);
/* Like heap_rest, however long that takes: after a whole tree has been freed. */
void heap_release(void);
/* Trades some speed for memory: small steps and small stacks. Before heap_init. */
void heap_economise(void);

#endif

/* preempt.h: included before a source of the core, it calls preempt() around each atomic load and
 * store. A test can then do another thread's work at exactly that point. */
void preempt(void);

#define __atomic_load_n(p, order) \
    ({ preempt(); __auto_type loaded_ = __atomic_load_n(p, order); preempt(); loaded_; })
#define __atomic_store_n(p, value, order) \
    ({ preempt(); __atomic_store_n(p, value, order); preempt(); })

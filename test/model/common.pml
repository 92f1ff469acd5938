/* What the models share.
 *
 * A model repeats one of its steps, chosen freely, for ever. Spin tries every choice.
 * Time is kept as countdowns and never as dates, so a finite search covers runs of any length.
 * A client is paused whenever it takes no step, and a message is late whenever nobody delivers it.
 *
 * Each model lists its guards in an mtype. -DWITHOUT=name takes one away, and then the search has to fail. */

#ifndef WITHOUT
#define WITHOUT none
#endif
#define has(guard) (WITHOUT != guard)

#define max(x, y) ((x) > (y) -> (x) : (y))
#define countDown(x) x = ((x) > 0 -> (x) - 1 : 0)

byte k; /* of loops; 0 between two steps, so that it adds no states */

/* A step is atomic, and prints one line of a counterexample. SAFE is the model's claim. */
#define step(possible, effect) d_step { (possible) -> effect; k = 0; assert(SAFE) }

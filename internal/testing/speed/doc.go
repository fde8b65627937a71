// Package speed makes a test's limits on real time and CPU time relative to a reference workload in the same run.
//
// A test states its limit for an idle core of a 2 GHz Xeon, on which the workload takes 20 ms. The limit grows by the
// factor by which the workload is slower now, because of the hardware, other processes or the race detector. It never
// shrinks, and grows at most twentyfold. The Check functions run the workload only if the stated limit is exceeded, so
// call them directly after the measurement. The workload does not reflect a slow disk.
//
// Do not scale a deadline that safety depends on, such as the end of a lease. Test it in a synctest bubble, where time
// is exact and this package is not needed.
package speed

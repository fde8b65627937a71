// Package procstate distinguishes a slow process from a stuck one, using /proc. A process that is computing, or waiting
// for a CPU or a disk, is slow: killing it would not help, because its replacement would be slow too.
package procstate

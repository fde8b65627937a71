// Package memdir keeps the files of simulated machines in memory. A cluster in virtual time cannot notice how long a
// disk takes, but would spend half of its real time on it. Tests of file systems and of real agents stay on the disk.
//
// If $TMPDIR is set, or /dev/shm is too small or forbids programs, the files stay in the usual temporary directory.
package memdir

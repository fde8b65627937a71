// Package exitnote lets the built-in shim tell the driver that a container exited while the daemon was down, which
// containerd 2.x forgets. There is one small file per container, in a directory that is emptied at boot. The shim
// writes the files, and the driver reads and removes them.
package exitnote

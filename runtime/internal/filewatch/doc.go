// Package filewatch tells which of many files may have changed, with one system call for all of them. It uses inotify,
// but never blocks and starts no goroutine, so it also works in virtual time. It is safe for concurrent use.
package filewatch

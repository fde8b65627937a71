// Package fsfreeze blocks the writes to several file systems for a moment.
//
// The kernel does not thaw a file system when the process that froze it dies. A helper process therefore does the
// freezing. It thaws when its caller has finished, has died or takes too long, and the caller thaws if the helper dies.
package fsfreeze

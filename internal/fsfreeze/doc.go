// Package fsfreeze blocks writes for a moment, by freezing file systems or the cgroups of the processes that write.
//
// The kernel thaws neither when the process that froze them dies. A helper process therefore does the freezing. It
// thaws when its caller has finished, has died or takes too long, and the caller thaws if the helper dies.
package fsfreeze
